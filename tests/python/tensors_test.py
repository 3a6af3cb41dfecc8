"""Tests which tensors a job averages when the script changes them, and what it warns of."""

import itertools
import unittest
import warnings

import torch
from torch.nn.utils import parametrizations, parametrize, prune, spectral_norm

import grapevine
from exchanging_sidecar import ExchangeTest, flat, network, step, worker
from fake_sidecar import batches, end
from grapevine._weights.state import read_state


class Test(ExchangeTest):
    def setUp(self):
        super().setUp()
        self.model = network()
        self.model.register_buffer("queue", torch.ones(4))

    def trained(self, after_step=lambda: None, members=2, settings=None, **options):
        """Other workers add 1 to each averaged number in each of 3 exchanges. Returns the sidecar."""
        optimizer = torch.optim.SGD([each for each in self.model.parameters() if each.requires_grad], lr=0)
        with self.exchanging(4, change=1.0, members=members) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            sidecar._answers[0]["settings"] = settings or {}
            grapevine.join(self.model, optimizer, **options)
            for _ in grapevine.steps(4):
                step(self.model, optimizer)
                after_step()
            worker().replica.check()
        return sidecar

    def test_a_state_has_the_tensors_of_8_bits_that_safetensors_knows_and_another_type_is_refused(self):
        kinds = [f"float8_{name}" for name in ("e4m3fn", "e5m2", "e4m3fnuz", "e5m2fnuz", "e8m0fnu")]
        for name in kinds:
            self.model.register_buffer(name, torch.ones(2, dtype=getattr(torch, name)))
        optimizer = torch.optim.SGD(self.model.parameters())
        with self.job(batches(0), end(1)[:1]):
            grapevine.join(self.model, optimizer)
            for _ in grapevine.steps(1):
                tensors = read_state(worker().transfer.save(with_weights=True).map)[1]
        self.assertEqual({name: tensors[name].float().tolist() for name in kinds}, dict.fromkeys(kinds, [1, 1]))
        self.model.register_buffer("codes", torch.empty(2, dtype=torch.float4_e2m1fn_x2))
        with self.job(), self.assertRaisesRegex(grapevine.Unsupported, "cannot hold codes, .* torch.float4_e2m1fn_x2"):
            grapevine.join(self.model, optimizer)
            next(grapevine.steps(1))

    def test_a_buffer_is_averaged_only_if_the_job_says_so(self):
        self.trained()
        self.assertEqual(self.model.queue.tolist(), 4 * [1])
        self.trained(settings={"averaged_buffers": ["q*"]})
        self.assertEqual(self.model.queue.tolist(), 4 * [4])

    def test_the_script_the_job_and_the_list_of_ddp_keep_a_buffer_local(self):
        def check(**options):
            self.assertEqual(self.trained(lambda: self.model.queue.add_(0.5), **options).warnings, [])
            self.assertEqual(self.model.queue.tolist(), 4 * [3])
            self.model.queue.fill_(1)

        check(local_buffers=["queue"])
        check(settings={"local_buffers": ["que*"]})
        self.model._ddp_params_and_buffers_to_ignore = ["queue"]
        check()

    def test_a_name_that_is_no_buffer_is_an_error(self):
        with self.assertRaisesRegex(ValueError, "'qeue' matches no buffer of the model, which has queue"):
            self.trained(local_buffers=["qeue"])
        self.assertRaisesRegex(TypeError, "must be a list of names", self.trained, local_buffers="queue")

    def test_statistics_are_averaged(self):
        self.model = torch.nn.Sequential(torch.nn.BatchNorm1d(2), spectral_norm(torch.nn.Linear(2, 2)),
                                         parametrizations.spectral_norm(torch.nn.Linear(2, 2)))
        self.assertRegex(self.trained().told["summary"], "weights, and the buffers 0.running_mean, .* and 3 more")

    def test_a_frozen_parameter_that_the_script_changes_causes_a_warning_unless_it_is_averaged(self):
        frozen = self.model[0].weight.requires_grad_(False)
        self.assertEqual(self.trained(local_buffers=["*"]).warnings, [])
        self.assertEqual(self.trained(lambda: frozen.mul_(2), local_buffers=["*"]).warnings, ["FrozenWeightsChanged"])
        sidecar = self.trained(lambda: frozen.mul_(2), settings={"exchange_frozen": True}, local_buffers=["*"])
        self.assertEqual((sidecar.warnings, len(sidecar.model["tensors"])), ([], 2))

    def test_a_buffer_that_changes_its_shape_or_is_removed_is_no_longer_averaged(self):
        self.trained(lambda: setattr(self.model, "queue", torch.ones(7)))
        self.assertEqual(self.model.queue.tolist(), 7 * [1])
        self.trained(lambda: self.model._buffers.pop("queue", None))

    def test_a_parameter_that_gets_another_name_is_still_averaged(self):
        for rename in (lambda: prune.identity(self.model[0], "weight"),
                       lambda: parametrize.register_parametrization(self.model[1], "weight", torch.nn.Identity())):
            parameters = list(self.model.parameters())
            before = flat(parameters)
            self.trained(rename, local_buffers=["*"])
            torch.testing.assert_close(flat(parameters), before + 3)

    def test_complex_parameters_are_averaged_and_sparse_buffers_are_left_alone(self):
        self.model = torch.nn.ParameterList([torch.zeros(2, dtype=each) for each in (torch.cfloat, torch.cdouble)])
        self.model.register_buffer("edges", torch.eye(3).to_sparse())
        self.trained()
        self.assertEqual([each.tolist() for each in self.model], 2 * [2 * [3 + 3j]])

    def test_the_sidecar_gets_the_weights_as_the_script_leaves_them(self):
        sidecar = self.trained(lambda: self.model[0].weight.data.fill_(7), local_buffers=["*"])
        self.assertEqual(sidecar.sent[:20].tolist(), 20 * [7])

    def test_lbfgs_causes_a_warning_before_its_first_step(self):
        with self.exchanging(1, members=2) as sidecar, self.assertWarns(UserWarning):
            grapevine.join(self.model, torch.optim.LBFGS(self.model.parameters()))
            next(grapevine.steps(1))
        self.assertEqual(sidecar.warnings, ["OptimizerNeedsOneWorker"])

    def test_a_script_without_an_optimizer_is_refused(self):
        with self.exchanging(1), self.assertRaisesRegex(grapevine.Unsupported, "a job needs an optimizer"):
            grapevine.join(self.model, [])

    def changes_in_own_copy(self, steps, make_step):
        """`make_step` gets the optimiser, and a function that sets the weights from the script's copy."""
        def step_and_keep(model, optimizer):
            make_step(optimizer, lambda: setattr(model[0].weight, "data", kept.clone()))
            kept.copy_(model[0].weight.data)

        kept = self.model[0].weight.data.zero_().clone()
        self.train(self.model, torch.optim.SGD(self.model.parameters(), lr=0), steps, step_and_keep, change=1.0,
                   members=2)
        return kept.unique().tolist()

    def test_a_script_that_sets_the_weights_from_a_copy_of_its_own_gets_the_changes_within_its_steps(self):
        for name, make_step in {"before": lambda optimizer, restore: (restore(), optimizer.step()),
                                "in a closure": lambda optimizer, restore: optimizer.step(restore),
                                "in a named one": lambda optimizer, restore: optimizer.step(closure=restore)}.items():
            with self.subTest(name):
                self.assertEqual(self.changes_in_own_copy(12, make_step), [11])

    def test_so_does_one_that_begins_with_that_late(self):
        steps = itertools.count()
        found = self.changes_in_own_copy(200, lambda optimizer, restore: (next(steps) > 40 and restore(),
                                                                          optimizer.step()))
        self.assertEqual(found, [199])

    def test_a_forward_pass_has_the_weights_as_a_clamp_has_left_them_even_when_they_first_reach_its_limit(self):
        self.assertEqual(self.seen_by_steps(lambda weight: weight.data.clamp_(max=9.5)), [0, *range(10), *13 * [9.5]])

    def test_code_after_a_step_reads_the_weights_of_the_next_forward_pass(self):
        after_steps = []
        seen = self.seen_by_steps(lambda weight: after_steps.append(weight.max().item()))
        self.assertEqual((seen[1:], after_steps), (list(range(23)), list(range(24))))

    def test_the_weights_leave_after_a_mask_even_a_late_one_but_not_if_the_script_also_sets_them_before_a_step(self):
        for first, sets, masked in ((0, False, True), (60, False, True), (0, True, False)):
            with self.exchanging(70, change=1.0, members=2) as sidecar, warnings.catch_warnings():
                warnings.simplefilter("ignore")
                grapevine.join(self.model, optimizer := torch.optim.SGD(self.model.parameters(), lr=0))
                for number in grapevine.steps(70):
                    self.model[0].weight.data += sets
                    optimizer.step()
                    self.model[0].weight.data *= number < first
            self.assertEqual(bool(sidecar.sent[0] == 0), masked, (first, sets))

    def seen_by_steps(self, after_step):
        """The largest weight before each step, while each exchange adds 1."""
        weight, seen = torch.nn.init.zeros_(self.model[0].weight), []
        with self.exchanging(24, change=1.0, members=2):
            grapevine.join(self.model, optimizer := torch.optim.SGD(self.model.parameters(), lr=0), local_buffers=["*"])
            for _ in grapevine.steps(24):
                seen.append(weight.max().item())
                optimizer.step()
                after_step(weight)
        return seen

    def test_many_steps_with_one_batch_are_exchanged_one_by_one(self):
        optimizer, before = torch.optim.SGD(self.model.parameters(), lr=0), flat(self.model.parameters())
        found = self.train(self.model, optimizer, 1, lambda *both: [step(*both) for _ in range(5)], change=1.0)
        torch.testing.assert_close(found, before + 4)

    def test_the_final_model_has_the_averaged_statistics_and_is_not_called_again(self):
        model, calls = torch.nn.BatchNorm1d(1), []
        optimizer = torch.optim.SGD(model.parameters(), lr=0)
        model.register_forward_hook(lambda *_: calls.append(None))
        with self.job(batches(0, 1), end(4)):
            loader = grapevine.loader(torch.tensor([[4.0], [6.0]]).repeat(8, 1), 4)
            grapevine.join(model, optimizer)
            for _ in grapevine.epochs(1):
                for batch in loader:
                    model(batch).sum().backward()
                    optimizer.step()
            grapevine.finish()
        self.assertEqual((len(calls), model.num_batches_tracked), (2, 2))


if __name__ == "__main__":
    unittest.main()
