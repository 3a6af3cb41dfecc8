"""Tests that all workers have the same batches under the same numbers, whatever else their scripts do."""

import itertools
import random
import unittest
import unittest.mock

import numpy
import torch
from torch.utils.data import (
    BatchSampler,
    DataLoader,
    DistributedSampler,
    IterableDataset,
    RandomSampler,
    Sampler,
    WeightedRandomSampler,
)

from grapevine._checks import epoch_length
from grapevine._data.batches import Batches
from grapevine._data.loader import make_loader, share
from grapevine._data.order import Order
from grapevine._data.plan import Draw, Plan, batches_in
from grapevine._sidecar.activity import Activity
from grapevine._sidecar.ranks import Ranks
from grapevine._types import Unsupported


class Dictated(Sampler):
    """Gives out `batches`, and says that there are `length`."""

    def __init__(self, batches, length):
        self.batches, self.length = batches, length

    def __len__(self):
        return self.length

    def __iter__(self):
        return iter(self.batches)


class Drawing(Sampler):
    """Draws from each of the usual sources of random numbers."""

    def __iter__(self):
        for _ in range(10):
            yield [int(torch.randint(1000, ())), random.randrange(1000), numpy.random.randint(1000)]


class Assigned(Batches):
    """Has these draws, and may train on each."""

    def __init__(self, draws, epoch=0):
        super().__init__(unittest.mock.Mock(activity=Activity(Ranks())), unittest.mock.Mock())
        self.draws = list(draws)
        self.begin_epoch(epoch)

    def peek(self, wait, want=1):
        return self.draws[0] if self.draws else None

    def prepare(self):
        return self.draws.pop(0)

    def deliver(self):
        return True


def shuffled(samples=100, batch_size=10, **options):
    return DataLoader(range(samples), batch_size, shuffle=True, **options).batch_sampler


def ordered(sampler):
    return Order(sampler, length=10)


def epoch(order, number, batches=10):
    return [order.batch(number, batch) for batch in range(batches)]


class Test(unittest.TestCase):
    def workers(self, make):
        """The orders of two workers whose own random numbers differ."""
        orders = []
        for own in (1, 2):
            torch.manual_seed(own)
            random.seed(own)
            numpy.random.seed(own)
            order = ordered(make())
            order.seed = 7  # of the first worker
            orders.append(order)
        return orders

    def test_workers_have_the_same_order(self):
        weights = torch.arange(100.0)
        for make in (shuffled, Drawing, lambda: BatchSampler(WeightedRandomSampler(weights, 100), 10, False),
                     lambda: shuffled(generator=torch.Generator().manual_seed(torch.initial_seed()))):
            one, other = self.workers(make)
            expected = epoch(one, 0)
            torch.rand(3)
            other.batch(0, 7)  # what it has leased first
            random.random()
            self.assertEqual(epoch(other, 0), expected)
            self.assertNotEqual(epoch(other, 1), expected)
            self.assertEqual(epoch(other, 1), epoch(one, 1))

    def test_so_do_those_that_miss_epochs_of_a_sampler_with_a_state(self):
        class Changing(Dictated):
            def __iter__(self):
                yield from self.order(self)
                self.then(self)

        for order, then in ((lambda own: own.batches, lambda own: random.shuffle(own.batches)),
                            (lambda own: own.random.permutation(own.batches).tolist(), id),
                            (lambda own: 10 * [[own.passes]], lambda own: vars(own).update(passes=own.passes + 1))):
            def make(order=order, then=then):
                sampler = Changing([[each] for each in range(10)], 10)
                vars(sampler).update(order=order, then=then, random=numpy.random.default_rng(0), passes=0)
                return sampler

            one, other = self.workers(make)
            expected = [epoch(one, number) for number in range(7)]
            self.assertNotEqual(expected[3], expected[6])
            self.assertEqual([other.batch(3, 2), epoch(other, 2), epoch(other, 6)],
                             [expected[3][2], expected[2], expected[6]])
            self.assertEqual([epoch(other, 1), epoch(other, 7)], [expected[1], epoch(one, 7)])

    def test_so_do_those_whose_sampler_changes_only_in_some_epochs(self):
        class Sometimes(Dictated):
            def set_epoch(self, epoch):
                self.epoch = epoch

            def __iter__(self):
                if self.epoch in shuffling:
                    random.shuffle(self.batches)
                yield from self.batches

        for shuffling in (range(1, 9), (0, 3, 6), (2,), (7,)):
            one, other = self.workers(lambda: Sometimes([[each] for each in range(10)], 10))
            expected = [epoch(one, number) for number in range(9)]
            self.assertEqual([epoch(other, 5), epoch(other, 4), epoch(other, 8)],
                             [expected[5], expected[4], expected[8]], shuffling)

    def test_a_sampler_that_depends_only_on_set_epoch_draws_one_batch_of_each_further_missed_epoch(self):
        drawn = []

        class ByEpoch(Sampler):
            def set_epoch(self, epoch):
                self.epoch = epoch

            def __iter__(self):
                return (drawn.append(self.epoch) or [each] for each in range(10))

        ordered(ByEpoch()).batch(4, 0)
        self.assertEqual(drawn, 10 * [0] + [1, 2, 3, 4])

    def test_a_sampler_that_only_fills_a_cache_draws_two_of_the_epochs_that_were_missed(self):
        class Caching(Drawing):
            def __iter__(self):
                self.count = 10
                return super().__iter__()

        Order(Caching(), 10, on_progress=(drawn := unittest.mock.Mock())).batch(50, 0)
        self.assertEqual(drawn.call_count, 2)

    def test_a_sampler_without_a_state_draws_only_one_of_the_epochs_that_were_missed(self):
        Order(Drawing(), 10, on_progress=(drawn := unittest.mock.Mock())).batch(50, 0)
        self.assertEqual(drawn.call_count, 1)

    def test_an_epoch_of_the_scripts_sampler_that_is_no_longer_kept_causes_a_warning(self):
        for sampler, again, warns in ((Drawing(), 0, True), (Drawing(), 1, False), (shuffled(), 0, False)):
            order = Order(sampler, 10, warn=(warn := unittest.mock.Mock()))
            for number in (*range(101), again):
                order.batch(number, 0)
            self.assertEqual([each.args[0] for each in warn.mock_calls], warns * ["SamplerDrawnAgain"])

    def test_the_jobs_epochs_give_its_batches_whatever_the_size_of_the_last_one(self):
        for samples, parts in itertools.product(range(64, 97), (1, 2)):
            count, counted = -(-batches_in(samples, 16) // parts), samples - (samples % 16 == 1)
            plan = Plan(samples, 16, count, parts=parts)
            found = [plan.batches_at(done // count + done % count * 16 * parts / counted) for done in range(3 * count)]
            self.assertEqual(found, list(range(3 * count)), plan)

    def test_a_script_with_several_ranks_may_set_the_epoch_of_the_loaders_sampler_as_it_does_alone(self):
        assigned = Assigned([Draw(0, 0, True, [5, 3, 1, 0])])
        assigned.ranks = Ranks(1, 2)
        loader = make_loader(assigned, range(8), 2, shuffle=True)
        loader.sampler.set_epoch(0)
        self.assertEqual([each.tolist() for each in loader], [[1, 0]])

    def test_each_sample_comes_once(self):
        order = ordered(shuffled())
        for number in range(3):
            self.assertEqual(sorted(sum(epoch(order, number), [])), list(range(100)))

    def test_the_seed_is_the_script_s(self):
        orders = []
        for seed in (1, 1, 2):
            torch.manual_seed(seed)
            orders.append(epoch(ordered(shuffled()), 0))
        self.assertEqual(orders[0], orders[1])
        self.assertNotEqual(orders[0], orders[2])
        for seed in (3, 4):
            generator = torch.Generator().manual_seed(seed)
            orders.append(epoch(ordered(shuffled(generator=generator)), 0))
        self.assertNotEqual(orders[3], orders[4])

    def test_the_script_s_own_random_numbers_stay(self):
        def numbers():
            return torch.rand(2).tolist(), random.random(), numpy.random.rand()

        order = ordered(Drawing())
        torch.manual_seed(5)
        random.seed(5)
        numpy.random.seed(5)
        expected = [numbers(), numbers()]
        torch.manual_seed(5)
        random.seed(5)
        numpy.random.seed(5)
        order.batch(0, 2)
        found = [numbers()]
        order.batch(0, 5)
        order.batch(1, 0)
        self.assertEqual([*found, numbers()], expected)

    def test_earlier_batches_can_be_had_again(self):
        order = ordered(shuffled())
        epochs = [epoch(order, number) for number in range(4)]
        for number in (2, 0, 3, 1):
            self.assertEqual(epoch(order, number), epochs[number])

    def test_a_sampler_may_have_fewer_batches_than_it_says(self):
        order = ordered(Dictated([[1, 2], [3, 4]], 3))
        self.assertEqual(epoch(order, 0, 3), [[1, 2], [3, 4], [1, 2]])
        with self.assertRaisesRegex(Unsupported, "has no batches"):
            ordered(Dictated([], 3)).batch(0, 0)

    def test_a_sampler_may_have_no_end(self):
        order = ordered(Dictated(itertools.repeat([1, 2]), 10))
        self.assertEqual([order.batch(number, 0) for number in range(3)], [[1, 2]] * 3)

    def test_an_epoch_goes_on_in_a_sampler_without_an_end(self):
        class Counting(Sampler):
            def __iter__(self):
                return itertools.count()

        draws = [Draw(epoch, first, True, [first, first + 1]) for epoch in range(2) for first in (0, 2, 4)]
        loader = share(Assigned(draws, epoch=1), DataLoader(range(10**9), 2, sampler=Counting()), 3)
        self.assertEqual(torch.cat(list(loader)).tolist(), list(range(12)))

    def test_workers_of_any_size_find_the_same_samples_at_the_same_positions(self):
        def samples(positions, batch_size, ranks=1, drop_last=False):
            """What each rank gets."""
            found = []
            for rank in range(ranks):
                torch.manual_seed(4)
                data = range(21)
                sampler = DistributedSampler(data, ranks, rank) if ranks > 1 else RandomSampler(data)
                own = DataLoader(data, batch_size, sampler=sampler, drop_last=drop_last)
                with unittest.mock.patch("torch.distributed.is_initialized", lambda: True):
                    loader = share(Assigned([Draw(0, positions[0], True, positions)]), own, len(own))
                found += [batch.tolist() for batch in loader]
            return found

        (order,) = samples(list(range(21)), 21)
        self.assertCountEqual(order, range(21))
        self.assertEqual(samples([6, 7, 12, 13, 14], 5), [order[6:8] + order[12:15]])
        self.assertEqual(samples(list(range(2, 8)), 3, ranks=2), [order[2:5], order[5:8]])
        self.assertEqual(samples([4, 5], 3, ranks=2), [order[4:6]] * 2)  # no rank may be without a batch
        self.assertEqual(samples([20, 21, 22], 4), [[order[20], order[0]]])
        self.assertEqual(samples([8, 9], 4, drop_last=True), [order[8:10] + order[:2]])

    def test_a_stream_may_say_that_its_length_is_not_implemented(self):
        class Numbers(IterableDataset):
            def __iter__(self):
                return itertools.count()

            def __len__(self):
                raise NotImplementedError

        loader = DataLoader(Numbers(), 2)
        self.assertEqual(len(share(Assigned([]), loader, 3)), 3)
        with self.assertRaisesRegex(Unsupported, "pass the number of batches in an epoch"):
            epoch_length(loader, None)

    def test_batches_are_what_the_sampler_yields(self):
        for batch in ([("a", 1), ("b", 2)], ["x", "y"], [torch.tensor(3)], [True]):
            self.assertIs(type(ordered(Dictated([batch], 1)).batch(0, 0)[0]), type(batch[0]))
            self.assertEqual(ordered(Dictated([batch], 1)).batch(0, 0), batch)

    def test_replacement_is_the_sampler_s(self):
        order = ordered(BatchSampler(RandomSampler(range(5), replacement=True, num_samples=100), 10, False))
        self.assertEqual(len(sum(epoch(order, 0), [])), 100)


if __name__ == "__main__":
    unittest.main()
