"""Tests which tensors members average, and how these go through the box."""

import unittest
import unittest.mock
import warnings

import torch

from grapevine import Unsupported, _box, _graphs, _stage
from single import Single


def names(*models, **options):
    return [place.name for place in _box.places(list(models), **options)]


def box_of(model, **options):
    return _box.Box([model], 0, options.get("with_frozen", False), Single())


def weights(box):
    return box._flat.tolist()


def flat(tensors):
    return [value for tensor in tensors for value in tensor.flatten().tolist()]


class PlacesTest(unittest.TestCase):
    def test_trained_parameters_come_before_the_statistics(self):
        model = torch.nn.Sequential(torch.nn.BatchNorm1d(2), torch.nn.Linear(2, 1))
        self.assertEqual(names(model), ["0.weight", "0.bias", "1.weight", "1.bias", "0.running_mean", "0.running_var"])

    def test_tied_parameters_are_exchanged_once(self):
        model = torch.nn.Sequential(torch.nn.Linear(3, 3, bias=False), torch.nn.Linear(3, 3, bias=False))
        model[1].weight = model[0].weight
        self.assertEqual(names(model), ["0.weight"])

    def test_frozen_parameters_are_left_alone(self):
        model = torch.nn.Sequential(torch.nn.Linear(2, 2), torch.nn.Linear(2, 1))
        model[0].requires_grad_(False)
        self.assertEqual(names(model), ["1.weight", "1.bias"])
        box = box_of(model)
        model[0].requires_grad_(True)
        with self.assertRaisesRegex(Unsupported, "0.weight was frozen.*exchange_frozen=True"):
            box.put()
        self.assertEqual(len(box_of(model, with_frozen=True).places), 4)

    def test_a_compiled_model_has_the_names_of_the_plain_one(self):
        model = torch.nn.Sequential(torch.nn.Linear(2, 1))
        self.assertEqual(names(torch.compile(model)), names(model))

    def test_a_wrapped_model_has_the_names_of_its_own_state(self):
        """Which load_state_dict takes. Other names would also refuse the checkpoints that there are."""
        model = torch.nn.DataParallel(torch.nn.Sequential(torch.nn.Linear(2, 1)))
        self.assertEqual(names(model), list(model.state_dict()))

    def test_several_models_are_told_apart(self):
        self.assertEqual(names(torch.nn.Linear(1, 1), torch.nn.Linear(1, 1, bias=False)),
                         ["0.weight", "0.bias", "1.weight"])


class BoxTest(unittest.TestCase):
    def check_exchange(self, model):
        """The script's work and the peers' both count."""
        torch.nn.init.constant_(model.weight, 2)
        box = box_of(model)
        box.put()
        box.wait()
        self.assertEqual(weights(box), [2, 2])
        box._flat.copy_(torch.tensor([0.5, -1]))  # the worker's answer: what peers have changed
        torch.nn.init.constant_(model.weight, 3)
        box.load()
        box.add()
        box.put()
        box.wait()
        self.assertTrue(box.ready())
        self.assertEqual(model.weight.tolist(), [[3.5, 2]])
        self.assertEqual(weights(box), [3.5, 2])
        box._flat.copy_(torch.tensor([7, 8]))
        box.take()
        self.assertEqual(model.weight.tolist(), [[7, 8]])

    def test_weights_go_back_and_forth(self):
        self.check_exchange(torch.nn.Linear(2, 1, bias=False))

    def test_changes_to_the_parameters_are_added_to_the_anchors_too(self):
        model = torch.nn.BatchNorm1d(1)
        box, anchors = box_of(model), [torch.ones(1), torch.ones(1)]
        box._flat.copy_(torch.tensor([1, 2, 3, 4]))
        box.load()
        box.add(anchors)
        self.assertEqual(torch.cat(anchors).tolist(), [2, 3])
        self.assertEqual(model.running_var.tolist(), [5])
        self.assertGreater(box.stopped_seconds(), 0)
        self.assertEqual(box.stopped_seconds(), 0)

    def test_without_the_fast_functions_too(self):
        with unittest.mock.patch.object(torch, "_foreach_copy_", None), \
                unittest.mock.patch.object(torch, "_foreach_add_", None):
            self.check_exchange(torch.nn.Linear(2, 1, bias=False))

    def test_by_way_of_a_device(self):
        with unittest.mock.patch.object(_box, "needs_stage", lambda device: True):
            self.check_exchange(torch.nn.Linear(2, 1, bias=False))

    def check_pieces(self, device):
        """Tensors of several types and layouts, of which some are larger than the staging buffer."""
        for elements in (1, 5, 16, 1000):
            with self.subTest(elements=elements), unittest.mock.patch.object(_stage, "PIECE_ELEMENTS", elements):
                model = torch.nn.ParameterList([
                    torch.ones(()), torch.ones(3, 7).bfloat16(), torch.ones(1, 2, 9), torch.ones(4).double(),
                    torch.ones(2, 3, 2, 2).to(memory_format=torch.channels_last)]).to(device)
                box, anchors = box_of(model), [torch.zeros_like(each) for each in list(model)[:3]]
                values = torch.arange(len(box._flat), dtype=torch.float32)
                box._flat.copy_(values)
                box.take()
                box.load()
                box.add(anchors)
                box.put()
                box.wait()
                self.assertEqual(weights(box), (2 * values).tolist())
                self.assertEqual(flat(model), (2 * values).tolist())
                self.assertEqual(flat(anchors), values[:40].tolist())

    def test_in_pieces_by_way_of_a_device(self):
        with unittest.mock.patch.object(_box, "needs_stage", lambda device: True):
            self.check_pieces("cpu")

    @unittest.skipUnless(torch.cuda.is_available(), "no GPU")
    def test_on_a_gpu(self):
        self.check_exchange(torch.nn.Linear(2, 1, bias=False).cuda())
        self.check_pieces("cuda")

    def test_another_type_after_the_start_is_fine_and_another_shape_is_not(self):
        model = torch.nn.Linear(2, 1, bias=False)
        box = box_of(model)
        model.double()
        box.put()
        self.assertEqual(weights(box), model.weight.flatten().float().tolist())
        model.weight = torch.nn.Parameter(torch.ones(1, 3))
        with self.assertRaisesRegex(Unsupported, r"weight has become \[1, 3\]; it was \[1, 2\]"):
            box.put()

    def test_weights_of_16_bits_cause_no_warning(self):
        with warnings.catch_warnings():
            warnings.simplefilter("error")
            box_of(torch.nn.Linear(2, 1).bfloat16())

    def test_a_model_that_members_cannot_average_is_refused(self):
        complex_model = torch.nn.Linear(2, 1, dtype=torch.complex64)
        offloaded = torch.nn.Sequential(torch.nn.Linear(2, 1), torch.nn.Linear(1, 1, device="meta"))
        for words, model in {"no parameter": torch.nn.Linear(2, 1).requires_grad_(False),
                             "weight is of type torch.complex64": complex_model,
                             "1.weight is on the meta device": offloaded}.items():
            with self.subTest(words), self.assertRaisesRegex(Unsupported, words):
                box_of(model)


class UnreportedStepsTest(unittest.TestCase):
    def train(self, change, uses=lambda batch: 0, step_every=1000):
        """Returns the warnings. Without a CUDA graph there is no error."""
        tensors = [torch.nn.Parameter(torch.ones(100, dtype=torch.bfloat16)) for _ in range(3)]
        watch = _graphs.UnreportedSteps([torch.optim.SGD(tensors, lr=1)])
        with warnings.catch_warnings(record=True) as warned:
            warnings.simplefilter("always")
            for batch in range(1, 500):
                watch.note_batch(uses(batch))
                for tensor in tensors[:change(batch)]:
                    tensor.data[batch % 100] += 0.25
                if batch % step_every == 0:
                    watch.note_step()
        return [str(each.message) for each in warned]

    def test_updates_without_a_step_are_named_once(self):
        (warning,) = self.train(lambda batch: 3)
        self.assertIn("grapevine.stepped()", warning)

    def test_other_changes_are_not(self):
        self.assertEqual(self.train(lambda batch: 0), [])  # accumulated gradients, or skipped steps
        self.assertEqual(self.train(lambda batch: 1), [])  # an embedding with max_norm
        self.assertEqual(self.train(lambda batch: 3 * (batch == 60)), [])  # weights are loaded
        self.assertEqual(self.train(lambda batch: 3, uses=lambda batch: batch), [])  # other workers' changes
        self.assertEqual(self.train(lambda batch: 3 * (batch % 30 == 0), step_every=30), [])


if __name__ == "__main__":
    unittest.main()
