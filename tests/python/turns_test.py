"""Tests what the other workers do while the chief validates, against a fake sidecar."""

import json
import unittest
import warnings
from unittest import mock

import torch

import grapevine
from fake_sidecar import CHIEF_STATE, SidecarTest, batches, donate, end
from grapevine._weights.loads import Loads
from grapevine._weights.tensors import slots


def in_turn(turn, *done):
    state = {**CHIEF_STATE, "turn": turn, "takes_turns": True}
    return [{**each, "chief_evaluates": True} for each in batches(*done, chief=False, state=state)]


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters(), lr=1)

    def train(self, end_epoch=lambda: None, begin_epoch=lambda epoch: None, on_batch=lambda epoch: None):
        """Five epochs of ten batches. Returns the learning rate of each step."""
        loader, rates = grapevine.loader(range(10)), []
        grapevine.join(self.model, self.optimizer)
        for epoch in grapevine.epochs(5):
            begin_epoch(epoch)
            for _ in loader:
                on_batch(epoch)
                rates.append(self.optimizer.param_groups[0]["lr"])
                self.optimizer.step()
            end_epoch()
        return rates

    def waits(self, messages, sleeps=3, evaluates_at=None, **settings):
        """How often the worker sleeps, if the chief ends its turn after so many times; and its warnings."""
        def sleep(_):
            sidecar._job["chief_evaluates"] |= clock.sleep.call_count == evaluates_at
            if clock.sleep.call_count == sleeps:
                sidecar._job["chief_state"] = json.dumps({**CHIEF_STATE, "turn": 2, "takes_turns": True})

        with (self.job(messages, end(50, chief=False)[:1], member=2, **settings) as sidecar, warnings.catch_warnings(),
              mock.patch("grapevine._data.batches.time") as clock):
            warnings.simplefilter("ignore")
            clock.sleep.side_effect, sidecar.starts_on_request = sleep, True
            self.assertEqual(len(self.train(grapevine.turn)), len(messages))
        return clock.sleep.call_count, sidecar.warnings

    def test_a_worker_waits_once_the_epoch_after_that_of_the_turn_is_over(self):
        self.assertEqual(self.waits(in_turn(1, 5, 19, 28)), (0, []))
        self.assertEqual(self.waits(in_turn(1, 5, 30)), (3, []))
        self.assertEqual(self.waits(in_turn(1, 5, 30), sleeps=20), (20, ["WaitsForTurns"]))

    def test_an_epoch_that_was_interrupted_has_its_turn_in_the_resumed_job(self):
        with self.job(batches(0, 10), end(14)[:1]):
            self.train(grapevine.turn)
            saved, turns = donate(), []
        with self.job(batches(14, 20), end(30)[:2]) as sidecar:
            sidecar.donated = saved
            self.train(lambda: turns.append((grapevine.status().data_epoch, grapevine.turn())))
        self.assertEqual(turns, [(1, True), (2, True)])

    def final_weight(self, loaded, *messages):
        """Of a script that loads these values after its first step, while the average is 1; and its warnings."""
        torch.nn.init.ones_(self.model.weight)
        with self.job(*messages) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            grapevine.join(self.model, self.optimizer)
            for step in grapevine.steps(50):
                self.optimizer.step()
                if step:
                    break
            torch.nn.init.constant_(self.model.weight, 2)
            for each in loaded:
                self.model.load_state_dict({"weight": torch.full((1, 1), each)}, strict=False)
            grapevine.finish()
        return self.model.weight.item(), sidecar.warnings

    def test_weights_that_the_script_has_loaded_last_are_the_final_ones_unless_it_has_loaded_its_own_again(self):
        self.assertEqual(self.final_weight([3], batches(9), end(50)), (3, []))
        self.assertEqual(self.final_weight([3, 2], batches(9), end(50)), (1, []))

    def test_a_load_that_changes_one_of_many_weights_is_found(self):
        model = torch.nn.Embedding(10_000, 1)
        loads = Loads(list(slots([model])), {})
        loads.before_load(model)
        self.assertFalse(loads.are_in_model())
        model.weight.data[1] += 1
        self.assertTrue(loads.are_in_model())

    def test_weights_that_it_loads_within_its_loop_do_not_replace_the_average(self):
        torch.nn.init.ones_(self.model.weight)
        with self.job(batches(49), end(50)):
            self.train(lambda: self.model.load_state_dict({"weight": torch.zeros(1, 1)}, strict=False))
            grapevine.finish()
        self.assertEqual(self.model.weight.item(), 1)

    def test_loading_them_causes_a_warning_in_another_worker_than_the_chief(self):
        self.assertEqual(self.final_weight([3], batches(9, chief=False), end(50))[1], ["WeightsRestored"])

    def test_so_does_loading_the_initial_weights_as_in_a_new_chief_that_has_found_no_better_ones(self):
        self.assertEqual(self.final_weight([1], batches(9), end(50)), (1, ["WeightsRestored"]))

    def test_also_if_it_loads_them_after_finish(self):
        for loaded, expected in ((1, ["WeightsRestored"]), (2, [])):
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")
                _, found = self.final_weight([3], batches(9), end(50))
                torch.nn.init.constant_(self.model.weight, loaded)
                at_exit, *arguments = self.at_exit.call_args.args
                at_exit(*arguments)
            self.assertEqual(found, expected)

    def test_a_warning_does_not_end_a_script_that_makes_warnings_errors(self):
        with self.job(batches(0), end(50)[:1]) as sidecar, warnings.catch_warnings(), mock.patch("sys.stderr") as log:
            warnings.simplefilter("error")
            self.train(lambda: [self.optimizer.step() for _ in range(5)])
        self.assertEqual(sidecar.warnings, ["StepsNotCounted"])
        self.assertIn("outside of the first pass", str(log.write.call_args_list))

    def test_it_waits_five_seconds_once_for_a_chief_that_is_slow_elsewhere(self):
        messages = [{**each, "chief_evaluates": False} for each in in_turn(0, 5, 40, 41, 42)]
        sleeps, warned = self.waits(messages, sleeps=None)
        self.assertEqual((round(sleeps * 0.05), warned), (5, []))

    def test_a_short_turn_of_a_late_chief_causes_no_warning(self):
        messages = [{**each, "chief_evaluates": False} for each in in_turn(1, 5, 30)]
        self.assertEqual(self.waits(messages, sleeps=23, evaluates_at=20), (23, []))

    def test_it_does_not_wait_if_the_job_says_so(self):
        self.assertEqual(self.waits(in_turn(1, 5, 30), wait_for_turns=False), (0, []))

    def test_a_compiled_model_is_not_compiled_again_for_each_validation(self):
        def backend(graph, _):
            graphs.append(graph)
            return graph.forward

        graphs = []
        self.addCleanup(torch._dynamo.utils.counters.clear)
        compiled = torch.compile(self.model, backend=backend, fullgraph=True)
        compiled(torch.ones(1))
        with self.job(batches(0, 10, 20, 30), end(40)[:1]):
            self.train(lambda: compiled(torch.ones(1)))
        self.assertEqual(len(graphs), 1)

    def test_a_forward_pass_outside_a_step_is_progress(self):
        def validate():
            before = sidecar._activity[1]
            self.model(torch.ones(1))
            counted.append((sidecar._activity[1] - before) // 256)

        counted = []
        with self.job(batches(0), end(10)[:1]) as sidecar:
            self.train(validate)
        self.assertEqual((counted, len(torch.nn.modules.module._global_forward_pre_hooks)), ([1], 0))


if __name__ == "__main__":
    unittest.main()
