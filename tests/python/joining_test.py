"""Tests a worker that joins with a script whose random choices differ from those of its donor."""

import copy
import dataclasses
import pickle
import unittest
import uuid
import warnings
import weakref
from unittest import mock

import numpy
import torch
from torch.utils.data import ConcatDataset, DataLoader, Subset, SubsetRandomSampler, TensorDataset

import grapevine
from fake_sidecar import SidecarTest, batches, donate, end


class Own:
    """A dataset as users write them after scikit-learn's train_test_split."""

    def __init__(self, samples):
        self.samples, self.scratch = samples, torch.randn(3)

    def __len__(self):
        return len(self.samples)

    def __getitem__(self, index):
        return self.samples[index]


class Test(SidecarTest):
    def train(self, loader, state=None, order=(0, 1)):
        """One step, in which each parameter has its own gradient. Returns the state, the momenta and the warnings."""
        model = torch.nn.ParameterList([torch.zeros(2), torch.zeros(2)])
        optimizer = torch.optim.SGD([model[each] for each in order], lr=1, momentum=0.5)
        model[0].grad, model[1].grad = torch.ones(2), 8 * torch.ones(2)
        with self.job(batches(0), end(4)[:1]) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            sidecar.donated = state
            shared = grapevine.share(loader)
            grapevine.join(model, optimizer)
            for _ in grapevine.epochs(1):
                for _ in shared:
                    optimizer.step()
                    self.status, state = grapevine.status(), donate()
        return state, [optimizer.state[each]["momentum_buffer"][0].item() for each in model], sidecar.warnings

    def test_each_parameter_gets_its_own_state_in_whatever_order_the_optimizer_has_them(self):
        state, _, _ = self.train(DataLoader(range(4)))
        for order in ((0, 1), (1, 0)):
            self.assertEqual(self.train(DataLoader(range(4)), state, order)[1], [1.5, 12])

    def test_another_subset_of_the_dataset_causes_a_warning(self):
        for number, make in enumerate((
                lambda chosen: DataLoader(Subset(range(8), chosen)),
                lambda chosen: DataLoader(ConcatDataset([Subset(range(8), numpy.array(chosen))])),
                lambda chosen: DataLoader(range(8), sampler=SubsetRandomSampler(torch.tensor(chosen))),
                lambda chosen: DataLoader(TensorDataset(torch.tensor(chosen))),
                lambda chosen: DataLoader([(torch.ones(2), each) for each in chosen]),
                lambda chosen: DataLoader(Own(numpy.eye(8, dtype=int)[chosen])),
                lambda chosen: DataLoader(Own([20 * [1] + 5 * [each] for each in chosen])),
                lambda chosen: DataLoader(Own([f"/{uuid.uuid4()}/{each}.png" for each in chosen])),
                lambda chosen: DataLoader(Own([{"label": numpy.int64(each)} for each in chosen])))):
            with self.subTest(number):
                state, _, _ = self.train(make([0, 2, 4, 6]))
                self.assertEqual(self.train(make([0, 2, 4, 6]), state)[2], [])
                self.assertEqual(self.train(make([0, 2, 5, 6]), state)[2], ["DatasetsDiffer"])

    def test_a_checkpoint_of_release_0_4_has_settings_of_another_kind_and_without_data(self):
        with mock.patch("grapevine._job.settings.DataCheck.state_dict", return_value={"kind": 1, "values": {}}):
            state, _, _ = self.train(DataLoader(range(4)))
        self.assertEqual(self.train(DataLoader(range(4)), state)[1:], ([1.5, 12], []))

    def test_other_floats_cause_it_only_if_the_script_is_not_seeded(self):
        def train(seed, values, state=None):
            torch.manual_seed(seed)
            return self.train(DataLoader(TensorDataset(torch.tensor(values))), state)

        state, _, _ = train(1, [0.0, 2, 4, 6])
        self.assertEqual(train(2, [1e-6, 2, 4, 6], state)[2], [])
        self.assertEqual(train(1, [0.0, 2, 5, 6], state)[2], [])
        self.assertEqual(train(2, [0.0, 2, 5, 6], state)[2], ["DatasetsDiffer"])

    def test_a_function_keeps_its_variables_as_it_does_alone(self):
        def deletes():
            large = torch.ones(9)
            kept = weakref.ref(large)
            for _ in grapevine.steps(4):
                del large
                self.assertIsNone(kept())

        def records(rate=0.1):
            config = locals()
            for _ in grapevine.steps(4):
                self.assertEqual(config.keys(), {"rate", "self"})

        for main in (deletes, records):
            with self.subTest(main.__name__), self.job(batches(0), end(4)[:1]):
                grapevine.join(model := torch.nn.Linear(1, 1), torch.optim.SGD(model.parameters()))
                main()

    def test_indices_of_an_unknown_kind_are_ignored(self):
        odd = type("Table", (), {"__module__": "datasets.table", "__len__": lambda _: 4, "__getitem__": lambda *_: 0})
        self.assertEqual(self.train(DataLoader(Subset(range(8), odd())))[2], [])

    def test_the_status_is_a_plain_value(self):
        self.train(DataLoader(range(4)))
        plain = grapevine.Status(**vars(self.status))
        for each in (pickle.loads(pickle.dumps(self.status)), copy.deepcopy(self.status),
                     dataclasses.replace(self.status)):
            self.assertEqual((type(each), each), (grapevine.Status, plain))
        self.assertEqual((self.status, repr(self.status), hash(self.status)), (plain, repr(plain), hash(plain)))


if __name__ == "__main__":
    unittest.main()
