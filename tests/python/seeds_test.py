# labels: also_oldest
"""Tests the seeds that a script sets in its loop, against a fake sidecar."""

import random
import unittest

import numpy
import torch

import grapevine
from fake_sidecar import SidecarTest, batches, end


def set_seeds(seed):
    torch.manual_seed(seed)
    random.seed(seed)
    numpy.random.seed(seed=seed)


def draw():
    return torch.rand(()).item(), random.random(), numpy.random.random()


class Seeding(torch.utils.data.Sampler):
    def __len__(self):
        return 2

    def __iter__(self):
        torch.manual_seed(5)
        return iter(torch.randperm(1000)[:2].tolist())


class Test(SidecarTest):
    def train(self, member, between=lambda: None, in_step=lambda: None):
        """The numbers that it has drawn between its epochs and in its steps, and its batches."""
        model, outside, inside, samples = torch.nn.Linear(1, 1), [], [], []
        optimizer = torch.optim.SGD(model.parameters())
        with self.job(batches(0, 1, 2, 3, chief=False), end(4, chief=False)[:1], member=member):
            loader = grapevine.share(torch.utils.data.DataLoader(range(1000), sampler=Seeding()))
            grapevine.join(model, optimizer)
            for _ in grapevine.epochs(2):
                between()
                outside.append(draw())
                for batch in loader:
                    in_step()
                    inside.append(draw())
                    samples.append(int(batch))
                    optimizer.step()
        return outside, inside, samples

    def assert_all_differ(self, *draws):
        numbers = [number for some in draws for each in some for number in each]
        self.assertEqual(len(set(numbers)), len(numbers))

    def test_a_seed_between_epochs_holds_until_the_first_batch(self):
        found = [self.train(member, between=lambda: set_seeds(7)) for member in (1, 2, 3)]
        self.assertEqual([each[::2] for each in found], 3 * [found[0][::2]])
        self.assert_all_differ(*(inside[:2] for _, inside, _ in found))

    def test_a_seed_in_a_step_differs_between_workers_and_gives_the_same_numbers_each_time(self):
        found = [self.train(member, in_step=lambda: set_seeds(7))[1] for member in (1, 2, 3)]
        self.assertEqual([len(set(each)) for each in found], [1, 1, 1])
        self.assert_all_differ(*(each[:1] for each in found))
        set_seeds(7)
        self.assertEqual(found[0][0], draw())

    def test_a_function_that_sets_a_seed_can_be_passed_to_a_loaders_process(self):
        def validate():
            for function in before, numpy.random.seed:
                found.extend(torch.utils.data.DataLoader([5], num_workers=1, worker_init_fn=function,
                                                         multiprocessing_context="forkserver"))

        before, found = numpy.random.seed, []
        self.train(2, between=validate)
        self.assertEqual(found, 4 * [5])

    def test_a_validation_that_restores_the_generator_does_not_make_epochs_repeat_their_numbers(self):
        def validate():
            with torch.random.fork_rng():
                torch.manual_seed(7)

        self.assert_all_differ(self.train(2, between=validate)[1])


if __name__ == "__main__":
    unittest.main()
