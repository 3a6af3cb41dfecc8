"""Machines for tests. Each has a network, processes, a name and a working folder of its own.

They exist only inside the namespaces in which `./dev machines` starts the tests, so nothing has to be undone.
"""

import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATIENCE = 180
WORK = "/run/work"  # the home and the working folder, on each machine
ENTER = f'hostname "$1"; mount --bind "$2" {WORK}; cd {WORK}; shift 2; exec "$@"'


def sh(*commands):
    subprocess.run(["sh", "-ec", "\n".join(commands)], check=True)


def until(condition, what):
    deadline = time.monotonic() + PATIENCE
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {PATIENCE} s: {what()}")
        time.sleep(0.05)
    return found


class Program:
    """The first process of its machine: the others end with it."""

    def __init__(self, machine, command):
        self.output = tempfile.NamedTemporaryFile("w+")
        self.started = time.monotonic()
        self.process = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{machine.name}", "unshare", "--pid", "--uts", "--mount-proc", "--kill-child",
             "sh", "-ec", ENTER, "sh", machine.name, machine.folder, *map(str, command)],
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=subprocess.STDOUT, env={**os.environ, "HOME": WORK})

    def said(self):
        return pathlib.Path(self.output.name).read_text()

    def says(self, pattern, times=1):
        def found():
            ended = self.process.poll() is not None
            matches = list(re.finditer(pattern, self.said()))
            assert len(matches) >= times or not ended, f"it has ended without '{pattern}':\n{self.said()}"
            return matches[times - 1:]
        return until(found, lambda: f"'{pattern}' in\n{self.said()}")[0]

    def signal(self, number):
        pid = self.process.pid
        for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            os.kill(int(child), number)

    def ends_with(self, status):
        until(lambda: self.process.poll() is not None, lambda: f"the end of\n{self.said()}")
        assert self.process.returncode == status, f"exit status {self.process.returncode}:\n{self.said()}"

    def kill(self):
        if self.process.poll() is None:
            self.signal(signal.SIGKILL)
        self.process.wait()


class Machine:
    def __init__(self, test, name, number, folder):
        self.test, self.name, self.number, self.folder = test, name, number, folder
        self.address = f"10.0.0.{number}"

    def start(self, *command):
        program = Program(self, command)
        self.test.addCleanup(program.output.close)
        self.test.addCleanup(program.kill)
        return program

    def firewall(self, *rules):
        sh(*(f"ip netns exec {self.name} iptables -A INPUT {rule}" for rule in rules))

    def set_link(self, state):
        sh(f"ip link set port{self.number} {state}")

    def megabytes_sent(self):
        [link] = json.loads(subprocess.check_output(["ip", "-j", "-s", "link", "show", f"port{self.number}"]))
        return link["stats64"]["rx"]["bytes"] / 1e6

    def invitation(self):
        """The arguments for `grapevine join`, of the run on this machine."""
        return until(lambda: [file.read_text().split() for file in self.folder.glob(".grapevine/*-????????????")],
                     lambda: "an invitation")[0]

    def report(self):
        return json.loads((self.folder / "report.json").read_text())


class LabTest(unittest.TestCase):
    def setUp(self):
        self.count = 0
        sh(f"mkdir -p {WORK}", "ip link add bridge0 up type bridge")
        self.addCleanup(sh, "ip link delete bridge0")

    def folder(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        return pathlib.Path(folder.name)

    def namespace(self, name):
        sh(f"ip netns add {name}", f"ip -n {name} link set lo up")
        self.addCleanup(sh, f"ip netns delete {name}")

    def machine(self, name, folder=None, behind_router=False):
        """Machines with the same `folder` share their files."""
        self.count += 1
        machine = Machine(self, name, self.count, folder or self.folder())
        outer = f"router{self.count}" if behind_router else name
        self.namespace(outer)
        sh(f"ip link add port{self.count} up master bridge0 type veth peer name eth0 netns {outer}",
           f"ip -n {outer} address add {machine.address}/24 dev eth0", f"ip -n {outer} link set eth0 up")
        self.addCleanup(sh, f"ip link delete port{self.count}")
        if behind_router:
            self.namespace(name)
            sh(f"ip -n {outer} link add home up type veth peer name eth0 netns {name}",
               f"ip -n {outer} address add 192.168.1.1/24 dev home",
               f"ip netns exec {outer} sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'",
               f"ip netns exec {outer} iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE",
               f"ip -n {name} address add 192.168.1.2/24 dev eth0", f"ip -n {name} link set eth0 up",
               f"ip -n {name} route add default via 192.168.1.1")
        return machine
