# labels: slow frameworks
"""Tests exactly which samples of a stream a worker trains on, against a fake sidecar."""

import contextlib
import importlib
import io
import itertools
import multiprocessing
import os
import pathlib
import random
import subprocess
import sys
import unittest
import warnings
from unittest import mock

import datasets
import numpy
import torch
import transformers
from torch.utils.data import DataLoader, IterableDataset

import grapevine
import grapevine.transformers
from fake_sidecar import FakeSidecar, SidecarTest, batches, end
from grapevine import _job
from grapevine._compat.datasets import selection_of
from grapevine._weights.state import read_state

multiprocessing.set_forkserver_preload([__name__])  # as for a script, so that each process does not import it again


class Numbers(IterableDataset):
    """Shards of numbers. `read` gets each number that is read, and the clock of the tests counts them."""

    def __init__(self, shards, read):
        self.shards, self.read, self.num_shards = shards, read, len(shards)

    def shard(self, num_shards, index):
        return Numbers(self.shards[index::num_shards], self.read)

    def __iter__(self):
        for number in itertools.chain(*self.shards):
            self.read.append(number)
            yield number


def parquet(*lengths):
    """A stream of the numbers from 0, with a file of each length."""
    numbers, files = itertools.count(), [f"{number}.parquet" for number in range(len(lengths))]
    for file, length in zip(files, lengths, strict=True):
        datasets.Dataset.from_dict({"n": list(itertools.islice(numbers, length))}).to_parquet(file)
    return datasets.IterableDataset.from_parquet(files, cache_dir="cache")


def count_from(starts, length):
    with open("read", "a", buffering=1) as read:
        for start in starts:
            for number in range(start, start + length):
                read.write("\n")
                yield {"n": number}


def numbers_of(samples):
    return [sample["n"] for sample in samples]


class StreamTest(SidecarTest):
    def train(self, loader, places, member=1, state=None, length=10**6, epochs=1, leased=True, ends=True,
              **settings):
        """The batches of a worker that is assigned these. Sets `state` and `warnings` to those at its end."""
        model, found = torch.nn.Linear(1, 1), []
        messages = [{**each, "leased": leased} for each in batches(*places)]
        last = end(length * epochs)[:1] if ends else []
        with self.job(messages, last, member=member, **settings), warnings.catch_warnings(record=True) as said:
            warnings.simplefilter("always")
            shared = grapevine.share(loader, length)
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), lr=1))
            transfer = _job.current().transfer
            for _ in grapevine.epochs(epochs):
                if state is not None and not found:
                    transfer.load(state.map)
                for batch in shared:
                    found.append(batch)
                    optimizer.step()
            self.state = transfer.save(with_weights=True)
            self.state.close()
        self.warnings = [str(each.message) for each in said if "grapevine" in each.filename]
        return found

    def check_warnings(self, *parts):
        self.assertEqual(len(self.warnings), len(parts), self.warnings)
        for warning, part in zip(self.warnings, parts, strict=True):
            self.assertIn(part, warning)


class SkippingTest(StreamTest):
    def loader(self, shards=8, length=100, seconds=0.0, batch_size=None):
        """Reading a sample takes so many seconds."""
        self.read = read = []
        patcher = mock.patch("grapevine._data.stream.time")
        patcher.start().monotonic = lambda: seconds * len(read)
        self.addCleanup(patcher.stop)
        return DataLoader(Numbers([range(length * each, length * (each + 1)) for each in range(shards)], read),
                          batch_size)

    def test_a_worker_trains_on_the_assigned_batches_whatever_its_id(self):
        places = [5, 8, 250, 251, 799, 120, 121, 7]  # the last ones were those of a lost worker
        for shards, member in ((8, 1), (8, 30), (2, 3), (1, 2)):
            self.assertEqual(self.train(self.loader(shards, 800 // shards), places, member), places)
            self.check_warnings()

    def test_an_epoch_continues_where_the_last_one_ended(self):
        self.assertEqual(self.train(self.loader(), [0, 299, 300, 799, 800, 899], length=300, epochs=3),
                         [0, 299, 300, 799, 0, 99])

    def test_a_new_worker_does_not_read_the_passes_that_the_job_has_finished(self):
        self.train(self.loader(), [1610])
        self.assertEqual(self.train(self.loader(), [1620, 805], member=2, state=self.state), [20, 5])
        self.assertEqual(self.read, [*range(21), *range(6)])
        self.check_warnings()

    def test_slow_skipping_changes_no_batch(self):
        places = [0, *range(90, 400, 2), 10, 799]
        self.assertEqual(self.train(self.loader(seconds=100), places), places)
        self.check_warnings("spends much time skipping")

    def test_workers_read_their_own_shards_if_the_job_asks_for_that(self):
        for member, shards in ((1, [0, 3, 1, 4]), (2, [1, 4, 2, 5]), (3, [2, 5, 0, 3]), (4, [0, 3, 1, 4])):
            found = self.train(self.loader(6, 2), range(50, 58), member, own_shards=True)
            self.assertEqual(found, [2 * shard + each for shard in shards for each in range(2)])
            self.assertEqual(self.read, found)
            self.check_warnings()

    def test_with_fewer_shards_than_workers_it_keeps_skipping(self):
        self.assertEqual(self.train(self.loader(2, 400), [100, 300, 700], own_shards=True), [100, 300, 700])
        self.check_warnings("that needs 3 shards")

    def test_a_stream_that_shuffles_by_the_global_generators_is_the_same_in_all_workers(self):
        class Shuffled(IterableDataset):
            def __iter__(self):
                return iter(random.sample(torch.randperm(40).tolist(), 40))

        found, state = [], None
        for member in (1, 2):
            torch.manual_seed(member)
            random.seed(member)
            found.append(self.train(DataLoader(Shuffled(), None), range(member - 1, 80, 2), member, state))
            state = self.state
        passes = [found[0][:20] + found[1][:20], found[0][20:] + found[1][20:]]
        self.assertEqual([sorted(each) for each in passes], 2 * [list(range(40))])
        self.assertNotEqual(*passes)

    def test_a_generated_stream_does_not_repeat_what_the_script_has_drawn(self):
        class Generated(IterableDataset):
            def __iter__(self):
                return iter([random.random(), numpy.random.random(), torch.rand(1).item()])

        transformers.set_seed(42)
        held_out = set(Generated())
        found = set(self.train(DataLoader(Generated(), None), range(9)))
        self.assertEqual((len(found), found & held_out), (9, set()))

    def test_a_worker_stops_skipping_when_the_job_ends(self):
        loader = self.loader(seconds=1)
        answer = FakeSidecar._next

        def ends(sidecar, **more):
            return {**answer(sidecar, **more), "over": len(self.read) >= 5}

        with mock.patch.object(FakeSidecar, "_next", ends):
            self.assertEqual(self.train(loader, [700], ends=False), [5])  # every epoch has a batch
        self.assertEqual(self.read, list(range(6)))

    def test_a_worker_does_not_go_far_back(self):
        self.assertEqual(self.train(self.loader(1, 5000), [3000, 2500, 3]), [3000, 3001, 3])
        self.check_warnings("took over batches that it had passed")

    def test_a_worker_reads_on_while_the_coordinator_is_unreachable(self):
        self.assertEqual(self.train(self.loader(), [700, 20, 300], leased=False), [0, 1, 2])
        self.check_warnings("the coordinator is unreachable")

    def test_a_worker_with_another_batch_size_warns(self):
        self.train(self.loader(batch_size=2), [60])
        found = self.train(self.loader(batch_size=4), [31], member=2, state=self.state)
        self.assertEqual(found[0].tolist(), [124, 125, 126, 127])
        self.check_warnings("has batch_size=4, but the job had 2")

    def test_a_checkpoint_of_release_0_4_resumes(self):
        for parts, own_shards, said in ((1, False, []), (8, False, ["an earlier release"]),
                                        (8, True, ["an earlier release"])):
            self.train(DataLoader(range(10)), [0])
            earlier = {"layout": {"parts": parts, "num_workers": 1, "batch_size": 1, "ranks": 1},
                       "starts": [0, 800 // parts], "part": 1, "own_shards": own_shards}
            objects, tensors = read_state(self.state.map)
            with mock.patch("grapevine._job.transfer.read_state",
                            return_value=({**objects, "stream": earlier}, tensors)):
                self.assertEqual(self.train(self.loader(), [250], state=self.state), [250])
            self.check_warnings(*said)

    def test_a_checkpoint_of_release_0_3_has_no_place(self):
        self.train(DataLoader(range(10)), [0])
        self.assertEqual(self.train(self.loader(), [250], state=self.state), [250])
        self.check_warnings("an earlier release")

    def test_empty_shards_are_passed_over(self):
        self.assertEqual(self.train(DataLoader(Numbers([[], [1], [], [], [2], []], []), None), [1, 0, 2, 3]),
                         [2, 1, 1, 2])
        with self.assertRaisesRegex(grapevine.Unsupported, "no batches"):
            self.train(DataLoader(Numbers([[], []], [])), [0])


class Model(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.weight, self.seen = torch.nn.Parameter(torch.zeros(1)), []

    def forward(self, n):
        self.seen += n.tolist()
        return {"loss": self.weight.sum()}


class DatasetsTest(StreamTest):
    def setUp(self):
        super().setUp()
        patcher = mock.patch("datasets.config.SLEEP_TIME_ON_THREADS_SHUTDOWN", 0)  # after each shuffled Parquet shard
        patcher.start()
        self.addCleanup(patcher.stop)

    def test_workers_of_different_speed_train_on_each_sample_once_in_each_pass(self):
        for num_workers in (0, 2):
            found, state = {}, None
            for member, places in enumerate(([*range(12), *range(30, 45)], [14, 15, 12, 13], [*range(16, 30)],
                                             range(45, 60)), 1):
                stream = parquet(20, 2, 10, 16, 12).shuffle(seed=1, buffer_size=8)
                loader = DataLoader(stream, 2, num_workers=num_workers, collate_fn=numbers_of)
                found.update(zip(places, self.train(loader, places, member, state, length=30, epochs=2), strict=True))
                self.check_warnings()
                state = self.state if member == 3 else None
            passes = [[number for place in range(first, first + 30) for number in found[place]] for first in (0, 30)]
            self.assertEqual([sorted(each) for each in passes], 2 * [list(range(60))])
            self.assertNotEqual(*passes)

    def counting(self, size, shards):
        """A stream of the numbers from 0. The file "read" gets a character for each one that is read."""
        pathlib.Path("read").write_text("")
        return datasets.IterableDataset.from_generator(
            count_from, gen_kwargs={"starts": list(range(0, size, size // shards)), "length": size // shards})

    def test_one_worker_has_the_batches_of_the_loader_itself(self):
        small = self.counting(200, 40)
        mixed = datasets.interleave_datasets([parquet(30, 3), self.counting(40, 2)])
        for stream, drop_last in ((small.shuffle(seed=1, buffer_size=20), False), (small, True), (mixed, False)):
            loader = DataLoader(stream, 16, drop_last=drop_last, collate_fn=numbers_of)
            alone = list(loader)
            self.assertEqual(self.train(loader, range(len(alone))), alone)

    def test_a_late_worker_reads_a_small_share_of_a_long_stream(self):
        for num_workers in (0, 2):
            def loader(num_workers=num_workers):
                return DataLoader(self.counting(2400, 40), 2, num_workers=num_workers, collate_fn=numbers_of)

            expected = self.train(loader(), [1005, 1040, 1041, 1199])[1:]
            self.train(loader(), [1020])
            self.assertEqual(self.train(loader(), [1040, 1041], 2, self.state), expected[:2])
            self.assertLess(pathlib.Path("read").stat().st_size, 240)
            self.check_warnings()

    def test_a_late_worker_leaves_the_order_of_a_shuffled_stream_only_far_from_its_beginning(self):
        def loader():
            return DataLoader(self.counting(4000, 200).shuffle(seed=1, buffer_size=20), 1, collate_fn=numbers_of)

        expected = self.train(loader(), [300, 3000])
        state = self.state
        self.assertEqual(self.train(loader(), [300], 2, state), expected[:1])
        self.check_warnings()
        self.train(loader(), [3010], 2, state)
        self.assertLess(pathlib.Path("read").stat().st_size, 400)
        self.check_warnings("lacks the samples of its shuffle buffer")

    def test_a_table_has_another_digest_in_another_order_but_not_with_other_paths(self):
        def table(texts, folder):
            return datasets.Dataset.from_dict({"text": texts, "file": [f"/{folder}/{each}" for each in texts]})

        own = table(["a", "b", "c"], "here")
        others = table(["a", "b", "c"], "there"), table(["b", "a", "c"], "here"), own.select([0, 2, 1])
        self.assertEqual([selection_of(each) == selection_of(own) for each in others], [True, False, False])

    def test_own_shards_are_shuffled_together(self):
        loader = DataLoader(self.counting(600, 60).shuffle(seed=1, buffer_size=200), 20, collate_fn=numbers_of)
        found = [self.train(loader, range(10), member, own_shards=True) for member in (1, 2, 3)]
        self.check_warnings()
        self.assertEqual(sorted(number for batches in found for batch in batches for number in batch), list(range(600)))
        self.assertGreater(min(len({number // 10 for number in batches[0]}) for batches in found), 5)

    def test_interleaved_datasets_are_not_divided(self):
        mixed = datasets.interleave_datasets([self.counting(40, 4), self.counting(80, 4)])
        self.train(DataLoader(mixed, None), [0], own_shards=True)
        self.check_warnings("interleave_datasets")

    def test_skip_take_and_repeat_apply_to_the_whole_stream(self):
        stream = parquet(4, 4, 4)
        for changed, numbers in ((stream.skip(6), range(6, 12)), (stream.take(6), range(6)),
                                 (stream.repeat(None), range(12))):
            loader = DataLoader(changed.map(lambda sample: sample), None)
            self.assertEqual(numbers_of(self.train(loader, range(len(numbers)))), list(numbers))

    def test_a_random_part_changes_its_samples_only_if_the_script_sets_the_epoch(self):
        def passes(stream, collate=lambda sample: sample["n"]):
            found = self.train(DataLoader(stream, None, collate_fn=collate), range(40))
            return found[:20], found[20:]

        whole = self.counting(40, 4)
        shuffled = whole.shuffle(seed=1, buffer_size=30)
        for part in (shuffled.skip(20), shuffled.take(20)):
            alone = numbers_of(part)
            self.assertEqual(passes(part), (alone, alone))
        self.assertNotEqual(*map(set, passes(part, lambda sample: part.set_epoch(1) or sample["n"])))
        self.assertNotEqual(*passes(whole.skip(20).shuffle(seed=1)))

    def test_the_trainer_has_the_same_order_in_each_worker_and_after_its_own_checkpoint(self):
        def train(places, resume=None):
            arguments = transformers.TrainingArguments("out", max_steps=24, per_device_train_batch_size=2, save_steps=8,
                                                       use_cpu=True, report_to=[], disable_tqdm=True)
            model, stream = Model(), parquet(10, 2, 12).shuffle(seed=1, buffer_size=8)
            with self.job(batches(*places), end(24)), contextlib.redirect_stdout(io.StringIO()):
                callback = importlib.reload(grapevine.transformers).GossipCallback()  # it patches when it is imported
                transformers.Trainer(model, arguments, train_dataset=stream, callbacks=[callback]).train(resume)
            return model.seen

        whole = train(range(24))
        self.assertEqual([sorted(whole[:24]), sorted(whole[24:])], 2 * [list(range(24))])
        self.assertEqual(train([9, 10, 20, 14], "out/checkpoint-8"), whole[18:22] + whole[40:42] + whole[28:30])


class UnseededTest(unittest.TestCase):
    def test_the_workers_of_a_job_shuffle_and_interleave_alike_without_a_seed(self):
        script = """import grapevine, datasets
streams = [datasets.Dataset.from_dict({"x": range(first, first + 20)}).to_iterable_dataset(4) for first in (0, 20)]
for each in streams[0].shuffle(buffer_size=10), datasets.interleave_datasets(streams, [0.5, 0.5]):
    print([row["x"] for row in each])"""
        environment = {**os.environ, "GRAPEVINE_HUB": "fake", "GRAPEVINE_SEED": "3"}
        first, second = (subprocess.check_output([sys.executable, "-c", script], env=environment) for _ in range(2))
        self.assertEqual(first, second)
        self.assertNotIn(str(list(range(20))).encode(), first)


if __name__ == "__main__":
    datasets.disable_progress_bars()
    unittest.main()
