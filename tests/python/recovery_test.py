"""Tests that a worker sends no state that is not finite, and trains on after a discarded update."""

import copy
import math
import mmap
import unittest
import warnings
from unittest import mock

import torch

import exchanging_sidecar
import grapevine
from exchanging_sidecar import ExchangeTest, ExchangingSidecar, flat, network, step, worker
from grapevine._types import Error
from grapevine._weights.state import read_state
from master_weights_test import Custom, Master

try:
    import schedulefree
except ImportError:
    schedulefree = None


class DiscardingSidecar(ExchangingSidecar):
    """Discards updates that are not finite or larger than 100, and keeps the answers to its requests for the state."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.states, self.discarded, self.good = [], 0, None

    def send(self, message, files=()):
        if message["kind"] == "state":
            self.states.append((message, read_state(mmap.mmap(files[0], 0)) if files else None))
        discards = message["kind"] == "weights" and not (self.weights.abs() < 100).all()
        if discards:
            self.replacement, self.discarded = self.good, self.discarded + 1
        super().send(message, files)
        if discards:
            self._answers[-1]["discarded"], self.sent = True, self.good
        elif message["kind"] in ("model", "weights"):
            self.good = self.sent

    def ask_for_state(self):
        self._answers.append({"kind": "state", "whole": True})
        worker().connection.group.poll()
        return self.states[-1]


class Eager(Custom):
    """Its constructor creates its state."""

    def __init__(self, parameters):
        super().__init__(parameters, lr=0.01)
        for each in self.param_groups[0]["params"]:
            self.state[each]["average"] = torch.ones_like(each)

    def update(self, weights, state, lr):
        weights.sub_(state["average"].lerp_(weights.grad, 0.5), alpha=lr)


class Carried:
    def __init__(self, **state):
        self.state = state

    def state_dict(self):
        return self.state

    def load_state_dict(self, state):
        self.state = state


def hand_over():
    """As at the end of an iteration. The sidecar's answer has arrived afterwards."""
    worker().replica.end_iteration()
    worker().connection.group.poll()


def step_with(gradient, model, optimizer):
    for each in model.parameters():
        each.grad = torch.full_like(each, gradient)
    optimizer.step()


class RecoveryTest(ExchangeTest):
    def setUp(self):
        super().setUp()
        for context in (mock.patch.object(exchanging_sidecar, "ExchangingSidecar", DiscardingSidecar),
                        caught := warnings.catch_warnings(record=True)):
            entered = context.__enter__()
            self.addCleanup(context.__exit__, None, None, None)
            if context is caught:
                self.warned = entered
        warnings.simplefilter("always")

    def assert_warned(self, words):
        self.assertTrue(any(words in str(each.message) for each in self.warned), self.warned)

    def assert_finite(self, state):
        self.assertTrue(all(each.isfinite().all() for each in state[1].values()))

    def recovers_like_a_new_optimizer(self, make, gradient=math.nan, dtype=torch.float32):
        model = network(dtype)
        optimizer = make(model.parameters())
        with self.exchanging(6) as sidecar:
            grapevine.join(model, optimizer)
            for number in grapevine.steps(6):
                if number != 2:
                    step(model, optimizer)
                    continue
                step_with(gradient, model, optimizer)
                hand_over()
                self.assertFalse(any(each.grad.any() for each in model.parameters()))
                fresh = copy.deepcopy(model)
        self.assertEqual(sidecar.discarded, 1)
        other = make(fresh.parameters())
        for _ in range(3):
            step(fresh, other)
        torch.testing.assert_close(flat(model.parameters()).to(dtype), flat(fresh.parameters()).to(dtype))
        self.assert_warned("update was discarded")

    def test_after_a_nan_each_optimizer_steps_like_a_new_one(self):
        optim = torch.optim
        for kind in (optim.Adam, optim.NAdam, optim.RAdam, optim.Adamax, optim.RMSprop, optim.Adadelta, optim.ASGD,
                     lambda each: optim.AdamW(each, amsgrad=True), lambda each: optim.SGD(each, 0.1, 0.9),
                     lambda each: optim.Adagrad(each, initial_accumulator_value=2), Eager):
            with self.subTest(kind):
                self.recovers_like_a_new_optimizer(kind)

    def test_huge_momentum_is_dropped(self):
        self.recovers_like_a_new_optimizer(lambda each: torch.optim.SGD(each, 0.1, 0.9), gradient=1e8)

    def test_a_series_of_discarded_updates_causes_one_warning(self):
        optimizer = torch.optim.SGD((model := network()).parameters(), 0.1)
        with self.exchanging(3) as sidecar:
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(3):
                step_with(1e8, model, optimizer)
                hand_over()
        self.assertEqual((sidecar.discarded, sum("was discarded" in str(each.message) for each in self.warned)), (3, 1))

    def test_master_weights_are_replaced(self):
        self.recovers_like_a_new_optimizer(Master, dtype=torch.bfloat16)

    def test_the_tensors_of_adam_stay_in_place_for_a_cuda_graph(self):
        optimizer = torch.optim.Adam((model := network()).parameters())
        with self.exchanging(1):
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(1):
                step_with(math.nan, model, optimizer)
                tensors = [value for state in optimizer.state.values() for value in state.values()]
                hand_over()
                self.assertFalse(flat(tensors).any())

    @unittest.skipUnless(schedulefree, "needs schedulefree")
    def test_a_schedule_free_optimizer_begins_again_from_the_weights_of_the_job(self):
        for gradient, mode in ((math.nan, "train"), (1e8, "train"), (1e8, "eval")):
            optimizer = schedulefree.SGDScheduleFree((model := network()).parameters(), lr=0.1)
            with self.subTest(gradient=gradient, mode=mode), self.exchanging(2) as sidecar:
                grapevine.join(model, optimizer)
                optimizer.train()
                for number in grapevine.steps(2):
                    step_with(gradient if number else 1, model, optimizer)
                    if number:
                        getattr(optimizer, mode)()
                        hand_over()
                        for tensors in (model.parameters(), (each["z"] for each in optimizer.state.values())):
                            torch.testing.assert_close(flat(tensors), sidecar.good)
                        self.assertEqual(optimizer.param_groups[0]["k"], 0)

    def state_after(self, change, *carry, model=None):
        """The answer to a request for the state that follows `change`."""
        model = model or network()
        optimizer = torch.optim.Adam(model.parameters())
        with self.exchanging(1) as self.sidecar:
            grapevine.join(model, optimizer, *carry)
            for _ in grapevine.steps(1):
                step(model, optimizer)
                hand_over()
                change(model, optimizer)
                return self.sidecar.ask_for_state()

    def test_a_request_for_the_state_waits_for_the_weights_of_the_job(self):
        answer, state = self.state_after(lambda model, _: model[0].weight.data.fill_(math.nan))
        self.assert_finite(state)
        self.assertEqual((self.sidecar.discarded, answer), (1, {"kind": "state", "whole": True}))

    def test_an_infinite_second_moment_is_reset_and_counted(self):
        answer, state = self.state_after(lambda model, optimizer: step_with(1e25, model, optimizer))
        self.assert_finite(state)
        self.assertEqual((self.sidecar.discarded, answer["resets"]), (0, 1))
        self.assert_warned("optimizer state was not finite")

    def test_after_the_last_batch_weights_that_are_not_finite_are_refused_at_once(self):
        optimizer = torch.optim.Adam((model := network()).parameters())
        with self.exchanging(1) as sidecar:
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(1):
                step(model, optimizer)
            model[0].weight.data.fill_(math.inf)
            answer, state = sidecar.ask_for_state()
        self.assertIsNone(state)
        self.assertIn("not finite", answer["error"])

    def test_infinities_that_are_meant_are_sent(self):
        model = network()
        model.register_buffer("mask", torch.full((2, 2), -math.inf))
        model.observer = torch.ao.quantization.MinMaxObserver()
        carried = Carried(best=math.inf, lowest=torch.tensor(math.inf), history=[math.nan])
        answer, (objects, tensors) = self.state_after(lambda *_: None, carried, model=model)
        self.assertNotIn("resets", answer)
        self.assertEqual(objects["carry"][0]["best"], math.inf)
        self.assertTrue(tensors["mask"].isinf().all() and tensors["optimizers.0.state.0.exp_avg"].any())

    def state_after_discard(self, change, carried):
        def diverge(model, _):
            change()
            model[0].weight.data.fill_(math.nan)

        return self.state_after(diverge, carried)

    def test_a_number_in_carry_that_a_discarded_update_has_made_nan_gets_its_earlier_value(self):
        carried = Carried(count=0, loss={"mean": 0.0})
        _, (objects, _) = self.state_after_discard(lambda: carried.state.update(count=5, loss={"mean": math.nan}),
                                                   carried)
        self.assertEqual([objects["carry"][0], carried.state], [{"count": 5, "loss": {"mean": 0.0}}] * 2)

    def test_a_worker_fails_if_a_discarded_update_has_left_a_nan_of_which_it_has_no_good_copy(self):
        carried = Carried(average=torch.zeros(3))
        with self.assertRaisesRegex(Error, "carry.0.average has a NaN"):
            self.state_after_discard(lambda: carried.state["average"].fill_(math.nan), carried)
        self.assertEqual(self.sidecar.states, [])

    def test_a_nan_with_which_the_script_begins_is_no_fault(self):
        _, (_, tensors) = self.state_after_discard(lambda: None, Carried(unset=torch.full((3,), math.nan)))
        self.assertTrue(tensors["carry.0.unset"].isnan().all())

    def test_a_nan_in_carry_is_the_scripts_own_while_no_update_is_discarded(self):
        carried = Carried(recall=torch.zeros(3), mean=0.0)
        _, (objects, tensors) = self.state_after(
            lambda *_: carried.state.update(recall=torch.full((3,), math.nan), mean=math.nan), carried)
        self.assertTrue(tensors["carry.0.recall"].isnan().all() and math.isnan(objects["carry"][0]["mean"]))

    def test_the_final_model_is_finite_whatever_the_evaluation_does(self):
        optimizer = torch.optim.Adam((model := network()).parameters())
        with self.exchanging(1) as sidecar:
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(1):
                step(model, optimizer)
            grapevine.finish(lambda: model[0].weight.data.fill_(math.nan).numel())
        self.assertTrue(torch.equal(sidecar.sent, sidecar.good))
        self.assert_warned("the evaluation has left weights that are not finite")


if __name__ == "__main__":
    unittest.main()
