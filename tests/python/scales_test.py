# labels: also_oldest
"""Tests that the mean of the workers' steps is as long as the step of DDP, for gradients with any share of noise."""

import functools
import statistics
import unittest

import torch
from torch import optim

from exchanging_sidecar import ExchangeTest, network
from grapevine._optimizers.hooks import StepHooks
from grapevine._optimizers.scales import StepScales
from hand_written_optimizers import Lion, NotCopyable

WORKERS, RATE, SHAPE = 16, 1e-3, (32, 64)


class Worker:
    def __init__(self, kind=optim.Adam, workers=WORKERS, shapes=(SHAPE,), dtype=None):
        self.tensors = [torch.zeros(each, dtype=dtype, requires_grad=True) for each in shapes]
        self.weights, self.optimizer = self.tensors[0], kind(self.tensors, lr=RATE)
        self.scales = scales = StepScales([self.optimizer], workers)
        scales.workers = workers
        StepHooks([self.optimizer], lambda _: None, scales.after_step, scales.of, scales.note_gradients)
        self.call = self.optimizer.step

    def step(self, *gradients):
        for each, gradient in zip(self.tensors, gradients, strict=False):
            each.grad = gradient
        self.call()
        self.scales.update()

    def factor_after(self, steps, gradient):
        for step in range(steps):
            self.step(gradient(step))
        return self.scales.of(self.optimizer).factor


def noise(*_):
    return torch.randn(SHAPE)


def steady(*_):
    return torch.ones(SHAPE)


class LengthTest(unittest.TestCase):
    def setUp(self):
        torch.manual_seed(0)

    def compared_with_ddp(self, kind, gradient, steps=100):
        """How far the weights move along the signal. The gradients ignore the weights, so one worker is like all."""
        worker, ddp = Worker(kind), Worker(kind, workers=1)
        for step in range(steps):
            gradients = torch.stack([gradient(step) for _ in range(WORKERS)])
            ddp.step(gradients.mean(0))
            worker.step(gradients[0])
        return (worker.weights.mean() / ddp.weights.mean()).item()

    def test_with_steady_gradients_each_optimizer_moves_exactly_as_far(self):
        for kind in (optim.Adam, optim.AdamW, optim.NAdam, optim.RAdam, optim.Adamax, optim.RMSprop, optim.Adagrad,
                     optim.Adafactor, optim.Muon, optim.SGD, Lion, functools.partial(NotCopyable, weight_decay=0.1)):
            self.assertAlmostEqual(self.compared_with_ddp(kind, steady, steps=12), 1, places=4, msg=kind)

    def test_with_any_noise_adam_and_rmsprop_move_about_as_far(self):
        for kind in (optim.Adam, functools.partial(optim.Adam, betas=(0.9, 0.95)), optim.RMSprop):
            for signal in (0.1, 0.3, 1, 3):
                found = self.compared_with_ddp(kind, lambda _, signal=signal: signal + noise())
                self.assertAlmostEqual(found, 1, delta=0.1, msg=(kind, signal))

    def test_a_large_early_gradient_counts_as_long_as_adam_remembers_it(self):
        found = self.compared_with_ddp(optim.Adam, lambda step: 100 * 0.9**step + 1 + noise())
        self.assertAlmostEqual(found, 1, delta=0.02)

    def test_the_factor_follows_when_the_signal_ends_and_returns(self):
        worker = Worker(functools.partial(optim.Adam, betas=(0.9, 0.95)))
        for gradient, factor in ((steady, 1), (noise, 4), (steady, 1)):
            found = [worker.factor_after(1, gradient) for _ in range(300)]
            self.assertAlmostEqual(statistics.mean(found[150:]) / factor, 1, delta=0.03)

    def test_a_gradient_that_changes_its_sign_in_each_step_is_no_noise(self):
        self.assertEqual(Worker().factor_after(20, lambda step: (-1) ** step * steady()), 1)

    def test_a_coupled_decay_is_a_part_of_the_gradient(self):
        worker = Worker(functools.partial(optim.Adam, weight_decay=1.0))
        worker.weights.data.fill_(1)
        self.assertAlmostEqual(worker.factor_after(20, lambda _: 1e-3 * noise()), 1, places=3)

    def test_more_workers_than_the_world_size_step_as_ddp_with_so_many_processes(self):
        worker = Worker(workers=4)
        worker.scales.workers = 16
        self.assertAlmostEqual(worker.factor_after(50, noise), 4, delta=0.2)


class SampleTest(unittest.TestCase):
    def setUp(self):
        torch.manual_seed(0)

    def test_elements_without_a_gradient_do_not_count_and_rare_gradients_are_noise(self):
        self.assertEqual(Worker().factor_after(20, lambda _: steady().tril()), 1)
        self.assertEqual(Worker().factor_after(20, lambda _: 0 * steady()), 4)
        self.assertEqual(Worker().factor_after(20, lambda step: steady() * torch.eye(32)[step, :, None]), 4)

    def test_sparse_expanded_and_permuted_gradients_and_16_bits(self):
        for kind, dtype, convert in ((optim.SparseAdam, None, lambda each: each.to_sparse(1)),
                                     (optim.Adam, None, lambda each: each.t().contiguous().t()),
                                     (optim.Adam, torch.bfloat16, torch.Tensor.bfloat16)):
            for gradient, factor in ((steady, 1), (noise, 4)):
                found = Worker(kind, dtype=dtype).factor_after(50, lambda _, a=convert, b=gradient: a(b()))
                self.assertAlmostEqual(found / factor, 1, delta=0.05)
        self.assertEqual(Worker().factor_after(20, lambda _: torch.ones(()).expand(SHAPE)), 1)

    def test_an_overflow_of_float16_does_not_spoil_the_estimate(self):
        self.assertAlmostEqual(Worker().factor_after(60, lambda step: steady() / (step != 5)), 1, delta=0.03)

    def test_a_parameter_counts_by_its_size_and_from_its_first_gradient(self):
        worker = Worker(shapes=(SHAPE, (256, 256)))
        self.assertEqual(worker.factor_after(20, steady), 1)
        for _ in range(200):
            worker.step(steady(), torch.randn(256, 256))
        self.assertAlmostEqual(worker.factor_after(0, None), 4, delta=0.2)

    def test_gradients_are_read_after_the_closure_and_before_the_step_overwrites_them(self):
        class Overwriting(optim.Adam):
            def step(self, closure):
                super().step(closure)
                self.param_groups[0]["params"][0].grad.fill_(1)

        worker = Worker(Overwriting)
        worker.call = lambda: worker.optimizer.step(lambda: worker.weights.grad.normal_())
        self.assertAlmostEqual(worker.factor_after(50, steady), 4, delta=0.2)

    def test_a_rank_takes_the_estimate_of_the_first(self):
        first, second, sent = Worker(), Worker(), []
        first.factor_after(20, noise)
        second.factor_after(20, steady)
        first.scales.update(lambda value: sent.append(value) or value)
        second.scales.update(lambda _: sent[0])
        self.assertEqual(second.scales.of(second.optimizer), first.scales.of(first.optimizer))

    def test_one_worker_has_exactly_its_own_rate(self):
        worker = Worker(workers=1)
        self.assertEqual([worker.factor_after(1, noise) for _ in range(20)], 20 * [1])


class CompiledTest(unittest.TestCase):
    def test_a_step_is_compiled_for_few_factors_whose_mean_is_right(self):
        """With dynamic=False, each new rate or decay needs a new graph."""
        for number in (float, torch.tensor):
            torch.compiler.reset()
            graphs, factors = [], []
            worker = Worker(lambda weights, lr, number=number: optim.AdamW(weights, number(lr), weight_decay=1), 4)
            worker.call = torch.compile(worker.optimizer.step, dynamic=False,
                                        backend=lambda graph, _, graphs=graphs: graphs.append(graph) or graph)
            worker.weights.data.fill_(1)
            torch.manual_seed(0)
            for _ in range(100):
                factors.append(worker.factor_after(1, lambda _: (0.5 + noise()).tril()))
            self.assertLessEqual(len(graphs), 3)
            self.assertAlmostEqual(statistics.mean(factors[40:]), (0.2 + 0.8 / 4) ** -0.5, delta=0.03)
            self.assertAlmostEqual(worker.weights[0, 1].item(), (1 - RATE) ** 100, places=4)


class JobTest(ExchangeTest):
    def test_a_job_moves_a_weight_with_a_steady_gradient_as_one_process_does(self):
        found = [self.train(model := network(), optim.AdamW(model.parameters()), 20, members=each, lr_scale="auto")
                 for each in (1, 16)]
        torch.testing.assert_close(*found)


if __name__ == "__main__":
    unittest.main()
