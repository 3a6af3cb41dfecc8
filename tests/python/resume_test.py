# labels: also_oldest
"""Tests a script that is stopped and resumed against one that is not, with a fake sidecar."""

import collections
import os
import unittest
import warnings
from typing import NamedTuple
from unittest import mock

import torch
from torch.optim import lr_scheduler as schedulers

import grapevine
from fake_sidecar import SidecarTest, batches, donate, end
from grapevine import _job
from grapevine._weights.state import read_state, write_state
from single import Single

# Each makes the schedulers for so many calls.
SCHEDULES = {
    "none": lambda optimizer, calls: [],
    "cosine": lambda optimizer, calls: [schedulers.CosineAnnealingLR(optimizer, calls)],
    "function": lambda optimizer, calls: [schedulers.LambdaLR(optimizer, lambda call: 1 - call / calls)],
    "one cycle": lambda optimizer, calls: [schedulers.OneCycleLR(optimizer, optimizer.defaults["lr"], calls + 1)],
    "sequence": lambda optimizer, calls: [schedulers.SequentialLR(
        optimizer, [schedulers.LinearLR(optimizer, 0.5, 1, 1), schedulers.CosineAnnealingLR(optimizer, calls)], [1])],
}


class History:
    def __init__(self):
        self.recent, self.turns = collections.deque(maxlen=3), set()

    def state_dict(self):
        return dict(vars(self))

    def load_state_dict(self, state):
        vars(self).update(state)


class Run(NamedTuple):
    rates: list[float]  # of each step
    turns: list[int]
    carry: dict
    group: dict
    warnings: list[str]
    final: object  # the checkpoint at its end
    periodic: dict  # those before each batch


def earlier(checkpoint):
    """As release 0.5.0 has written it."""
    objects, _ = read_state(checkpoint.map)
    del objects["given"], objects["samples_per_step"], objects["ranks"]
    return write_state(objects, {}, Single())


class Test(SidecarTest):
    def run_job(self, loop="epochs", schedule="none", first=0, stop=None, checkpoint=None, epochs=3, size=4,
                prepare=lambda optimizer, schedulers: 0, kind=torch.optim.SGD, source="checkpoint", **settings):
        """One worker. Its schedulers step after each of the "epochs" or their "batches", or in a loop over "steps".

        `prepare` is called before `join`, and returns the script's first epoch.
        """
        model, history = torch.nn.Linear(1, 1), History()
        optimizer = kind(model.parameters(), **{"lr": 1.0, **settings})
        own = SCHEDULES.get(schedule, schedule)(optimizer, epochs if loop == "epochs" else epochs * size)
        start, stop = prepare(optimizer, own), epochs * size if stop is None else stop
        rates, turns, periodic = [], [], {}

        def step_schedulers():
            for each in own:
                each.step(*[1.0] * isinstance(each, schedulers.ReduceLROnPlateau))

        def train():
            if _job.current().batches.extra:
                return
            periodic[first + len(rates)] = donate()
            history.recent.append(first + len(rates))
            rates.append(round(optimizer.param_groups[0]["lr"], 9))
            optimizer.step()
            if loop != "epochs":
                step_schedulers()

        ending = end(stop)[:2 if loop != "steps" and stop % size == 0 else 1]  # the last turn asks for the average
        # A worker that applies changes does not pass on the state that it has got.
        with (self.job(batches(*range(first, stop)), ending) as sidecar, warnings.catch_warnings(),
              mock.patch("fake_sidecar._check_passes_on")):
            warnings.simplefilter("ignore")
            setattr(sidecar, source, checkpoint)
            loader = None if loop == "steps" else grapevine.loader(range(size))
            grapevine.join(model, optimizer, *own, history)
            for _ in grapevine.steps(epochs * size) if loader is None else ():
                train()
            for epoch in grapevine.epochs(epochs, start) if loader is not None else ():
                for _ in loader:
                    train()
                if grapevine.turn():
                    turns.append(epoch)
                    history.turns.add(epoch)
                if loop == "epochs":
                    step_schedulers()
            return Run(rates, turns, vars(history), optimizer.param_groups[0], sidecar.warnings, donate(), periodic)

    def cases(self):
        return [*(("epochs", name) for name in SCHEDULES), ("batches", "one cycle"), ("batches", "function"),
                ("steps", "cosine"), ("steps", "function")]

    def test_a_resumed_job_has_the_same_rates_and_carry_and_each_turn_once(self):
        for case in self.cases():
            whole = self.run_job(*case)
            for stop in (1, 4, 6):
                with self.subTest(case, stop=stop):
                    first = self.run_job(*case, stop=stop)
                    second = self.run_job(*case, first=stop, checkpoint=first.final)
                    self.assertEqual((first.rates + second.rates, first.turns + second.turns, second.carry),
                                     (whole.rates, whole.turns, whole.carry))
                    self.assertEqual(second.warnings, [])
            with self.subTest(case, stop="without notice"):
                second = self.run_job(*case, first=6, checkpoint=whole.periodic[6])
                self.assertEqual((second.rates, second.carry), (whole.rates[6:], whole.carry))

    def test_a_longer_job_or_another_rate_continues_as_if_it_had_been_given_at_the_start(self):
        for case in self.cases():
            stopped = {stop: self.run_job(*case, stop=stop).final for stop in (6, 12)}
            for stop, change in ((6, {"lr": 0.5}), (6, {"epochs": 5}), (12, {"epochs": 5})):
                with self.subTest(case, stop=stop, **change):
                    whole = self.run_job(*case, **change)
                    second = self.run_job(*case, first=stop, checkpoint=stopped[stop], **change)
                    self.assertEqual((second.rates, second.turns), (whole.rates[stop:], whole.turns[stop // 4:]))

    def test_each_resume_trains_at_the_rate_that_it_was_given(self):
        checkpoint = None
        for first, rate in enumerate((0.001, 0.0001, 0.001, 0.001, 0.01)):
            run = self.run_job("steps", first=first, stop=first + 1, checkpoint=checkpoint, epochs=2 + first, lr=rate)
            self.assertEqual(run.rates, [rate])
            checkpoint = run.final

    def test_without_a_new_command_the_stored_settings_hold_and_a_schedule_follows_a_new_length(self):
        for case, epochs in ((case, epochs) for case in self.cases() for epochs in (3, 5)):
            with self.subTest(case, epochs=epochs):
                stopped, whole = self.run_job(*case, stop=6, lr=0.5), self.run_job(*case, epochs=epochs, lr=0.5)
                with mock.patch.dict(os.environ, GRAPEVINE_SAME_COMMAND="1"):
                    second = self.run_job(*case, first=6, stop=7, checkpoint=stopped.final, epochs=epochs,
                                          weight_decay=0.25)
                third = self.run_job(*case, first=7, checkpoint=second.final, epochs=epochs, lr=0.5)
                self.assertEqual((second.rates + third.rates, second.group["weight_decay"], second.warnings),
                                 (whole.rates[6:], 0, ["SettingsKept"]))

    def test_only_the_changed_settings_replace_those_that_training_has_reached(self):
        def plateau(factor):
            return lambda optimizer, _: [schedulers.ReduceLROnPlateau(optimizer, factor=factor, patience=0)]

        first = self.run_job(schedule=plateau(0.5), epochs=2)
        second = self.run_job(schedule=plateau(0.1), first=8, checkpoint=first.final, epochs=4, weight_decay=0.25)
        self.assertEqual((second.rates, second.group["weight_decay"]), (4 * [0.5] + 4 * [0.05], 0.25))

    def test_another_kind_of_scheduler_continues_at_the_same_position(self):
        def chain(optimizer, calls):
            return [schedulers.ChainedScheduler([schedulers.ExponentialLR(optimizer, 1 / calls)])]

        for before, now in (("function", "cosine"), ("cosine", "one cycle"), ("cosine", chain), (chain, chain)):
            with self.subTest(before=before, now=now):
                first = self.run_job(schedule=before, epochs=2)
                second = self.run_job(schedule=now, first=8, checkpoint=first.final, epochs=4)
                self.assertEqual(second.rates, self.run_job(schedule=now, epochs=4).rates[8:])

    def test_grown_data_continues_in_its_epoch_and_with_the_new_schedule(self):
        for loop in ("epochs", "batches"):
            with self.subTest(loop):
                first, whole = self.run_job(loop, "cosine", stop=8), self.run_job(loop, "cosine", size=6)
                second = self.run_job(loop, "cosine", first=12, checkpoint=first.final, size=6)
                self.assertEqual((second.rates, second.turns), (whole.rates[12:], [2]))

    def test_a_new_worker_takes_the_values_of_its_donor_and_passes_on_what_they_began_as(self):
        first = self.run_job(stop=2)
        joined = self.run_job(first=2, stop=4, checkpoint=first.final, source="donated", lr=0.5)
        self.assertEqual(joined.rates, [1, 1])
        self.assertEqual(self.run_job(first=4, stop=5, checkpoint=joined.final, lr=0.5).rates, [0.5])

    def test_the_values_of_an_earlier_release_hold_with_a_warning(self):
        for loop in ("epochs", "steps"):
            first = self.run_job(loop, stop=6)
            second = self.run_job(loop, first=6, stop=7, checkpoint=earlier(first.final), epochs=5, lr=0.5)
            self.assertEqual(second.rates, [1])
            self.assertIn("SettingsKept", second.warnings)
            self.assertEqual(self.run_job(loop, first=7, stop=8, checkpoint=second.final, lr=0.25).rates, [0.25])

    def test_what_a_script_loads_from_its_own_checkpoint_is_no_change(self):
        def load_first_epoch(optimizer, own):
            optimizer.step()
            own[0].step()
            return 1

        whole, first = self.run_job(schedule="cosine"), self.run_job(schedule="cosine", stop=9)
        for settings, expected in (({}, []), ({"weight_decay": 0.5}, ["SettingsKept"])):
            second = self.run_job(schedule="cosine", first=9, checkpoint=first.final, prepare=load_first_epoch,
                                  **settings)
            self.assertEqual((second.rates, second.warnings), (whole.rates[9:], expected))

    def test_objects_that_cannot_take_the_state_are_refused_by_name(self):
        checkpoint = self.run_job(stop=2).final
        for change, text in (({"schedule": "cosine"}, "further objects is 1, but the script's is 2; pass the same"),
                             ({"kind": torch.optim.Adam}, "its optimizer is SGD, but the script's is Adam; pass")):
            with self.assertRaisesRegex(grapevine.Refused, text):
                self.run_job(first=2, checkpoint=checkpoint, **change)


if __name__ == "__main__":
    unittest.main()
