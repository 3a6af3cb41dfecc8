# labels: slow each_change
"""Tests what a script shows its sidecar of its activity, and that a former chief does not write."""

import os
import signal
import subprocess
import sys
import unittest

import torch

import grapevine
from fake_sidecar import CHIEF_STATE, SidecarTest, batches, end
from grapevine._sidecar.activity import Activity, Place
from grapevine._sidecar.protocol import Memory
from grapevine._sidecar.ranks import Ranks
from grapevine._sidecar.role import Role

HANGS_IN_C = """
import ctypes, gc, os, signal, sys
from grapevine._sidecar.activity import Activity
from grapevine._sidecar.ranks import Ranks
signal.signal(signal.SIGRTMAX - 4, print)
Activity(Ranks(1, 2)).attach(int(sys.argv[1]))
gc.disable()  # the signal must find no other frame than that of this function
def hangs_here(read=ctypes.PyDLL(None).read, buffer=ctypes.create_string_buffer(1)):
    print(flush=True)
    read(0, buffer, 1)  # holds the interpreter's lock
hangs_here()
"""


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters())

    def test_the_sidecar_sees_the_loader_and_the_step(self):
        seen = []
        with self.job(batches(0), end(10)) as sidecar:
            loader = grapevine.loader(range(10), collate_fn=lambda _: seen.append(sidecar.place()))
            grapevine.join(self.model, self.optimizer)
            for _ in grapevine.epochs(1):
                for _ in loader:
                    seen.append(sidecar.place())
                    self.optimizer.step()
                seen.append(sidecar.place())
            grapevine.finish()
        self.assertEqual(seen, [Place.LOADER, Place.STEP, Place.OTHER])

    def test_a_chief_keeps_its_role_until_its_next_step_and_then_nothing_is_due(self):
        due = []
        with self.job(batches(0, 10, 20, 30), end(40, chief=False, finalizes=False)) as sidecar:
            grapevine.join(self.model, self.optimizer)
            with self.assertRaises(SystemExit):
                for step in grapevine.steps(40):
                    self.optimizer.step()
                    if grapevine.due(10):
                        due.append((step, sidecar.place()))
                    if step == 10:
                        sidecar.end_term()
                        self.assertTrue(grapevine.due(10))
                grapevine.finish()
        self.assertEqual(due, [(0, Place.EVALUATION), (10, Place.EVALUATION)])

    def test_a_chief_that_loses_its_role_in_a_step_has_no_turn(self):
        turns = []
        with self.job(batches(0, 10, 20), end(30, finalizes=False)) as sidecar:
            loader = grapevine.loader(range(10))
            grapevine.join(self.model, self.optimizer)
            with self.assertRaises(SystemExit):
                for epoch in grapevine.epochs(3):
                    for _ in loader:
                        if epoch == 1:
                            sidecar.end_term()
                        self.optimizer.step()
                    if grapevine.turn():
                        turns.append(epoch)
                grapevine.finish()
        self.assertEqual((turns, sidecar.published[-1]["turn"]), ([0], 1))

    def test_a_chief_that_gets_its_role_back_continues_from_the_chief_in_between(self):
        due = []
        again = [{**each, "term": 1} for each in batches(21, 30, state={**CHIEF_STATE, "epochs": 0.5})]
        with self.job(batches(0, 5), again, end(40)) as sidecar:
            grapevine.join(self.model, self.optimizer)
            for step in grapevine.steps(40):
                if step == 5:
                    sidecar.end_term()
                self.optimizer.step()
                if grapevine.due(10):
                    due.append(step)
            grapevine.finish()
        self.assertEqual(due, [0, 30])

    def test_a_rank_may_write_while_another_one_keeps_the_role(self):
        memory = Memory.make(4096)
        self.addCleanup(memory.close)
        activities = Activity(Ranks(0, 2)), Activity(Ranks(1, 2))
        first, second = map(Role, activities)
        for activity, role in zip(activities, (first, second), strict=True):
            activity.attach(os.dup(memory.file))
            self.assertFalse(role.may_write())
            role.receive({"kind": "next", "is_chief": True})
        self.assertTrue(first.may_write())
        memory.map[0] = 1
        self.assertTrue(second.may_write())
        for each in activities:
            each.enter(Place.STEP)
        self.assertEqual((first.may_write(), second.may_write()), (False, False))

    def test_a_signal_that_the_script_does_not_use_prints_its_stacks(self):
        memory = Memory.make(4096)
        self.addCleanup(memory.close)
        words = memoryview(memory.map).cast("I")
        with subprocess.Popen([sys.executable, "-c", HANGS_IN_C, str(memory.file)], pass_fds=[memory.file], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as script:
            script.stdout.readline()
            self.assertEqual((words[5], words[6]), (script.pid, signal.SIGRTMAX - 5))
            script.send_signal(words[6])
            self.assertIn("hangs_here", script.stderr.readline() + script.stderr.readline())
            script.communicate()
        self.assertEqual((script.returncode, words[5]), (0, 0))


if __name__ == "__main__":
    unittest.main()
