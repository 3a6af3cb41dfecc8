"""Tests a worker that joins with a script whose random choices differ from those of its donor."""

import copy
import dataclasses
import pickle
import types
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
        with mock.patch("grapevine._job.settings.Settings.state_dict", return_value={"kind": 1, "values": {}}):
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

    def train_by_steps(self, seed, make, state=None):
        """Returns the state and the texts of the warnings."""
        torch.manual_seed(seed)
        held_out = make()  # noqa: F841
        model = torch.nn.Linear(2, 2)
        optimizer, average = torch.optim.SGD(model.parameters()), torch.optim.swa_utils.AveragedModel(model)
        with self.job(batches(0), end(4)[:1]) as sidecar, warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            sidecar.donated = state
            grapevine.join(model, optimizer, average)
            for _ in grapevine.steps(4):
                state = donate()
        self.assertEqual(sidecar.warnings, len(caught) * ["VariablesDiffer"])
        return state, [str(each.message) for each in caught]

    def test_a_loop_over_steps_names_the_variables_that_an_unseeded_script_has_drawn(self):
        for number, make in enumerate((lambda: torch.randn(4, 1), lambda: torch.randperm(1000).numpy(),
                                       lambda: types.SimpleNamespace(parts={"edges": [torch.randperm(9)]}))):
            with self.subTest(number):
                state, _ = self.train_by_steps(1, make)
                self.assertEqual(self.train_by_steps(1, make, state)[1], [])
                (text,) = self.train_by_steps(2, make, state)[1]
                self.assertIn("different values in held_out,", text)

    def test_a_loop_over_steps_is_silent_if_only_its_models_are_random_or_it_is_seeded(self):
        cyclic = []
        cyclic += [cyclic, torch.arange(5), torch.eye(2).to_sparse(), torch.empty(0), torch.ones(2, device="meta")]
        for number, (seed, make) in enumerate(((2, lambda: cyclic), (2, lambda: torch.nn.Linear(3, 3)),
                                               (1, lambda: numpy.random.default_rng().random(9)))):
            with self.subTest(number):
                self.assertEqual(self.train_by_steps(seed, make, self.train_by_steps(1, make)[0])[1], [])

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
