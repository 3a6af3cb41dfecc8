"""Runs the programs of the check within their time, and keeps what they have shown."""

import contextlib
import json
import os
import pathlib
import signal
import site
import subprocess
import tempfile
import threading
import time
from typing import IO, Any

ROOT = pathlib.Path(__file__).resolve().parents[2]  # of the unpacked archive
PROGRAMS = ROOT / "programs"  # built with CUDA
WHEEL = pathlib.Path(site.getsitepackages()[0], "grapevine")  # as installed

Status = int | str


class Runner:
    """Thread-safe."""

    def __init__(self, output: pathlib.Path | None, rehearses: bool, dataset: pathlib.Path | None) -> None:
        """`rehearses`: on CPUs, with tiny models and without the bars for speed."""
        self.output, self.rehearses, self.dataset = output, rehearses, dataset
        self.rows: list[dict[str, Any]] = []
        self.ends = time.monotonic()  # when the section is cut off
        self._lock = threading.RLock()
        self._running: set[subprocess.Popen[str]] = set()

    def write(self, name: str, text: str) -> None:
        if self.output:
            with self._lock, open(self.output / name, "a") as file:
                file.write(text)

    def say(self, text: str) -> None:
        with self._lock:
            print(text, flush=True)
            self.write("log.txt", text + "\n")

    def note(self, what: str, figure: object, bar: str = "", holds: bool | None = None, goal: bool = False) -> None:
        """A missed bar fails the check, unless it is a `goal` for speed, which depends on the machine."""
        verdict = "" if holds is None or goal and self.rehearses else "yes" if holds else "missed" if goal else "FAILED"
        with self._lock:
            self.rows.append({"what": what, "figure": figure, "bar": bar, "holds": verdict})
            self.say(f"  {what}: {figure}" + (f" (bar {bar}: {verdict})" if verdict else ""))
            if self.output:
                (self.output / "results.json").write_text(json.dumps(self.rows, indent=1) + "\n")

    def left(self) -> float:
        return max(1.0, self.ends - time.monotonic())

    def start(self, *command: object, folder: pathlib.Path = ROOT,
              **environment: str) -> tuple[subprocess.Popen[str], IO[str]]:
        said = tempfile.TemporaryFile("w+", errors="replace")
        with self._lock:
            process = subprocess.Popen([str(word) for word in command], cwd=folder, start_new_session=True, text=True,
                                       env=os.environ | environment, stdin=subprocess.DEVNULL, stdout=said,
                                       stderr=subprocess.STDOUT)
            self._running.add(process)
        return process, said

    def _kill(self, process: subprocess.Popen[str]) -> None:
        with self._lock, contextlib.suppress(ProcessLookupError):
            self._running.discard(process)
            os.killpg(process.pid, signal.SIGKILL)  # and all that it has started

    def interrupt(self, *_: object) -> None:
        """For SIGINT. Other threads may be waiting for programs, so it does not raise."""
        with self._lock:
            for process in list(self._running):
                self._kill(process)
            self.say("interrupted")
            os._exit(128 + signal.SIGINT)

    def finish(self, process: subprocess.Popen[str], said: IO[str], seconds: float) -> tuple[Status, str]:
        """The exit status and what was printed; the program is cut off after that time."""
        status: Status = "cut off"
        with contextlib.suppress(subprocess.TimeoutExpired):
            status = process.wait(seconds)
        self._kill(process)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(5)  # a driver may hold it for longer
        with said:
            said.seek(0)
            text = said.read()
        self.write("programs.txt", f"=== {process.args!r}: exit status {status}\n{text}\n")
        return status, text

    def run(self, share: float, *command: object, folder: pathlib.Path = ROOT,
            **environment: str) -> tuple[Status, str]:
        """Cut off after that share of the time that the section has left."""
        try:
            return self.finish(*self.start(*command, folder=folder, **environment), share * self.left())
        except OSError as error:
            return "none", str(error)

    def lines(self, share: float, *command: object, **environment: str) -> list[dict[str, Any]]:
        """The lines of JSON that a benchmark printed."""
        status, said = self.run(share, *command, folder=ROOT, **environment)
        found = []
        for line in said.splitlines():
            with contextlib.suppress(json.JSONDecodeError):
                found += [json.loads(line)] if line.startswith("{") else []
        if not found:
            self.say(f"  exit status {status}: {said.strip()[-3000:]}")
        return found

    def job(self, name: str, share: float, grapevine: list[object], *arguments: object, folder: pathlib.Path,
            lost: int = 0, **environment: str) -> Any:
        """The report of a `grapevine run` that has succeeded and lost so many workers. Otherwise None."""
        status, said = self.run(share, *grapevine, "run", "--report", "report.json", *arguments, folder=folder,
                                **environment)
        logs = {log.name: log.read_text(errors="replace") for log in sorted(folder.glob("checkpoints/*/logs/*.log"))}
        self.write("programs.txt", "".join(f"=== {name}: {log}\n{text}\n" for log, text in logs.items()))
        report = json.loads((folder / "report.json").read_text()) if status == 0 else None
        if report and report["members"]["lost"] == lost:
            return report
        self.note(name, f"exit status {status}" + (f", {report['members']['lost']} workers lost" if report else ""),
                  f"0, {lost} lost", False)
        self.say(said.strip()[-2000:] + "".join(f"\n  {log}:\n{text.strip()[-1000:]}" for log, text in logs.items()))
        return None
