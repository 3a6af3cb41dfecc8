# labels: also_oldest
"""Tests the numbers that a worker sees in a job whose world size is above 1."""

import itertools
import os
import random
import subprocess
import sys
import warnings
from unittest import mock

import torch
from torch.utils.data import DataLoader, DistributedSampler

import grapevine
from fake_sidecar import SidecarTest, batches, donate, end, even
from grapevine._data.plan import share_of
from grapevine._optimizers.scales import Scale, StepScales
from grapevine._optimizers.traits import traits_of
from grapevine._sidecar.protocol import BUFFER_COPIES
from grapevine._weights.state import write_state
from single import Single


class WorldTest(SidecarTest):
    def setUp(self):
        super().setUp()
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters(), 1.0)

    def step(self, inputs=1.0):
        self.optimizer.zero_grad()
        (0 * self.model(torch.tensor([float(inputs)]))).sum().backward()
        self.optimizer.step()

    def epochs(self, *messages, count, samples=12, **options):
        """For each pass: its epoch, its steps, the loader's length after it, its turn and the scheduler's epoch."""
        passes = []
        with self.job(*messages, world=3) as self.sidecar:
            loader = grapevine.loader(range(samples), 1)
            scheduler = torch.optim.lr_scheduler.StepLR(self.optimizer, 1)
            grapevine.join(self.model, self.optimizer, scheduler)
            for epoch in grapevine.epochs(count, **options):
                self.assertEqual(len(loader), samples // 3)
                steps = []
                for _ in loader:
                    steps.append(grapevine.status().step)
                    self.step()
                scheduler.step()
                passes.append((epoch, steps, len(loader), grapevine.turn(), scheduler.last_epoch))
            grapevine.finish()
        self.assertEqual(self.sidecar.warnings, [])
        return passes


class EpochsTest(WorldTest):
    def test_lengths_are_those_of_a_distributed_sampler(self):
        draw = random.Random(1).randint
        for _ in range(300):
            samples, size, world = range(draw(1, 300)), draw(1, 9), draw(2, 8)
            of_rank = DataLoader(samples, size, sampler=DistributedSampler(samples, world, 0))
            self.assertEqual(share_of(len(DataLoader(samples, size)), world), len(of_rank))
            of_rank = DataLoader(samples, size, sampler=DistributedSampler(samples, world, 0, drop_last=True),
                                 drop_last=True)
            self.assertEqual(share_of(len(samples) // size, world, drops=True), max(len(of_rank), 1))

    def test_an_even_worker_counts_as_a_rank_does(self):
        self.assertEqual(self.epochs(even(8, 3, rank=2), end(24), count=2),
                         [(0, [0, 1, 2, 3], 4, True, 1), (1, [4, 5, 6, 7], 4, True, 2)])
        self.assertEqual(self.sidecar.told["summary"].splitlines()[0],
                         "steps: each of 3 workers makes 8, as a process of DDP does (script.worldSize=3)")

    def test_max_steps_counts_the_steps_of_one_worker(self):
        passes = self.epochs(even(6, 3), end(18), count=5, max_steps=6)
        self.assertEqual([each[:3] for each in passes], [(0, [0, 1, 2, 3], 4), (1, [4, 5], 4)])
        self.assertEqual(self.sidecar.model["batches"], 18)

    def test_a_worker_that_is_left_alone_repeats_epochs_but_no_turn_or_schedule(self):
        passes = self.epochs(batches(*range(24)), end(24), count=2)
        self.assertEqual([(epoch, len(steps), turn, stepped) for epoch, steps, _, turn, stepped in passes],
                         [(0, 4, False, 0), (0, 4, True, 1),
                          (1, 4, False, 1), (1, 4, False, 1), (1, 4, False, 1), (1, 4, True, 2)])
        self.assertEqual([step for each in passes for step in each[1]], [max(each - 1, 0) // 3 for each in range(24)])

    def test_a_rate_that_is_set_for_the_next_epoch_waits_for_that(self):
        rates = []
        with self.job(batches(*range(24)), end(24), world=3):
            loader, (group,) = grapevine.loader(range(12), 1), self.optimizer.param_groups
            grapevine.join(self.model, self.optimizer)
            for epoch in grapevine.epochs(2):
                for _ in loader:
                    self.step()
                rates.append((epoch, group["lr"]))
                group["lr"] /= 2
            grapevine.finish()
        self.assertEqual(rates, 2 * [(0, 1)] + 4 * [(1, 0.5)])

    def test_a_warm_up_that_the_loop_makes_ends_at_the_full_rate_in_slow_and_fast_workers(self):
        for own in (0, 3, 12, 15), range(24):
            self.setUp()
            with self.job(batches(*own), end(24), world=3), warnings.catch_warnings():
                warnings.simplefilter("ignore")
                loader = grapevine.loader(range(12), 1)
                grapevine.join(self.model, self.optimizer)
                for epoch in grapevine.epochs(2):
                    warm_up = None if epoch else torch.optim.lr_scheduler.LinearLR(self.optimizer, 0.01, total_iters=3)
                    for _ in loader:
                        self.step()
                        if warm_up:
                            warm_up.step()
                grapevine.finish()
            self.assertAlmostEqual(self.optimizer.param_groups[0]["lr"], 1)

    def counted(self, *messages, last, leaves_epochs=False):
        """Two epochs of four steps, which the script ends by its own counter. Returns its turns."""
        own, self.turns = 0, []
        with self.job(*messages, world=3) as self.sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            loader = grapevine.loader(range(12), 1)
            grapevine.join(self.model, self.optimizer)
            for epoch in grapevine.epochs(2):
                for _ in loader:
                    self.step()
                    if (own := own + 1) >= last:
                        break
                self.turns += [epoch] * grapevine.turn()
                if leaves_epochs and own >= last:
                    break
            grapevine.finish()
        return self.turns

    def test_a_fast_worker_whose_counter_ends_its_loop_leaves_the_rest_and_the_last_turn_to_others(self):
        for leaves_epochs in (False, True):
            with self.assertRaisesRegex(SystemExit, "^143$"):
                self.counted(batches(0, 3, 6, 9, 12, 14, 16, 18, 20, *[21] * (not leaves_epochs)), last=8,
                             leaves_epochs=leaves_epochs)
            self.assertEqual((self.turns, self.sidecar.warnings), ([0], ["EpochLeftEarly"]))

    def test_a_worker_beyond_its_share_has_turns_before_its_passes_and_stops_early_when_it_asks(self):
        turns = []
        with self.job(batches(*range(49)), end(72), world=3) as sidecar:
            loader = grapevine.loader(range(12), 1)
            grapevine.join(self.model, self.optimizer)
            for epoch in grapevine.epochs(6):
                turns += [epoch] * grapevine.turn()
                if epoch == 4:
                    break
                for _ in itertools.islice(loader, len(loader)):
                    self.step()
            grapevine.finish()
        self.assertEqual((turns, sidecar.warnings), ([0, 1, 2, 3, 4], []))

    def test_an_even_worker_with_such_a_counter_finishes(self):
        for leaves_epochs in (False, True):
            self.assertEqual(self.counted(even(8, 3), end(24), last=8, leaves_epochs=leaves_epochs), [0, 1])
            self.assertEqual(self.sidecar.warnings, [])

    def test_a_few_batches_more_go_into_the_next_pass(self):
        passes = self.epochs(batches(0, 3, 6, 9, 11, 14, 17, 20), end(24), count=2)
        self.assertEqual([(each[0], len(each[1])) for each in passes], [(0, 4), (1, 4)])

    def test_after_a_short_pass_the_loader_has_its_length(self):
        passes = self.epochs(batches(0, 7, 20), end(24), count=2)
        self.assertEqual([(epoch, length) for epoch, _, length, _, _ in passes], [(0, 2), (1, 1)])

    def test_a_pass_that_does_not_train_has_the_loaders_length(self):
        for make in (lambda: grapevine.loader(range(12)), lambda: grapevine.share(DataLoader(range(12))),
                     lambda: grapevine.share(range(12))):
            with self.job(world=3):
                self.assertEqual([int(each) for each in make()], [0, 3, 6, 9])

    def test_any_iterable_is_divided(self):
        class Numbers:
            def __len__(self):
                return 12

            def __iter__(self):
                return iter(range(12))

        for make, length in ((Numbers, None), (lambda: iter(range(12)), 4), (lambda: list(range(12)), None)):
            with self.job(even(4, 3, rank=1), end(12), world=3):
                loader, seen = grapevine.share(make(), length), []
                grapevine.join(self.model, self.optimizer)
                for _ in grapevine.epochs(1):
                    for each in loader:
                        seen.append(each)
                        self.step()
                grapevine.finish()
            self.assertEqual(seen, [1, 4, 7, 10])

    def test_a_checkpoint_of_another_world_size_is_refused(self):
        with self.job(even(1, 3), world=3):
            grapevine.join(self.model, self.optimizer)
            next(grapevine.steps(4))
            state = donate()
        with self.job(world=2) as sidecar, self.assertRaisesRegex(grapevine.Refused, "--set script.worldSize=3"):
            sidecar.checkpoint = state
            grapevine.join(self.model, self.optimizer)
            next(grapevine.steps(4))


class StepsTest(WorldTest):
    def steps(self, *messages, count, work=None, **options):
        seen = []
        with self.job(*messages, world=3) as self.sidecar:
            before = options.pop("before", lambda: None)()
            scheduler = torch.optim.lr_scheduler.LinearLR(self.optimizer)
            grapevine.join(self.model, self.optimizer, scheduler)
            for step in grapevine.steps(count, **options):
                seen.append((step, scheduler.last_epoch, grapevine.due(2), work(step, before) if work else self.step()))
                scheduler.step()
            grapevine.finish()
        return seen

    def test_an_even_worker_gets_each_number_once(self):
        self.assertEqual([each[:3] for each in self.steps(even(5, 3, rank=2), end(15), count=5)],
                         [(step, step, step % 2 == 0) for step in range(5)])

    def test_a_fast_worker_repeats_numbers_and_is_due_once(self):
        seen = self.steps(batches(0, 2, 4, 6, 8, 10, 12, 14), end(15), count=5)
        self.assertEqual([each[0] for each in seen], [0, 0, 1, 2, 2, 3, 4, 4])
        self.assertEqual([step for step, _, due, _ in seen if due], [0, 2, 4])
        self.assertLessEqual(max(each[1] for each in seen), 4)

    def test_a_worker_that_was_ahead_repeats_its_number_until_its_new_share_has_reached_it(self):
        seen = self.steps(even(3, 3), even(6, 3, first=1), end(18), count=6)
        self.assertEqual([each[:2] for each in seen], [(0, 0), (1, 1), (2, 2), (2, 3), (2, 3), (3, 3), (4, 4), (5, 5)])

    def test_a_share_that_begins_within_a_step_has_the_last_number(self):
        seen = self.steps(even(8, 3, first=3), end(24), count=4, accumulate=2,
                          before=lambda: iter(grapevine.share(range(24))))
        self.assertEqual([each[0] for each in seen], [2, 3])

    def test_the_loop_takes_its_batches_from_a_shared_loader(self):
        def endless():
            loader = grapevine.share(DataLoader(range(12)))
            return (int(batch) for _ in range(99) for batch in loader)

        seen = self.steps(even(6, 3, rank=1), end(18), count=3, accumulate=2, before=endless,
                          work=lambda _, data: ([next(data), next(data)], self.step())[0])
        self.assertEqual([(each[0], each[3]) for each in seen], [(0, [1, 4]), (1, [7, 10]), (2, [1, 4])])

    def test_an_iterator_lasts_for_the_further_steps_of_a_fast_worker(self):
        seen = self.steps(batches(0, 2, 4, 5, 7), end(9), count=3, before=lambda: iter(grapevine.share(range(9))),
                          work=lambda _, data: (next(data), self.step())[0])
        self.assertEqual([each[3] for each in seen], [0, 2, 4, 5, 7])

    def test_a_worker_that_has_had_the_last_number_keeps_it(self):
        seen = self.steps(even(4, 3), batches(4, 5), end(12), count=4)
        self.assertEqual([each[0] for each in seen], [0, 1, 2, 3, 3, 3])

    def test_the_first_line_counts_the_steps_from_the_start(self):
        self.steps(even(5, 3, first=1), end(15), count=5, start=1)
        self.assertIn("each of 3 workers makes 4,", self.sidecar.told["summary"])

    def test_a_warning_that_python_shows_once_is_not_repeated_after_a_schedulers_step(self):
        def work(*_):
            self.step()
            warnings.warn("once", stacklevel=1)

        with warnings.catch_warnings(record=True) as shown:
            warnings.simplefilter("default")
            self.steps(even(5, 3), end(15), count=5, work=work)
        self.assertEqual([str(each.message) for each in shown].count("once"), 1)

    def test_more_batches_in_each_step_than_declared_are_refused(self):
        with self.assertRaisesRegex(grapevine.Unsupported, "accumulate=2"):
            self.steps(even(3, 3), count=9, before=lambda: iter(grapevine.share(range(90))),
                       work=lambda _, data: (next(data), next(data)))

    def test_the_job_learns_of_inputs_that_change_with_the_step(self):
        digests = []
        for inputs in (lambda step: step, lambda step: step, lambda step: -step - 1, lambda _: 5):
            self.steps(even(5, 3), end(15), count=5, work=lambda step, _, inputs=inputs: self.step(inputs(step)))
            digests.append(self.sidecar.told.get("inputs"))
        self.assertEqual([digests.index(each) for each in digests], [0, 0, 2, 3])
        self.assertIsNone(digests[3])

    def test_inputs_that_repeat_get_a_warning(self):
        with self.assertWarnsRegex(UserWarning, r"first inputs repeat.*grapevine.share"):
            self.steps(even(5, 3), end(15), count=5, work=lambda step, _: self.step(step // 4))

    def test_inputs_count_whole_or_not_at_all(self):
        class Model(torch.nn.Linear):
            def forward(self, inputs, _):
                return super().forward(torch.ones(1))

        def told(make):
            self.model = Model(1, 1)
            self.optimizer = torch.optim.SGD(self.model.parameters(), 1.0)
            self.steps(even(5, 3), end(15), count=5, work=lambda step, _: self.model(make(), torch.tensor(step)))
            return self.sidecar.told.get("inputs")

        self.assertNotEqual(*(told(lambda: {"x": [torch.rand(1, 3)[:, 0]]}) for _ in range(2)))
        self.assertIsNone(told(object))

    def test_a_model_may_run_under_a_transform(self):
        self.steps(even(5, 3), end(15), count=5, work=lambda *_: torch.func.vmap(self.model)(torch.rand(2, 1)))
        self.assertNotIn("inputs", self.sidecar.told)

    def test_the_last_iteration_of_a_script_with_a_clamp_follows_the_final_average(self):
        def clamped(step, _):
            self.step()
            self.model.weight.data.fill_(step)
            return not self.sidecar.unplayed or self.sidecar.unplayed[0]["kind"] == "saved"

        seen = self.steps(even(6, 3), end(18), count=6, work=clamped)
        self.assertEqual([(each[0], each[3]) for each in seen], [(step, step == 5) for step in range(6)])
        self.assertEqual(self.model.weight.item(), 5)

    def test_the_status_has_the_world_size_and_the_chief(self):
        for member in (1, 2):
            with self.job(world=3, member=member):
                self.assertEqual((grapevine.status().world_size, grapevine.status().chief), (3, member == 1))


class BuffersTest(WorldTest):
    def train(self, **settings):
        """Returns the buffers of a worker after it has got the chief's."""
        self.model = torch.nn.Sequential(torch.nn.BatchNorm1d(1))
        self.model.register_buffer("queue", torch.zeros(2))
        self.model.register_buffer("pointer", torch.tensor(0))
        self.optimizer = torch.optim.SGD(self.model.parameters(), 1.0)
        of_chief = {"queue": torch.ones(2), "pointer": torch.tensor(7), "0.running_mean": torch.ones(1)}
        with (self.job(even(4, 3, chief=False), end(12, chief=False), world=3, **settings) as sidecar,
              mock.patch("grapevine._weights.chief_buffers._LEAST_SECONDS", 0)):
            grapevine.join(self.model, self.optimizer)
            sidecar.carry = write_state({}, of_chief, Single()).file
            for _ in grapevine.steps(4):
                sidecar.carry = None
                self.optimizer.step()
            grapevine.finish()
        self.assertGreater(min(sidecar.copies), BUFFER_COPIES)
        return [self.model.get_buffer(name).tolist() for name in of_chief]

    def test_all_but_statistics_follow_the_chief(self):
        self.assertEqual(self.train(), [[1, 1], 7, [0]])

    def test_settings_keep_one_local_or_average_it(self):
        for setting in ("local_buffers", "averaged_buffers"):
            self.assertEqual(self.train(**{setting: ["q*"]}), [[0, 0], 7, [0]])


class RateTest(WorldTest):
    def test_finds_the_optimizers_whose_step_grows_with_the_gradient(self):
        optim = torch.optim
        for kind, options, grows in ((optim.SGD, {"momentum": 0.9, "weight_decay": 0.1}, True), (optim.ASGD, {}, True),
                                     (optim.AdamW, {}, False), (optim.RMSprop, {}, False), (optim.Adagrad, {}, False),
                                     (optim.RAdam, {}, False)):
            self.assertEqual(traits_of(kind(self.model.parameters(), 0.1, **options)).like_sgd, grows, kind)

    def test_an_optimizer_may_have_an_annotation_that_only_a_type_checker_knows(self):
        class Annotated(torch.optim.SGD):
            def step(self, closure=None):
                return super().step(closure)

        Annotated.step.__annotate__ = lambda _: {"closure": Unknown}  # as since Python 3.14  # noqa: F821
        self.assertTrue(traits_of(Annotated(self.model.parameters(), 0.1)).like_sgd)

    def test_the_default_factor_gives_the_rate_of_ddp(self):
        for kind, lr_scale, factor in ((torch.optim.SGD, "auto", 0.5), (torch.optim.Adam, "auto", 3**0.5),
                                       (torch.optim.SGD, "sqrt", 3**0.5)):
            optimizer, rates = kind(self.model.parameters(), 1.0), []
            with (self.job(even(3, 12), end(36), world=12),
                  mock.patch.dict(sys.modules["fake_sidecar"]._PLAN["plan"], lr_scale="")):
                grapevine.join(self.model, optimizer, lr_scale=lr_scale)
                optimizer.register_step_pre_hook(lambda own, *_, rates=rates: rates.append(own.param_groups[0]["lr"]))
                for step in grapevine.steps(3):
                    for each in self.model.parameters():
                        each.grad = torch.full_like(each, step % 2)  # consecutive ones have nothing in common
                    optimizer.step()
                grapevine.finish()
            self.assertAlmostEqual(rates[-1], factor)

    def test_added_workers_do_not_raise_the_rate_of_sgd(self):
        optimizer = torch.optim.SGD(self.model.parameters(), 1.0)
        for world, workers, factor in ((1, 4, 1), (4, 16, 1), (4, 4, 1), (4, 1, 0.5)):
            scales = StepScales([optimizer], world)
            scales.workers = workers
            self.assertEqual(scales.of(optimizer), Scale(factor))


class SeedsTest(SidecarTest):
    def test_workers_draw_alike_but_ranks_and_child_processes_do_not(self):
        def drawn(**more):
            code = "import grapevine, random, numpy; print(random.random(), numpy.random.rand())"
            environment = {**os.environ, "GRAPEVINE_HUB": "fake", "GRAPEVINE_SEED": "5", **more}
            return subprocess.check_output([sys.executable, "-c", code], env=environment, text=True).split()

        first = drawn()
        self.assertEqual(drawn(), first)
        for other in (drawn(RANK="1"), drawn(GRAPEVINE_SEED="9"), drawn(GRAPEVINE_SEEDED="rank ")):
            self.assertFalse(set(other) & set(first))
