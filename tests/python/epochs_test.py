# labels: also_oldest
"""Tests turn(), the step and the warnings of a loop over epochs exactly: outside a job, and against a fake sidecar."""

import contextlib
import itertools
import os
import pickle
import unittest
import warnings
from unittest import mock

import torch
from torch.optim import lr_scheduler

import grapevine
from fake_sidecar import SidecarTest, batches, end
from grapevine import _job
from grapevine._weights.state import read_state


class Holder:
    def __init__(self, value):
        self.value = value

    def state_dict(self):
        return {"value": self.value}

    def load_state_dict(self, state):
        self.value = state["value"]


class LoopTest(SidecarTest):
    def setUp(self):
        super().setUp()
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        stack.enter_context(warnings.catch_warnings())
        warnings.simplefilter("ignore")
        warnings.filterwarnings("always", module="grapevine")
        warnings.showwarning = lambda message, *_: self.fail(message)
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters(), lr=1)

    def alone(self):
        return mock.patch.object(_job, "_current", None)

    def join(self, *carry):
        """Epochs have 10 batches."""
        self.loader = grapevine.loader(range(10))
        grapevine.join(self.model, self.optimizer, *carry)


class TurnTest(LoopTest):
    def train(self, *carry, start=0, on_turn=lambda epoch: None, after=lambda: None, finish=grapevine.finish):
        """Returns the epochs of the loop, and those with a turn."""
        self.join(*carry)
        seen, turns = [], []
        for epoch in grapevine.epochs(5, start):
            seen.append(epoch)
            for _ in self.loader:
                self.optimizer.step()
            self.assertEqual(grapevine.turn(), grapevine.turn())
            if grapevine.turn():
                turns.append(epoch)
                on_turn(epoch)
            after()
        finish()
        return seen, turns

    def test_the_chief_has_a_turn_also_for_epochs_without_a_batch(self):
        scheduler, steps = lr_scheduler.StepLR(self.optimizer, 1), []
        with self.job(batches(0, 25), end(50)):
            found = self.train(scheduler, on_turn=lambda _: steps.append(scheduler.last_epoch), after=scheduler.step)
        self.assertEqual((*found, steps, scheduler.last_epoch), (*[[0, 1, 2, 3, 4]] * 3, 5))

    def test_the_chief_gets_the_changes_of_others_in_an_epoch_without_a_batch(self):
        with self.job(batches(0, 25, 35, 45), end(50)), mock.patch("grapevine._weights.sync.WeightSync.fetch") as fetch:
            fetched = []
            self.train(on_turn=lambda _: fetched.append(fetch.call_count))
        self.assertEqual(fetched, [0, 1, 1, 1, 1])

    def test_an_epoch_without_an_assigned_batch_has_one_that_changes_nothing(self):
        class Stream(torch.utils.data.IterableDataset):
            def __iter__(self):
                return iter(range(10))

        loader = torch.utils.data.DataLoader
        for number, make in enumerate((
                lambda: grapevine.loader(range(10)), lambda: grapevine.loader(range(10), num_workers=1),
                lambda: grapevine.share(loader(range(10))), lambda: grapevine.share(loader(Stream()), 10),
                lambda: grapevine.share([0] * 10))):
            optimizer = torch.optim.SGD([bias := self.model.bias], lr=1)
            scheduler, found = lr_scheduler.LambdaLR(optimizer, lambda _: 1), []
            bias.data, bias.grad = torch.zeros(1), -torch.ones(1)
            with self.subTest(number), self.job(batches(0, 25), end(50)):
                shared = make()
                grapevine.join(self.model, optimizer, scheduler)
                for _ in grapevine.epochs(5):
                    for _ in shared:
                        optimizer.step()
                        scheduler.step()
                        found.append((bias.item(), _job.current().batches.taken, scheduler.last_epoch))
                    grapevine.turn()
                grapevine.finish()
                self.assertEqual(found, [(1, 1, 1), (1, 1, 25), (2, 2, 26), (2, 2, 50), (2, 2, 50)])
                self.assertEqual(bias.item(), 2)

    def test_there_are_no_turns_for_the_epochs_after_another_worker_has_stopped_the_job(self):
        last = end(50)
        with self.job(batches(0, 11), [{**last[0], "stopped_at": 1.5}, *last[1:]]):
            self.assertEqual(self.train(), ([0, 1], [0, 1]))
            self.assertEqual(grapevine.status().step, 15)

    def test_the_turns_begin_at_the_start_even_if_the_first_batch_is_later(self):
        with self.job(batches(31, 45), end(50)):
            self.assertEqual(self.train(start=2), ([3, 2, 3, 4], [2, 3, 4]))

    def test_a_scheduler_advances_over_skipped_epochs_that_count_from_1(self):
        optimizer = torch.optim.SGD(self.model.parameters(), lr=1)
        scheduler, rates = lr_scheduler.StepLR(optimizer, 1, 0.5), {}
        with self.job(batches(10, 40, chief=False), end(50, chief=False)[:1], member=2):
            loader = grapevine.loader(range(10))
            grapevine.join(self.model, optimizer, scheduler)
            for epoch in grapevine.epochs(5, start=1):
                for _ in loader:
                    optimizer.step()
                    rates[epoch] = scheduler.get_last_lr()[0]
                scheduler.step()
        self.assertEqual(rates, {1: 1, 4: 0.125})

    def test_other_workers_skip_epochs_and_have_no_turn(self):
        with self.job(batches(0, 25, chief=False), end(50, chief=False, finalizes=False), member=2):
            self.assertEqual(self.train(finish=lambda: self.assertRaises(SystemExit, grapevine.finish)), ([0, 2], []))

    def test_a_job_that_is_stopped_has_turns_only_for_finished_epochs(self):
        with self.job(batches(0, 12), end(25)):
            _, turns = self.train(finish=lambda: self.assertRaises(KeyboardInterrupt, grapevine.finish))
        self.assertEqual(turns, [0, 1])

    def test_only_the_last_turn_comes_after_the_final_average(self):
        with self.job(batches(0, 25), end(50)) as sidecar:
            averaged = []
            self.train(on_turn=lambda _: averaged.append(len(sidecar.unplayed) == 1), after=self.optimizer.step)
            self.assertRaisesRegex(grapevine.Error, "already called", grapevine.finish)
        self.assertEqual(averaged, [False] * 4 + [True])

    def lost_in_epoch_2(self, *carry):
        """The last state of a chief that counts its turns in these objects."""
        def on_turn(epoch):
            for each in carry:
                each.value = each.value + 1
            if epoch == 2:
                raise InterruptedError

        with self.job(batches(0, 10, 20, 30)) as chief:
            self.assertRaises(InterruptedError, self.train, *carry, on_turn=on_turn)
        return chief.published[-1]

    def test_a_successor_repeats_the_epochs_since_the_last_finished_turn_without_stepping_its_scheduler(self):
        state, scheduler = self.lost_in_epoch_2(), lr_scheduler.StepLR(self.optimizer, 1)
        with self.job(batches(5, 35, chief=False, state=state), batches(45), end(50), member=2):
            self.assertEqual(self.train(scheduler, after=lambda: scheduler.step()), ([0, 3, 2, 3, 4], [2, 3, 4]))
        self.assertEqual(scheduler.last_epoch, 5)

    def test_a_successor_gets_the_small_objects_that_only_the_chief_changes(self):
        def carry():
            return [Holder(0), Holder(torch.tensor(0.5)), Holder(torch.zeros(2)), Holder(0)]

        def count():
            own[3].value += 10

        state, own = self.lost_in_epoch_2(*carry()), carry()
        with self.job(batches(25, chief=False, state=state), batches(35, 45), end(50), member=2):
            self.train(*own, after=count)
        self.assertEqual([torch.as_tensor(each.value).tolist() for each in own], [2, 2.5, [2, 2], 40])

    def test_so_does_a_checkpoint_that_another_worker_writes(self):
        state, saved = self.lost_in_epoch_2(Holder(0)), []
        with self.job(batches(25, chief=False, state=state), end(30, chief=False)[:1], member=2):
            self.train(Holder(0), after=lambda: saved.append(_job.current().transfer.save(with_weights=True)),
                       finish=lambda: None)
        self.assertEqual(read_state(saved[0].map)[0]["carry"], [Holder(2).state_dict()])

    def test_that_checkpoint_has_the_turns_that_the_chief_has_finished_during_the_epoch(self):
        state, turns = self.lost_in_epoch_2(), []
        with self.job(batches(5, chief=False), batches(6, chief=False, state=state), end(7, chief=False)[:1], member=2):
            loader = grapevine.loader(range(10))
            grapevine.join(self.model, self.optimizer)
            for _ in (batch for _ in grapevine.epochs(5) for batch in loader):
                self.optimizer.step()
                turns.append(read_state(_job.current().transfer.save(with_weights=True).map)[0]["turn"])
        self.assertEqual(turns, [0, 2])

    def lost_with_large_objects(self, *carry):
        """Like `lost_in_epoch_2`, and the file of the large objects that a worker has copied after the second turn."""
        def on_turn(epoch):
            if epoch == 2:
                _job.current().connection._receive({"kind": "carry_state", "number": 1})
                raise InterruptedError
            for each in carry[:2]:
                each.value = each.value + each.value[:1]

        with self.job(batches(0, 10, 20, 30)) as chief:
            self.assertRaises(InterruptedError, self.train, *carry, on_turn=on_turn)
        return chief.published[-1], chief.carry

    def test_a_successor_gets_large_objects_too(self):
        def carry():
            return [Holder(torch.ones(10**6)), Holder(list(range(1, 10**4))), Holder(torch.zeros(10**6))]

        (state, file), own = self.lost_with_large_objects(*carry()), carry()
        self.assertLess(os.fstat(file).st_size, 5 * 10**6, "without the one that has not changed")
        with self.job(batches(25, 26, chief=False, state=state), batches(35, 45), end(50), member=2) as sidecar:
            sidecar.carry = file
            self.train(*own)
        self.assertEqual((own[0].value.unique().tolist(), own[1].value), ([4], [*range(1, 10**4), 1, 1]))
        self.assertEqual(len(sidecar.copies), 1)

    def test_a_large_object_that_every_worker_changes_is_not_copied(self):
        (state, _), own = self.lost_with_large_objects(Holder(torch.ones(10**4))), Holder(torch.ones(10**4))
        with self.job(batches(5, chief=False), batches(25, chief=False, state=state), batches(35, 45), end(50),
                      member=2) as sidecar:
            self.optimizer.register_step_post_hook(lambda *_: own.value.data.add_(10))
            self.train(own)
        self.assertEqual((sidecar.copies, own.value[0] % 10), ([], 1))

    def test_a_large_object_that_was_lost_with_the_chief_is_named(self):
        state, _ = self.lost_with_large_objects(Holder(torch.ones(10**4)))
        with self.job(batches(25, 26, chief=False, state=state), batches(35, 45), end(50), member=2) as sidecar, \
                self.assertWarnsRegex(UserWarning, "last change to the Holder passed to join"):
            self.train(Holder(torch.ones(10**4)))
        self.assertEqual(len(sidecar.copies), 1)

    def test_a_worker_that_becomes_the_chief_after_its_loop_says_which_turns_are_missing(self):
        state = self.lost_in_epoch_2()
        with self.job(batches(45, chief=False, state=state), end(50, chief=False), member=2), \
                self.assertWarnsRegex(UserWarning, "may not have run for epoch 2 and later"):
            self.assertEqual(self.train(), ([4], []))


class StepTest(LoopTest):
    def train(self, every=1, **options):
        """Returns the step after each own step, those at which 4 was due, and that after the loop."""
        self.join()
        seen, due = [], []
        for _ in grapevine.epochs(3, **options):
            for own, _ in enumerate(self.loader, 1):
                if own % every == 0 or own == 10:
                    self.optimizer.step()
                    seen.append(grapevine.status().step)
                    due += [seen[-1]] * grapevine.due(4)
        last = grapevine.status().step
        grapevine.finish()
        return seen, due, last

    def test_outside_a_job_it_counts_the_steps_up_to_max_steps(self):
        for options, first, last in (({}, 1, 30), ({"max_steps": 13}, 1, 13), ({"max_steps": 99, "start": 2}, 21, 30),
                                     ({"max_steps": 20}, 1, 20), ({"max_steps": 5, "start": 1}, 11, 10),
                                     ({"max_steps": 9, "start": 1, "accumulate": 3}, 5, 9)):
            with self.subTest(options), self.alone():
                steps = list(range(first, last + 1))
                self.assertEqual(self.train(options.get("accumulate", 1), **options),
                                 (steps, [each for each in steps if each % 4 == 0], last))
                self.assertEqual((type(self.loader), len(list(self.loader))), (torch.utils.data.DataLoader, 10))

    def test_outside_a_job_the_progress_is_1_after_a_whole_loop(self):
        for options in ({}, {"max_steps": 13}):
            with self.subTest(options), self.alone():
                self.train(**options)
                self.assertEqual(grapevine.status().progress, 1)

    def test_outside_a_job_batches_that_max_steps_cannot_end_cause_a_warning(self):
        with self.alone(), self.assertWarnsRegex(UserWarning, "add `if grapevine.status"):
            shared = grapevine.share([1, 2, 3])
            grapevine.join(self.model, self.optimizer)
            for _ in grapevine.epochs(5, max_steps=4):
                for _ in shared:
                    self.optimizer.step()
            self.assertEqual(grapevine.status().step, 6)
            grapevine.finish()

    def test_outside_a_job_it_counts_the_steps_of_a_wrapper_without_hooks(self):
        class Wrapper(torch.optim.Optimizer):
            def __init__(self, base):
                self.param_groups, self.state, self.defaults = base.param_groups, base.state, base.defaults

            def step(self):
                pass

        self.optimizer = Wrapper(self.optimizer)
        with self.alone():
            self.assertEqual(self.train(max_steps=5), ([1, 2, 3, 4, 5], [4], 5))

    def test_it_counts_own_steps_that_the_coordinator_has_not_heard_of(self):
        late = [{**each, "position": at} for at in range(6) for each in batches(0)]
        with self.job(late, end(30)):
            self.assertEqual(self.train()[:2], ([1, 2, 3, 4, 5, 6], [4]))

    def test_steps_with_another_loader_cause_a_warning(self):
        with self.job(batches(0), end(20)), self.assertWarnsRegex(UserWarning, "steps outside of the first pass"):
            self.join()
            for epoch, _ in enumerate(grapevine.epochs(2)):
                for _ in self.loader if epoch else range(10):
                    self.optimizer.step()
            grapevine.finish()

    def test_so_do_steps_in_a_second_pass_but_not_one_for_the_gradients_that_are_left(self):
        def train(more):
            self.join()
            for _ in grapevine.epochs(1):
                for _ in self.loader:
                    self.optimizer.step()
                for _ in itertools.islice(self.loader, more):
                    self.optimizer.step()
            grapevine.finish()

        with self.job(batches(0), end(10)):
            train(more=1)
        with self.job(batches(0), end(10)), self.assertWarnsRegex(UserWarning, "steps outside of the first pass"):
            train(more=9)

    def test_a_break_causes_a_warning_if_a_later_epoch_gets_the_batches_that_it_has_left(self):
        def train(epochs, last):
            self.join()
            for _ in grapevine.epochs(epochs):
                for (sample,) in self.loader:
                    self.optimizer.step()
                    if sample == last:
                        break

        with self.job(batches(8, 9, 10), end(20)[:1]):
            train(epochs=2, last=9)
        with self.job(batches(0, 1, 2)):
            train(epochs=1, last=1)
        with self.job(batches(0, 1, 2), end(20)[:1]), self.assertWarnsRegex(UserWarning, "batches that were left"):
            train(epochs=2, last=1)

    def test_the_worker_with_the_last_batches_sees_the_last_steps_before_the_coordinator_reports_them(self):
        played = [{**each, "position": position} for each, position in zip(batches(0, 1, 2, 3), (0, 20, 27, 29),
                                                                           strict=True)]
        with self.job(played, end(30)):
            self.assertEqual(self.train()[0], [1, 12, 24, 28])  # 26 and 29 follow a multiple of 4, which is due

    def test_in_a_job_it_counts_the_steps_of_all_workers(self):
        with self.job(batches(0, 2, 5, 6, 12, 24), end(25)) as sidecar:
            self.assertEqual(self.train(max_steps=25), ([1, 3, 4, 7, 12, 24], [4, 12, 24], 25))
        self.assertEqual((sidecar.model["batches"], sidecar.model["data_epochs"]), (25, 3))

    def test_accumulated_batches_are_one_step(self):
        with self.job(batches(10, 11, 14, 15), end(18)) as sidecar:
            self.assertEqual(self.train(2, start=1, max_steps=9, accumulate=2), ([6, 8], [8], 9))
        self.assertEqual([sidecar.model[name] for name in ("batches_before", "batches", "data_epochs")], [10, 18, 2])

    def test_accumulation_that_is_not_declared_causes_a_warning(self):
        with self.job(batches(*range(6)), end(30)), self.assertWarnsRegex(UserWarning, r"accumulate=2\)"):
            self.train(2)

    def test_a_loop_by_steps_has_its_step_in_the_status(self):
        for where, expected in ((self.alone, [2, 3, 4, 5]), (lambda: self.job(batches(2, 4), end(5)), [2, 4, 5])):
            with where():
                grapevine.join(self.model, self.optimizer)
                seen = [grapevine.status().step for _ in grapevine.steps(5, 2)]
                self.assertEqual([*seen, grapevine.status().step], expected)
                grapevine.finish()

    def test_the_step_stays_where_the_script_has_stopped(self):
        for where in (self.alone, lambda: self.job(batches(0, 1, 2), end(50))):
            with where():
                grapevine.join(self.model, self.optimizer)
                for step in grapevine.steps(50):
                    if step == 2:
                        break
                grapevine.finish()
                self.assertEqual(grapevine.status().step, 2)

    def test_a_status_that_release_0_3_has_pickled_has_step_0(self):
        status = grapevine.Status(1, 2, 3, 0.5, 4, 0.0, 0.0, False)
        del vars(status)["step"]
        self.assertEqual(pickle.loads(pickle.dumps(status)), grapevine.Status(1, 2, 3, 0.5, 4, 0.0, 0.0, False, 0))

    def test_wrong_arguments(self):
        self.assertRaisesRegex(ValueError, "max_steps must be at least 1, got 0", grapevine.epochs, 5, max_steps=0)
        self.assertRaisesRegex(TypeError, "accumulate must be an integer", grapevine.epochs, 5, accumulate=0.5)


if __name__ == "__main__":
    unittest.main()
