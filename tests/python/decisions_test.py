# labels: also_oldest
"""Tests that what only the chief's script changes holds in all workers, against the same script outside a job."""

import itertools
import json
import unittest
import warnings
from unittest import mock

import torch
from torch.optim import lr_scheduler

import grapevine
from fake_sidecar import SidecarTest, batches, donate, end, even
from grapevine import _job
from grapevine._job.decisions import Decisions
from grapevine._job.script_chief import ScriptChief
from grapevine._sidecar.protocol import MOST_CHIEF_STATE

EPOCHS, SIZE = 6, 10
STEPS = EPOCHS * SIZE


class Holder:
    def __init__(self, **values):
        vars(self).update(values)

    def state_dict(self):
        return dict(vars(self))

    def load_state_dict(self, state):
        vars(self).update(state)


class Script:
    """`decide` runs on the chief after each tenth step. The other methods run in every worker."""

    rate = 1.0

    def __init__(self):
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.AdamW([{"params": [self.model.weight]}, {"params": [self.model.bias], "lr": 0.5}],
                                           self.rate)
        self.group = self.optimizer.param_groups[0]
        self.carry = self.make()

    def make(self):
        return []

    def decide(self, epoch):
        if epoch in (0, 2, 3):
            self.group["lr"] /= 4

    def before_step(self, step):
        pass

    def after_step(self):
        pass

    def after_decision(self, epoch):
        pass

    def observe(self):
        return [round(float(each), 12) for group in self.optimizer.param_groups
                for each in (group["lr"], group["weight_decay"], *group["betas"])]

    def run(self, loop, on_step=lambda step: None):
        """Returns what `observe` has found at each step."""
        def train(step):
            self.before_step(step)
            on_step(step)
            seen[step] = self.observe()
            self.optimizer.step()
            self.after_step()

        seen = {}
        loader = grapevine.loader(range(SIZE * grapevine.status().world_size)) if loop != "steps" else None
        grapevine.join(self.model, self.optimizer, *self.carry)
        for step in grapevine.steps(STEPS) if loader is None else ():
            if grapevine.due(SIZE) and step:
                self.decide(step // SIZE - 1)
            if step and step % SIZE == 0:
                self.after_decision(step // SIZE - 1)
            train(step)
        for epoch in grapevine.epochs(EPOCHS) if loader is not None else ():
            if loop == "turn first" and epoch:
                self.end_epoch(epoch - 1)
            for _ in loader:
                train(grapevine.status().step)
            if loop == "turn last" and epoch < EPOCHS - 1:
                self.end_epoch(epoch)
        return seen

    def end_epoch(self, epoch):
        if grapevine.turn():
            self.decide(epoch)
        self.after_decision(epoch)


class OtherSettings(Script):
    def decide(self, epoch):
        if epoch == 1:
            self.group.update(weight_decay=0.0, betas=(0.5, 0.75))
        if epoch == 3:
            self.group["weight_decay"] = 0.25


class RateFromZero(Script):
    rate = 0.0

    def decide(self, epoch):
        self.group["lr"] += 0.25


class RateInTensor(Script):
    def make(self):
        self.group["lr"] = torch.tensor(1.0)
        return []


class DecayInAllWorkers(Script):
    def after_decision(self, epoch):
        self.group["lr"] *= 0.5


class RateAsInteger(DecayInAllWorkers):
    rate = 1


class WarmUpByHand(Script):
    def before_step(self, step):
        if step < 5:
            self.group["lr"] = step / 4


class SchedulerForEachStep(Script):
    def make(self):
        return [lr_scheduler.CosineAnnealingLR(self.optimizer, STEPS)]

    def after_step(self):
        self.carry[0].step()


class SchedulerInAllWorkers(Script):
    def make(self):
        return [lr_scheduler.ExponentialLR(self.optimizer, 0.5)]

    def after_decision(self, epoch):
        self.carry[0].step()


class SchedulerInTurn(SchedulerInAllWorkers):
    def decide(self, epoch):
        self.carry[0].step()

    def after_decision(self, epoch):
        pass


class BaseOfSchedule(SchedulerForEachStep):
    def make(self):
        return [lr_scheduler.LambdaLR(self.optimizer, lambda step: 1 - step / STEPS)]

    def decide(self, epoch):
        self.carry[0].base_lrs = [each / 2 for each in self.carry[0].base_lrs]


class Plateau(Script):
    def make(self):
        return [lr_scheduler.ReduceLROnPlateau(self.optimizer, factor=0.5, patience=1)]

    def decide(self, epoch):
        self.carry[0].step(1.0)


class PlateauOutsideCarry(Plateau):
    def make(self):
        (self.plateau,) = super().make()
        return []

    def decide(self, epoch):
        self.plateau.step(1.0)


class Curriculum(Script):
    """One object has entries of the chief and of all workers."""

    def make(self):
        return [Holder(level=0, weights=torch.ones(2), steps=0, epochs=0)]

    def decide(self, epoch):
        self.carry[0].level += 1
        self.carry[0].weights = 2 * self.carry[0].weights

    def after_step(self):
        self.carry[0].steps += 1

    def after_decision(self, epoch):
        self.carry[0].epochs += 1

    def observe(self):
        return json.dumps(vars(self.carry[0]), default=torch.Tensor.tolist, sort_keys=True)


SCRIPTS = (Script, OtherSettings, RateFromZero, RateInTensor, DecayInAllWorkers, RateAsInteger, WarmUpByHand,
           SchedulerForEachStep, BaseOfSchedule, Plateau, Curriculum)
CASES = [*itertools.product(SCRIPTS, ("turn last", "turn first", "steps")),
         *itertools.product((SchedulerInAllWorkers, SchedulerInTurn), ("turn last", "turn first"))]

# A new worker and a new chief run the top of their first epoch again.
CASES_OF_LATE_WORKERS = [each for each in CASES if each[1] != "turn first"]


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.enterContext(warnings.catch_warnings(action="ignore"))

    def alone(self, script, loop):
        with mock.patch.object(_job, "_current", None):
            return script().run(loop)

    def as_chief(self, script, loop):
        """What it has published last before each step."""
        published = []
        with self.job(even(STEPS, 2), end(2 * STEPS)[:1], world=2) as sidecar:
            seen = script().run(loop, lambda _: published.append(sidecar.published[-1]))
        self.assertEqual(seen, self.alone(script, loop))
        return published

    def as_other(self, script, loop, published, lead, first=0, chief_from=STEPS, donated=None, **more):
        """`lead`: the steps by which the chief is ahead."""
        messages = [{**each, "is_chief": step >= chief_from,
                     "chief_state": json.dumps(published[min(max(min(step, chief_from) + lead, 0), STEPS - 1)])}
                    for step, each in enumerate(even(STEPS, 2, rank=1, first=first), first)]
        with self.job(messages, end(2 * STEPS, chief=chief_from < STEPS)[:1], member=2, world=2) as sidecar:
            sidecar.donated = donated
            return script().run(loop, **more)

    def assert_follows(self, seen, expected, delay):
        """It may differ for so many steps after each decision."""
        steps = [each for each in seen if each % SIZE >= delay]
        self.assertGreater(len(steps), SIZE)
        self.assertEqual({each: seen[each] for each in steps}, {each: expected[each] for each in steps})

    def test_a_worker_follows_the_chief_whether_that_is_ahead_or_behind(self):
        for script, loop in CASES:
            published, expected = self.as_chief(script, loop), self.alone(script, loop)
            for lead, delay in ((4, 3), (0, 3), (-4, 7)):
                with self.subTest(script=script.__name__, loop=loop, lead=lead):
                    self.assert_follows(self.as_other(script, loop, published, lead), expected, delay)

    def late_steps(self, script, loop="turn last", **settings):
        """Those with another rate than alone, if each turn ends after five steps, or after a wait of a second."""
        def in_turn(step):
            return step >= SIZE and step % SIZE < 5

        def message(step, state):
            return {"chief_evaluates": state != step,
                    "chief_state": json.dumps({**published[state], "takes_turns": loop != "steps"})}

        def sleep(_):
            if clock.sleep.call_count % 20 == 0:
                step = sidecar._job["place"]
                sidecar._job.update(message(step + 1, step + 1))
                for each in itertools.islice(sidecar.unplayed, 4 - step % SIZE):
                    each.update(message(each["place"], each["place"]))

        published, expected = self.as_chief(script, loop), self.alone(script, loop)
        messages = [{**each, "is_chief": False, **message(step, step - step % SIZE - 1 if in_turn(step) else step)}
                    for step, each in enumerate(even(STEPS, 2, rank=1))]
        with (self.job(messages, end(2 * STEPS, chief=False)[:1], member=2, world=2, **settings) as sidecar,
              mock.patch("grapevine._data.batches.time") as clock):
            clock.sleep.side_effect, sidecar.starts_on_request = sleep, True
            return [step for step, seen in script().run(loop).items() if seen != expected[step]]

    def test_a_worker_waits_for_each_turn_once_it_expects_decisions(self):
        self.assertEqual(self.late_steps(Plateau), [])
        self.assertEqual(self.late_steps(Script), [10, 11, 12, 13, 14])
        self.assertIn(30, self.late_steps(Plateau, wait_for_turns=False))

    def test_it_waits_for_due_too_and_follows_after_the_step_that_has_the_call(self):
        self.assertEqual(self.late_steps(Plateau, "steps"), [30, 50])

    def test_it_does_not_wait_for_a_short_interval_beside_a_long_one(self):
        chief = ScriptChief(mock.Mock(), mock.Mock(step=0, steps=mock.Mock(per_epoch=1000)), None, Decisions([]), float)
        chief.interval_due(10)
        self.assertEqual(chief.last_evaluation(15), 10)
        chief.interval_due(500)
        self.assertEqual([chief.last_evaluation(each) for each in (15, 505)], [0, 500])

    def test_its_patience_begins_anew_when_the_chief_has_evaluated(self):
        connection = mock.Mock(chief_evaluates=True)
        chief = ScriptChief(connection, mock.Mock(step=0), None, Decisions([]), float)
        self.assertTrue(chief.waits("step", 10, 60))
        connection.chief_evaluates = False
        self.assertEqual([chief.waits("step", 10, held) for held in (61, 62, 0)], [True, False, False])

    def test_a_worker_that_is_behind_the_chief_changes_nothing_early(self):
        for script, lead in itertools.product((Script, DecayInAllWorkers, SchedulerInAllWorkers), (4, 14)):
            with self.subTest(script=script.__name__, lead=lead):
                seen = self.as_other(script, "turn last", self.as_chief(script, "turn last"), lead)
                self.assertEqual(seen[9], self.alone(script, "turn last")[9])
                self.assertEqual(seen[STEPS - 1], self.alone(script, "turn last")[STEPS - 1])

    def test_a_successor_continues_as_the_chief_would_have(self):
        for script, loop in CASES_OF_LATE_WORKERS:
            with self.subTest(script=script.__name__, loop=loop):
                seen = self.as_other(script, loop, self.as_chief(script, loop), 0, chief_from=25)
                self.assertEqual({step: seen[step] for step in range(25, STEPS)},
                                 {step: each for step, each in self.alone(script, loop).items() if step >= 25})

    def test_a_successor_has_the_state_of_a_plateau_that_was_not_passed_to_join(self):
        for loop in "turn last", "steps":
            seen = self.as_other(PlateauOutsideCarry, loop, self.as_chief(PlateauOutsideCarry, loop), 0, chief_from=25)
            self.assert_follows(seen, self.alone(PlateauOutsideCarry, loop), 3)

    def test_a_new_worker_follows_what_its_donor_had_not_heard_of_and_repeats_nothing(self):
        for (script, loop), lead in itertools.product(CASES_OF_LATE_WORKERS, (0, -7)):
            with self.subTest(script=script.__name__, loop=loop, lead=lead):
                published, states = self.as_chief(script, loop), []
                self.as_other(script, loop, published, lead, on_step=lambda _, states=states: states.append(donate()))
                seen = self.as_other(script, loop, published, 0, first=35, donated=states[35])
                self.assert_follows({step: seen[step] for step in seen if step > 36}, self.alone(script, loop), 3)

    def test_a_worker_that_skips_epochs_gets_the_decisions_of_those_too(self):
        for script in (Script, DecayInAllWorkers, SchedulerInAllWorkers, SchedulerForEachStep):
            with self.subTest(script.__name__):
                published = self.as_chief(script, "turn last")
                messages = [batches(2 * step, chief=False, state=published[step]) for step in (0, 45, 46, 55, 56)]
                with self.job(*messages, end(2 * STEPS, chief=False)[:1], member=2, world=2):
                    seen = script().run("turn last")
                own, alone = seen[max(seen)], self.alone(script, "turn last")[STEPS - 1]
                self.assertAlmostEqual(own[0] / own[4], alone[0] / alone[4])  # the second group has no decisions

    def test_the_chiefs_metric_counts_if_every_worker_steps_a_scheduler_with_its_own(self):
        class OwnMetric(Plateau):
            metrics = (3, 3, 2, 2, 2)

            def end_epoch(self, epoch):
                self.carry[0].step(self.metrics[epoch])

        class Worse(OwnMetric):
            metrics = (3, 3, 3, 1, 0)

        seen = self.as_other(Worse, "turn last", self.as_chief(OwnMetric, "turn last"), -2)
        self.assert_follows(seen, self.alone(OwnMetric, "turn last"), 4)

    def test_the_chiefs_state_stays_within_its_limit_with_many_parameter_groups(self):
        def with_groups(count):
            class Many(Script):
                def make(self):
                    for number in range(count):
                        self.optimizer.add_param_group({"params": [], "lr": 0.9 ** (number // 12)})
                    return []

                def decide(self, epoch):
                    for group in self.optimizer.param_groups:
                        group["lr"] *= 0.3

                def observe(self):
                    return round(self.optimizer.param_groups[-1]["lr"], 12)

            return Many

        published = self.as_chief(many := with_groups(600), "turn last")
        self.assert_follows(self.as_other(many, "turn last", published, 0), self.alone(many, "turn last"), 3)
        with self.job(even(11, 2), end(22)[:1], world=2) as chief:
            with_groups(3000)().run("turn last")
        self.assertEqual(chief.warnings, ["TooManyGroups"])
        self.assertLess(max(len(json.dumps(each)) for each in [*published, *chief.published]), MOST_CHIEF_STATE)

    def test_a_large_object_follows_too(self):
        class Teacher(Script):
            def make(self):
                return [Holder(weights=torch.ones(10**4))]

            def decide(self, epoch):
                self.carry[0].weights = self.carry[0].weights + (epoch == 1)

            def observe(self):
                return self.carry[0].weights[0].item()

        class WithAverage(Teacher):
            """Every worker changes another entry of the same object."""

            def make(self):
                return [Holder(weights=torch.ones(10**4), average=torch.zeros(10**4))]

            def after_step(self):
                self.carry[0].average += 1

            def observe(self):
                return super().observe(), self.carry[0].average[0].item()

        for script in Teacher, WithAverage:
            with self.subTest(script.__name__):
                self.assert_copies_once(script)

    def assert_copies_once(self, script):
        def supply(step):
            published.append(chief.published[-1])
            if step == 21:
                _job.current().connection._receive({"kind": "carry_state", "number": 1})

        def offer(_):
            sidecars.append(_job.current().connection.group._sidecar)
            sidecars[0].carry = chief.carry

        published, sidecars = [], []
        with self.job(even(STEPS, 2), end(2 * STEPS)[:1], world=2) as chief:
            script().run("turn last", supply)
        self.assert_follows(self.as_other(script, "turn last", published, 0, on_step=offer),
                            self.alone(script, "turn last"), 3)
        self.assertEqual(len(sidecars[0].copies), 1)


if __name__ == "__main__":
    unittest.main()
