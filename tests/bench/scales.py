"""Simulates workers of learning_gpt.py in one process, with the package's own code for the factor of the learning rate.

After each step, each worker of one half averages with a random one of the other half, log2(n) times. Gradients are
computed with the sidecar's lookahead. A step's length is that of the workers' mean step, divided by the step that DDP's
optimiser makes with the mean of the same gradients.
"""

import argparse
import functools
import itertools
import math
import random
import statistics
import time

import torch

from effective import effective_workers
from grapevine._optimizers.hooks import StepHooks
from grapevine._optimizers.scales import StepScales
from learning_gpt import BATCH, TASKS, Learner, Training, held_out_loss

LOOKAHEAD = 0.8  # see worker/script/extrapolation.cc


def learner_for(training, rate):
    """`rate`: a multiple of the task's."""
    learner = Learner(training)
    learner.parameters = list(learner.model.parameters())
    for schedule in learner.schedules:
        schedule.base_lrs = [rate * each for each in schedule.base_lrs]
        for group in schedule.optimizer.param_groups:
            group["lr"] *= rate
    return learner


@functools.cache
def ddp_loss(task, steps, seed, rate, workers):
    learner = learner_for(Training(workers, steps, seed, task=task), rate)
    learner.learn(learner.samples.split(workers * BATCH), learner.model)
    return held_out_loss(learner.model)


def hooked(learner, workers, lr_scale):
    scales = StepScales(learner.optimizers, workers)
    scales.workers, scales.lr_scale = workers, lr_scale
    StepHooks(learner.optimizers, lambda _: None, scales.after_step, scales.of, scales.note_gradients)
    return scales


def step(learner, gradients):
    for parameter, gradient in zip(learner.parameters, gradients, strict=True):
        parameter.grad = gradient
    for each in (*learner.optimizers, *learner.schedules):
        each.step()


def step_on(learner, batch):
    """Returns the gradients. `Learner.learn` would sleep, which is slow on a busy machine."""
    gradients = torch.autograd.grad(learner.model(batch), learner.parameters)
    torch._foreach_div_(gradients, torch.nn.utils.get_total_norm(gradients, foreach=True).clamp(min=1))
    step(learner, gradients)
    return gradients


def gossip(training, rate, lr_scale):
    """The held-out loss, and the medians of the steps' lengths and of the first optimiser's factor."""
    count, chance = training.workers, random.Random(training.seed)
    *learners, shadow = everyone = [learner_for(training, rate) for _ in range(count + 1)]
    weights = torch.nn.utils.parameters_to_vector(shadow.model.parameters()).detach().repeat(count + 1, 1)
    for row, learner in zip(weights, everyone, strict=True):
        torch.nn.utils.vector_to_parameters(row, learner.model.parameters())  # they become views of the row
    all_scales = [hooked(each, count, lr_scale) for each in learners]
    averaged, lengths, factors = weights[:count].clone(), [], []
    for batches in shadow.samples.split(count * BATCH):
        weights[count] = averaged.mean(0)
        before = weights.clone()
        factors.append(all_scales[0].of(learners[0].optimizers[0]).factor)
        gradients = list(map(step_on, learners, batches.split(BATCH)))
        step(shadow, [sum(alike) / count for alike in zip(*gradients, strict=True)])
        for scales in all_scales:
            scales.update()
        updates, of_ddp = (weights - before).split(count)
        lengths.append(float(updates.mean(0).norm() / of_ddp.norm()))
        averaged += updates
        for _ in range(int(math.log2(count))):
            ones, others = chance.sample(range(0, count, 2), count // 2), list(range(1, count, 2))
            averaged[ones] = averaged[others] = averaged[ones].lerp(averaged[others], 0.5)
        weights[:count] = averaged + LOOKAHEAD * (1 - 1 / count) * updates
    weights[count] = averaged.mean(0)
    return held_out_loss(shadow.model), statistics.median(lengths), statistics.median(factors)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tasks", nargs="+", choices=TASKS.keys() - {"cnn"}, default=["gpt", "muon"])
    parser.add_argument("--workers", type=int, default=8, help="a power of two")
    parser.add_argument("--steps", type=int, default=800, help="of each worker")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3])
    parser.add_argument("--rates", type=float, nargs="+", default=[1.0], help="multiples of the task's rate")
    parser.add_argument("--scales", nargs="*", choices=["auto", "none", "sqrt", "linear"], default=["auto", "sqrt"])
    options = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    for task, rate, seed in itertools.product(options.tasks, options.rates, options.seeds):
        of_ddp = functools.partial(ddp_loss, task, options.steps, seed, rate)
        print(f"{task}, {rate:g} times the rate, seed {seed}: DDP's loss {of_ddp(options.workers):.4f}", flush=True)
        for name in options.scales:
            loss, length, factor = gossip(Training(options.workers, options.steps, seed, task=task), rate, name)
            print(f"  {name}: loss {loss:.4f}, {effective_workers(loss, of_ddp, options.workers):.2f} effective "
                  f"workers; factor {factor:.2f}, steps {length:.2f} times as long as DDP's; "
                  f"{time.process_time():.0f} s of CPU time so far", flush=True)


if __name__ == "__main__":
    main()
