"""The result of a script's evaluation."""

from __future__ import annotations

import itertools
import math
import warnings
from typing import Any

_MOST_METRICS = 50  # as in operator/coordinator/job_ending.cc


def as_result(found: Any) -> dict[str, Any]:
    """Converts it to what the worker expects: loss, accuracy, and all others under "metrics"."""
    if found is None:
        return {}
    if not isinstance(found, dict):
        found = {"accuracy": found}
    try:
        numbers = {str(name): float(value) for name, value in found.items()}
    except (TypeError, ValueError) as error:
        raise TypeError(f"finish(): evaluate() is to return a number or a dict of numbers, not {found!r}") from error
    for name in ("loss", "accuracy"):  # as Hugging Face's Trainer calls them
        if name not in numbers and f"eval_{name}" in numbers:
            numbers[name] = numbers.pop(f"eval_{name}")
    if 1 < numbers.get("accuracy", 0) <= 100:
        numbers["accuracy"] /= 100  # it was in percent
    numbers = {name: value for name, value in numbers.items() if math.isfinite(value)}
    result: dict[str, Any] = {name: numbers.pop(name) for name in ("loss", "accuracy") if name in numbers}
    if len(numbers) > _MOST_METRICS:
        warnings.warn(f"{len(numbers)} numbers: the job's result has the first {_MOST_METRICS}", stacklevel=2)
        numbers = dict(itertools.islice(numbers.items(), _MOST_METRICS))
    return {**result, "metrics": numbers} if numbers else result


def show(result: dict[str, Any]) -> None:
    """Prints a line such as "accuracy 0.9312"."""
    numbers = {**result, **result.get("metrics", {})}
    numbers.pop("metrics", None)
    if numbers:
        print(*(f"{name} {value:.6g}" for name, value in numbers.items()), flush=True)
