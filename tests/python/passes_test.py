"""Tests which pass over the training loader trains the job, and what a loader sees of changes between epochs."""

import itertools
import os
import unittest
import warnings
from unittest import mock

import torch

import grapevine
from fake_sidecar import FakeSidecar, SidecarTest, batches, end
from grapevine._data.loader import IterableLoader


class Samples(torch.utils.data.Dataset):
    def __init__(self):
        self.size, self.epoch = 8, 0

    def __len__(self):
        return self.size

    def __getitem__(self, index):
        return torch.tensor([index, self.epoch, os.getpid()])


class Test(SidecarTest):
    def train(self, on_epoch=lambda *_: None, on_batch=lambda _: None, **options):
        """Two epochs of four batches. Returns the samples of each one that was trained on, and the warnings."""
        model, dataset, trained = torch.nn.Linear(1, 1), Samples(), []
        with self.job(batches(*range(8)), end(8)[:1]) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            loader = grapevine.loader(dataset, 2, **options)
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
            for epoch in grapevine.epochs(2):
                dataset.epoch = epoch
                on_epoch(loader, epoch)
                for batch in loader:
                    trained += batch.tolist()
                    optimizer.step()
                    on_batch(loader)
        return trained, sidecar.warnings

    def test_processes_last_for_an_epoch_and_see_what_the_script_has_changed_before_it(self):
        trained, said = self.train(num_workers=1)
        self.assertEqual([each[:2] for each in trained], [[index, epoch] for epoch in (0, 1) for index in range(8)])
        self.assertEqual(len({each[2] for each in trained}), 2)
        self.assertEqual(said, [])

    def test_persistent_processes_stay_as_they_do_outside_a_job(self):
        trained, _ = self.train(num_workers=1, persistent_workers=True)
        self.assertEqual(len({tuple(each[1:]) for each in trained}), 1)

    def test_a_pass_inside_the_one_that_trains_has_all_samples_and_counts_for_nothing(self):
        def evaluate(loader):
            self.assertEqual(torch.cat(list(loader))[:, 0].tolist(), list(range(8)))

        for num_workers in (0, 1):
            trained, said = self.train(on_batch=evaluate, num_workers=num_workers)
            self.assertEqual([each[0] for each in trained], 2 * list(range(8)))
            self.assertEqual(said, [])

    def test_the_loop_continues_a_pass_that_the_script_has_only_begun(self):
        def look(loader, _):
            self.kept = iter(loader)
            next(self.kept)

        for num_workers in (0, 1):
            trained, said = self.train(on_epoch=look, num_workers=num_workers)
            self.assertEqual(([each[0] for each in trained], said), (2 * list(range(8)), []))

    def test_it_has_each_batch_once_also_if_it_accumulates(self):
        for own in (torch.utils.data.DataLoader(range(6)), range(6)):
            model, trained = torch.nn.Linear(1, 1), []
            with self.job(batches(*range(12)), end(12)[:1]):
                shared = grapevine.share(own)
                grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
                for _ in grapevine.epochs(2, accumulate=3):
                    self.kept = iter(shared)
                    next(self.kept)
                    for batch in shared:
                        trained.append(int(batch))
                        if len(trained) % 3 == 0:
                            optimizer.step()
            self.assertEqual(trained, 2 * list(range(6)))

    def test_an_inner_loop_with_steps_takes_no_batch_of_the_outer_one(self):
        model, pairs = torch.nn.Linear(1, 1), []
        with self.job(batches(0, 1), end(2)[:1]):
            loader = grapevine.loader(range(2), 1)
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
            for _ in grapevine.epochs(1):
                for outer in loader:
                    for inner in loader:
                        pairs.append((int(outer), int(inner)))
                        optimizer.step()
        self.assertEqual(pairs, [(0, 0), (0, 1), (1, 0), (1, 1)])

    def test_the_job_is_warned_of_a_pass_that_has_used_up_its_batches_without_a_step(self):
        _, said = self.train(on_epoch=lambda loader, epoch: epoch == 1 and list(loader))
        self.assertEqual(said, ["StepsNotCounted"])

    def test_a_worker_asks_for_fewer_batches_at_once_if_each_has_many_steps(self):
        for steps, wanted in ((1, 10), (5, 2)):
            model = torch.nn.Linear(1, 1)
            with self.job(batches(0, 1), end(9)[:1]), \
                    mock.patch("grapevine._weights.sync.WeightSync.step_seconds", 1 / 256), \
                    mock.patch.object(FakeSidecar, "send", autospec=True, side_effect=FakeSidecar.send) as send:
                grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
                for _ in grapevine.steps(9):
                    for _ in range(steps):
                        optimizer.step()
            self.assertEqual(send.call_args.args[1]["start"], wanted)

    def test_a_sampler_ends_before_the_script_prepares_the_next_epoch(self):
        class Sampler(list):
            def __iter__(self):
                yield from self[:]
                self[:] = [0, 0]

        model, sampler, trained = torch.nn.Linear(1, 1), Sampler([0, 0]), []
        with self.job(batches(*range(4)), end(4)[:1]):
            shared = grapevine.share(torch.utils.data.DataLoader(range(9), sampler=sampler))
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
            for epoch in grapevine.epochs(2):
                sampler[:] = [epoch + 1, epoch + 5]
                for batch in shared:
                    trained.append(int(batch))
                    optimizer.step()
        self.assertEqual(trained, [1, 5, 2, 6])

    def test_a_data_pipe_may_have_another_pass_after_each_epoch(self):
        model, trained = torch.nn.Linear(1, 1), []
        with self.job(batches(0, 1, 5, 9), end(12)[:1]):
            pipe = torch.utils.data.datapipes.iter.IterableWrapper(range(4)).map(abs)
            shared = grapevine.share(torch.utils.data.DataLoader(pipe), 4)
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
            for _ in grapevine.epochs(3):
                for batch in shared:
                    trained.append(int(batch))
                    optimizer.step()
                self.assertEqual(list(map(int, shared)), [0, 1, 2, 3])
        self.assertEqual(trained, [0, 1, 1, 1])

    def test_the_jobs_batches_ignore_the_position_of_a_stateful_loader(self):
        class Stateful(torch.utils.data.DataLoader):
            def __iter__(self):
                assert not self._initial_iter_for_state_dict
                return itertools.islice(super().__iter__(), self.next_iter_state, None)

        model, own = torch.nn.Linear(1, 1), Stateful(range(4))
        own.next_iter_state, own._initial_iter_for_state_dict = 1, True
        with self.job(batches(1, 3), end(4)[:1]), self.assertWarnsRegex(UserWarning, "neither saved nor restored"):
            shared = grapevine.share(own)
            grapevine.join(model, torch.optim.SGD(model.parameters(), lr=1))
            self.assertEqual([int(batch) for _ in grapevine.epochs(1) for batch in shared], [1, 3])

    def test_a_script_that_takes_as_many_batches_as_the_loader_is_long_fails_with_a_remedy(self):
        model = torch.nn.Linear(1, 1)
        with self.job(batches(1), end(4)[:1]), self.assertRaisesRegex(StopIteration, "other workers have made them"):
            loader = grapevine.loader(range(4))
            grapevine.join(model, torch.optim.SGD(model.parameters(), lr=1))
            for _ in grapevine.epochs(1):
                own = iter(loader)
                for _ in range(len(loader)):
                    next(own)

    def test_only_share_keeps_a_last_batch_of_one_sample(self):
        with self.job(), self.assertWarnsRegex(UserWarning, "2 batches instead of 3"):
            self.assertEqual(len(grapevine.loader(range(9), 4)), 2)
        with self.job(), warnings.catch_warnings():
            warnings.simplefilter("ignore")
            warnings.simplefilter("always", UserWarning)
            warnings.showwarning = lambda message, *_: self.fail(message)
            self.assertEqual(len(grapevine.loader(range(9), 4, drop_last=True)), 2)
        with self.job():
            self.assertEqual(len(grapevine.share(torch.utils.data.DataLoader(range(9), 4))), 3)

    def test_an_attribute_that_the_script_sets_reaches_its_own_iterable(self):
        own = type("Batches", (), {"mixes": True, "__iter__": lambda self: iter([self.mixes])})()
        with self.job():
            for shared in (grapevine.share(own, 1), IterableLoader(own)):
                own.mixes, shared.mixes = True, False
                self.assertEqual(list(shared), [False])

    def train_on_list(self, change, **role):
        """`change` gets the list before the epoch. Returns the sidecar."""
        model, own = torch.nn.Linear(1, 1), list(torch.eye(4))
        with self.job(batches(0, 1, **role), end(4)[:1]) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            shared = grapevine.share(own)
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
            for _ in grapevine.epochs(1):
                change(own)
                for _ in shared:
                    optimizer.step()
        return sidecar

    def test_the_job_is_warned_of_a_list_in_another_order_than_the_chiefs_or_of_another_size(self):
        state = next(each for each in self.train_on_list(list.reverse).published if each["order"])
        self.assertEqual(self.train_on_list(list.reverse, chief=False, state=state).warnings, [])
        self.assertEqual(self.train_on_list(lambda _: None, chief=False, state=state).warnings, ["DatasetsDiffer"])
        self.assertEqual(self.train_on_list(list.pop).warnings, ["DatasetResized"])

    def test_the_job_is_warned_of_a_dataset_whose_size_has_changed(self):
        _, said = self.train(on_epoch=lambda loader, epoch: setattr(loader.dataset, "size", 8 + epoch))
        self.assertEqual(said, ["DatasetResized"])


if __name__ == "__main__":
    unittest.main()
