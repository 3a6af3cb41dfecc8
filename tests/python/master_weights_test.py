# labels: also_oldest
"""Tests master weights, the types of an optimiser's state, and which optimisers are refused."""

import contextlib
import copy
import functools
import io
import random
import unittest
import warnings

import torch
from torch.optim.optimizer import register_optimizer_step_pre_hook

import grapevine
from exchanging_sidecar import ExchangeTest, flat, network, step, worker
from grapevine._optimizers.probe import Finding, probe

BF16 = torch.bfloat16
SMALL = 2.0**-12  # most weights of the network lose it in bfloat16


class Custom(torch.optim.Optimizer):
    def __init__(self, parameters, lr=SMALL):
        super().__init__(parameters, {"lr": lr})

    @torch.no_grad()
    def step(self, closure=None):
        if closure:
            closure()
        for group in self.param_groups:
            for each in group["params"]:
                self.update(each, self.state[each], group["lr"])


class Master(Custom):
    def update(self, weights, state, lr):
        if not state:
            state.update(first=weights.float().clone(), exact=weights.float().clone(),
                         more={"signs": [torch.ones_like(weights, dtype=torch.int8)]})
        state["exact"] = state["exact"] - lr * weights.grad.float()
        weights.copy_(state["exact"])


class Opaque:
    """Makes an optimiser one that cannot be copied."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.kernel = object()


class OpaqueMaster(Opaque, Master):
    pass


class MasterInList(Custom):
    def __init__(self, parameters):
        super().__init__(parameters, lr=1e-3)
        self.exact = {each: each.detach().float() for each in self.param_groups[0]["params"]}

    def update(self, weights, state, lr):
        weights.copy_(self.exact[weights].sub_(weights.grad, alpha=lr))


class OpaqueMasterInList(Opaque, MasterInList):
    pass


class DualAveraging(Custom):
    share = 1.0

    def update(self, weights, state, lr):
        start, total = state.setdefault("start", weights.clone()), state.setdefault("sum", torch.zeros_like(weights))
        weights.lerp_(start - total.add_(weights.grad, alpha=lr), self.share)


class Madgrad(DualAveraging):
    share = 0.1


class FromSums(Custom):
    def update(self, weights, state, lr):
        weights.copy_(state.setdefault("sum", torch.zeros_like(weights)).add_(weights.grad) * -lr)


class SlowWeights(Custom):
    """They equal the weights after every sixth step, but are no master weights."""

    def update(self, weights, state, lr):
        slow, state["step"] = state.setdefault("slow", weights.clone()), state.get("step", 0) + 1
        weights.sub_(weights.grad, alpha=lr)
        if state["step"] % 6 == 0:
            weights.copy_(slow.lerp_(weights, 0.5))


class Lookahead(torch.optim.Optimizer):
    def __init__(self, parameters):
        self.inner = torch.optim.Adam(parameters)
        self.param_groups, self.state, self.slow, self.steps = self.inner.param_groups, self.inner.state, {}, 0

    @torch.no_grad()
    def step(self, closure=None):
        self.inner.step(closure)
        self.steps += 1
        for each in self.param_groups[0]["params"] if self.steps % 6 == 0 else ():
            each.copy_(self.slow.setdefault(each, each.clone()).lerp_(each, 0.5))


class TwoPasses(torch.optim.Optimizer):
    """Like SAM: it keeps a copy of the weights for the time of a step, and needs a closure that looks optional."""

    def __init__(self, parameters):
        super().__init__(parameters, {"lr": SMALL})
        self.inner = torch.optim.SGD(self.param_groups)
        self.param_groups = self.inner.param_groups

    @torch.no_grad()
    def step(self, closure=None):
        for each in self.param_groups[0]["params"]:
            self.state[each]["before"] = each.clone()
            each.add_(0.01)
        closure()
        for each in self.param_groups[0]["params"]:
            each.copy_(self.state[each]["before"])
        self.inner.step()


class SlowInList(Custom):
    def __init__(self, parameters):
        super().__init__(parameters)
        self.slow, self.steps = [[each.detach().clone() for each in self.param_groups[0]["params"]]], 0

    def step(self, closure=None):
        super().step(closure)
        self.steps += 1
        for each, slow in zip(self.param_groups[0]["params"], self.copies(), strict=True):
            if self.steps % 6 == 0:
                each.data.copy_(slow.lerp_(each.data, 0.5))

    def copies(self):
        return self.slow[0]

    def update(self, weights, state, lr):
        weights.sub_(weights.grad, alpha=lr)


class SlowByNumber(SlowInList):
    def __init__(self, parameters):
        super().__init__(parameters)
        self.slow = dict(enumerate(self.slow[0]))

    def copies(self):
        return self.slow.values()


class Clamping(Custom):
    """Its copies of the weights never overwrite them."""

    def update(self, weights, state, lr):
        state.setdefault("first", weights.float().clone())
        weights.mul_(0.5).sub_(weights.grad, alpha=lr).clamp_(-0.01, 0.01)
        state["last"] = weights.float().clone()


class OpaqueClamping(Opaque, Clamping):
    pass


def separate(model):
    return torch.optim.SGD([each.detach().float().requires_grad_() for each in model.parameters()], lr=SMALL)


def step_separate(model, optimizer):
    masters = torch.nn.ParameterList()
    masters.parameters = lambda: optimizer.param_groups[0]["params"]
    step(masters, optimizer)
    for each, master in zip(model.parameters(), masters.parameters(), strict=True):
        each.data.copy_(master)


def step_alike(model, optimizer):
    (step_separate if isinstance(optimizer, torch.optim.SGD) else step)(model, optimizer)


def masters(optimizer):
    return flat(optimizer.state[each]["exact"] if isinstance(optimizer, Master) else each
                for each in optimizer.param_groups[0]["params"])


KINDS = {"in the state": lambda model: Master(model.parameters()),
         "found by value": lambda model: OpaqueMaster(model.parameters()), "separate": separate}


class MasterWeightsTest(ExchangeTest):
    def each_kind(self, test):
        for name in KINDS:
            with self.subTest(name):
                test(KINDS[name])

    def trained(self, make, steps, **settings):
        optimizer = make(model := network(BF16))
        self.train(model, optimizer, steps, step_alike, **settings)
        self.assertTrue(torch.equal(flat(model.parameters()), masters(optimizer).to(BF16).float()))
        return masters(optimizer)

    def test_changes_below_the_precision_of_the_model_add_up(self):
        self.each_kind(lambda make: torch.testing.assert_close(
            self.trained(make, 9, change=SMALL), self.trained(make, 9) + 8 * SMALL, rtol=0, atol=1e-6))

    def test_the_master_weights_are_averaged_and_the_final_model_is_the_scripts(self):
        def test(make):
            optimizer = make(model := network(BF16))
            with self.exchanging(3) as sidecar:
                grapevine.join(model, optimizer)
                for _ in grapevine.steps(3):
                    step_alike(model, optimizer)
                    worker().replica.end_iteration()
                    self.assertTrue(torch.equal(sidecar.sent, masters(optimizer)))
                average, sidecar.change = sidecar.sent + 0.25, 0.25

                def evaluate():
                    self.assertTrue(torch.equal(masters(optimizer), average))
                    self.assertTrue(torch.equal(flat(model.parameters()), average.to(BF16).float()))
                    model.load_state_dict(network(BF16, seed=5).state_dict())

                grapevine.finish(evaluate)
            self.assertTrue(torch.equal(sidecar.sent, flat(network(BF16, seed=5).parameters())))

        self.each_kind(test)

    def donor(self, make, dtype=BF16, whole=False):
        optimizer = make(model := network(dtype))
        with self.exchanging(2):
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(2):
                step_alike(model, optimizer)
            state = worker().transfer.save(whole)
        self.addCleanup(state.close)
        return optimizer, state

    def test_a_new_worker_begins_with_the_exact_weights_of_the_job(self):
        def test(make):
            weights, (_, state) = torch.linspace(0.1, 0.2, 32), self.donor(make)
            optimizer = make(model := network(BF16, seed=1))
            self.train(model, optimizer, 1, lambda *_: None, donated=state, replacement=weights)
            self.assertTrue(torch.equal(masters(optimizer), weights))

        self.each_kind(test)

    def test_a_checkpoint_has_the_exact_weights(self):
        def test(make):
            donor, state = self.donor(make, whole=True)
            optimizer = make(model := network(BF16, seed=1))
            with self.exchanging(1):
                grapevine.join(model, optimizer)
                for _ in grapevine.steps(1):
                    worker().transfer.load(state.map)
            self.assertTrue(torch.equal(masters(optimizer), masters(donor)))

        self.each_kind(test)

    def test_state_keeps_its_own_types_and_otherwise_follows_the_parameters(self):
        def joined(make, donor_type, own_type):
            optimizer = make(model := network(own_type))
            self.train(model, optimizer, 1, donated=self.donor(make, donor_type)[1])
            return optimizer.state[next(model.parameters())]

        state = joined(KINDS["in the state"], BF16, BF16)
        self.assertEqual((state["first"].dtype, state["more"]["signs"][0].dtype), (torch.float32, torch.int8))
        self.assertEqual(joined(KINDS["in the state"], torch.float32, BF16)["exact"].dtype, torch.float32)
        for donor_type, own_type in ((BF16, torch.float32), (torch.float32, BF16)):
            state = joined(lambda model: torch.optim.Adam(model.parameters()), donor_type, own_type)
            self.assertEqual((state["exp_avg"].dtype, state["step"].item()), (own_type, 3))

    def test_a_copy_of_the_model_is_not_taken_for_master_weights(self):
        model = network()
        with self.assertRaisesRegex(grapevine.Unsupported, "updates 2 tensors that belong to no model"):
            self.train(model, torch.optim.SGD(copy.deepcopy(model).parameters()), 1)

    def test_equal_master_weights_in_another_order_are_refused(self):
        model = torch.nn.ParameterList(torch.zeros(3, dtype=BF16) for _ in range(2))
        exact = [torch.zeros(3, requires_grad=True) for _ in range(2)]

        def make_step(model, optimizer):
            exact[0].grad = torch.ones(3)
            optimizer.step()
            model[0].data.copy_(exact[0])
            model[1].data.copy_(exact[1])

        with self.assertRaisesRegex(grapevine.Unsupported, "in the order of model.parameters"):
            self.train(model, torch.optim.SGD(exact[::-1], lr=1), 2, make_step)


class RefusalTest(ExchangeTest):
    def test_an_optimizer_that_would_undo_exchanges_is_refused_by_name(self):
        for kind in (MasterInList, OpaqueMasterInList, DualAveraging, Madgrad, FromSums):
            model = network(BF16 if issubclass(kind, MasterInList) else torch.float32)
            torch.nn.init.zeros_(model[0].weight)  # as the rest of the state is at first
            with self.subTest(kind), self.assertRaisesRegex(grapevine.Unsupported, f"^{kind.__name__} computes the"):
                self.train(model, kind(model.parameters()), 1)

    def with_another_worker(self, kind, dtype=torch.float32, opaque=True, change=SMALL, closure=False):
        def make_step(model, optimizer):
            def backward():
                for each in model.parameters():
                    each.grad = torch.linspace(-1, 2, each.numel()).view_as(each).to(each.dtype) + each.detach()

            optimizer.step(backward if closure else backward())

        optimizer = kind((model := network(dtype)).parameters())
        if opaque:
            optimizer.kernel = object()
        with self.exchanging(20, members=2, change=change) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(20):
                make_step(model, optimizer)
        self.warned = sidecar.warnings
        return flat(model.parameters())

    def test_slow_weights_get_each_change(self):
        for kind in (SlowWeights, Lookahead, SlowInList):
            with self.subTest(kind):
                alone, model = network(), network()
                gained = (self.train(model, kind(model.parameters()), 20, change=0.25)
                          - self.train(alone, kind(alone.parameters()), 20))
                torch.testing.assert_close(gained, torch.full_like(gained, 19 * 0.25))

    def test_the_slow_weights_of_a_new_worker_begin_at_the_weights_of_the_job(self):
        model, weights = network(), torch.linspace(5, 6, 32)
        torch.testing.assert_close(self.train(model, SlowInList(model.parameters()), 7, replacement=weights), weights,
                                   rtol=0, atol=20 * SMALL)

    def test_one_that_cannot_be_examined_or_whose_slow_weights_are_not_found_trains_with_a_warning(self):
        for kind, opaque in ((DualAveraging, True), (SlowWeights, True), (SlowByNumber, False)):
            with self.subTest(kind):
                self.with_another_worker(kind, opaque=opaque)
                self.assertEqual(self.warned, ["OptimizerMayUndoExchanges"])

    def test_wrappers_that_need_a_closure_or_have_no_step_are_examined(self):
        without_step = type("Wrapper", (torch.optim.Optimizer,), {})(network().parameters(), {})
        without_step.inner = torch.optim.SGD(without_step.param_groups)
        self.assertEqual([probe(TwoPasses(network().parameters())), probe(without_step)], 2 * [Finding()])
        without_step.inner = FromSums(network().parameters())
        self.assertIsNone(probe(without_step))

    def test_one_that_cannot_be_examined_keeps_its_updates(self):
        for base, rate in ((torch.optim.Adam, 1e-3), (torch.optim.SGD, 1e-3), (torch.optim.SGD, 1), (Clamping, SMALL)):
            with self.subTest(base=base, rate=rate):
                kind = functools.partial(type(base.__name__, (base,), {}), lr=rate)
                examined = self.with_another_worker(kind, opaque=False)
                self.assertEqual(self.warned, [])
                for closure in (False, True):
                    self.assertTrue(torch.equal(self.with_another_worker(kind, closure=closure), examined))

    def test_the_master_weights_of_a_float32_model_are_found_by_their_values(self):
        gained = self.with_another_worker(Master) - self.with_another_worker(Master, change=0.0)
        self.assertGreater(gained.min(), 16.5 * SMALL)  # of 19 changes
        self.assertEqual(self.warned, [])

    def test_other_optimizers_train_exactly_as_they_do_alone(self):
        own = [each for each in vars(torch.optim).values() if isinstance(each, type) and each.__name__ not in (
            "Optimizer", "SparseAdam") and issubclass(each, torch.optim.Optimizer)]
        derived = [type(each.__name__, (each,), {}) for each in own]  # those of PyTorch itself are not examined
        decaying = functools.partial(type("Decaying", (torch.optim.AdamW,), {}), lr=0.1, weight_decay=9)
        for kind in (*own, *derived, decaying, Clamping, OpaqueClamping):
            for dtype in (torch.float32, BF16):
                with self.subTest(kind=kind, dtype=dtype):
                    alone, model = network(dtype), network(dtype)
                    optimizer = kind(alone.parameters())
                    for _ in range(4):
                        step(alone, optimizer)
                    self.assertTrue(torch.equal(self.train(model, kind(model.parameters()), 4),
                                                flat(alone.parameters())))

    def test_steps_that_a_grad_scaler_skips_are_no_reason(self):
        model, scaler = network(), torch.amp.GradScaler("cpu")
        factors = iter([torch.inf, 1, torch.inf, torch.inf, 1, 1])

        def make_step(model, optimizer):
            optimizer.zero_grad()
            scaler.scale(sum(each.sum() for each in model.parameters()) * next(factors)).backward()
            scaler.step(optimizer)
            scaler.update()

        found = self.train(model, Master(model.parameters(), lr=0.125), 6, make_step, change=1.0)
        torch.testing.assert_close(found, flat(network().parameters()) - 3 * 0.125 + 2)

    def test_the_examination_changes_neither_the_optimizer_nor_the_random_numbers(self):
        model = network(BF16)
        optimizer = Master(model.parameters())
        torch.optim.lr_scheduler.StepLR(optimizer, 1)
        before = torch.get_rng_state()
        self.assertEqual(probe(optimizer).master_key, "exact")
        self.assertEqual((dict(optimizer.state), optimizer.param_groups[0]["lr"]), ({}, SMALL))
        self.assertTrue(torch.equal(torch.get_rng_state(), before))
        self.assertTrue(torch.equal(flat(model.parameters()), flat(network(BF16).parameters())))

    def test_the_examination_prints_nothing_and_calls_no_global_hook(self):
        class Noisy(Master):
            def update(self, *arguments):
                print(random.random())
                super().update(*arguments)

        calls, before = [], random.getstate()
        self.addCleanup(register_optimizer_step_pre_hook(lambda *_: calls.append(1)).remove)
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(probe(Noisy(network(BF16).parameters())).master_key, "exact")
        self.assertEqual((len(calls), len(output.getvalue()), random.getstate() == before), (0, 0, True))

    def test_an_optimizer_that_uses_collectives_is_not_examined(self):
        class Distributed(Master):
            def update(self, weights, state, lr):
                torch.distributed.all_reduce(weights.grad)
                super().update(weights, state, lr)

        torch.distributed.init_process_group("gloo", store=torch.distributed.HashStore(), rank=0, world_size=1)
        self.addCleanup(torch.distributed.destroy_process_group)
        self.assertIsNone(probe(Distributed(network(BF16).parameters())))
        self.assertEqual(torch.distributed.get_world_size(), 1)


if __name__ == "__main__":
    unittest.main()
