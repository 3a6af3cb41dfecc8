"""Warnings for a loop over steps that tests `step % k`, although each worker's numbers have gaps."""

import ast
import inspect
import linecache
import math
import os
import re
import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import torch

_IRREGULAR_STEPS = 16  # of an optimiser, whose numbers do not have one remainder by chance
_LOGGING = re.compile(r"print|write|info|debug|log(_\w+)?|add_scalars?|set_postfix|set_description")
_REMEDY = ("test a counter of the worker's own iterations for what each worker does, such as an optimizer step or an "
           "update of a target network, and grapevine.due(k) for what one does, such as saving")


@dataclass
class _Steps:
    """Of one optimiser."""

    number: int  # that the loop had yielded for the last one
    iterations: int  # of this worker, by then
    divisor: int = 0  # the greatest common one of the differences between those numbers
    interval: int = 0  # iterations between the last two
    irregular: int = 0  # steps whose interval differed from the one before


class RemainderCheck:
    """Reads the source of the loop. A test in another function shows only if it decides about an optimiser's step."""

    def __init__(self, warn: Callable[[str, str], None]) -> None:
        self._warn = warn
        self._steps: dict[int, _Steps] = {}  # by the optimiser's id()
        self._places: list[str] | None = None  # of such tests in the loop; None before the first gap

    def note_gap(self) -> None:
        """The script's `for` statement is about to get a number that does not follow the last one."""
        if self._places is None:
            self._places = _tests_in_running_loop()
            if self._places:
                self._warn("StepsByRemainder", f"the script tests step % k at {', '.join(self._places)}, but each "
                           f"worker's numbers have gaps, so it misses some of those steps; {_REMEDY}")

    def note_step(self, optimizer: torch.optim.Optimizer, number: int, iterations: int) -> None:
        steps = self._steps.setdefault(id(optimizer), _Steps(number, iterations))
        if iterations == steps.iterations:  # the first step, or a further one in an iteration
            return
        steps.divisor = math.gcd(steps.divisor, number - steps.number)
        steps.irregular += (interval := iterations - steps.iterations) != steps.interval
        steps.number, steps.iterations, steps.interval = number, iterations, interval
        if steps.divisor > 1 and steps.irregular >= _IRREGULAR_STEPS and not self._places:
            self._warn("StepsByRemainder", "the script chooses the iterations with an optimizer step by a test such as "
                       "step % k == 0, but each worker's numbers have gaps, so they come at irregular intervals; "
                       f"{_REMEDY}")


def _tests_in_running_loop() -> list[str]:
    """As FILE:LINE. Loops that yield their numbers to another one, as a progress bar does, are passed over."""
    for frame, line in traceback.walk_stack(inspect.currentframe()):
        if frame.f_code.co_flags & inspect.CO_GENERATOR or frame.f_globals is globals():
            continue
        file = frame.f_code.co_filename
        try:
            tree = ast.parse("".join(linecache.getlines(file, frame.f_globals)))
        except (SyntaxError, ValueError):  # the file may have changed
            return []
        for loop in (each for each in ast.walk(tree) if isinstance(each, ast.For)):
            if loop.lineno <= line <= (loop.iter.end_lineno or 0):
                return [f"{os.path.basename(file)}:{each}" for each in sorted(set(_lines_of_tests(loop)))]
    return []


def _lines_of_tests(loop: ast.For) -> Iterator[int]:
    """Except those under which the script only logs."""
    variable = loop.target
    if isinstance(variable, ast.Tuple) and ast.unparse(loop.iter).startswith("enumerate("):
        variable = variable.elts[-1]
    nodes: list[ast.AST] = list(loop.body)
    while nodes:
        if isinstance(node := nodes.pop(), ast.If) and all(map(_only_logs, node.body + node.orelse)):
            continue
        nodes += ast.iter_child_nodes(node)
        if isinstance(node, ast.Compare) and isinstance(left := node.left, ast.BinOp) and isinstance(left.op, ast.Mod):
            if any(isinstance(each, ast.Name) and each.id == ast.unparse(variable) for each in ast.walk(left.left)):
                yield node.lineno


def _only_logs(statement: ast.stmt) -> bool:
    return (isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Call)
            and _LOGGING.fullmatch(ast.unparse(statement.value.func).rpartition(".")[2]) is not None)
