"""Draws the results of learning.py, with a panel for each case."""

import pathlib
import statistics

import matplotlib.figure

from learning_gpt import Curve

PURPLE = "#7b2d8e"


def draw_time(curves: list[tuple[str, Curve, Curve]], file: pathlib.Path) -> None:
    """`curves`: a title, the curve of DistributedDataParallel, and that of Grapevine with as many samples."""
    figure = matplotlib.figure.Figure(figsize=(4 * len(curves), 3.2), layout="constrained")
    panels = figure.subplots(1, len(curves), sharey=True, squeeze=False)[0]
    for panel, (title, ddp, gossip) in zip(panels, curves, strict=True):
        panel.axhline(ddp[-1][1], color="0.6", linestyle=":", label="DDP's final loss")
        panel.plot(*zip(*ddp, strict=True), color="0.3", label="DistributedDataParallel")
        panel.plot(*zip(*gossip, strict=True), color=PURPLE, linewidth=2.2, label="Grapevine")
        panel.set(title=title, xlabel="seconds", xlim=0)
        panel.spines[["top", "right"]].set_visible(False)
    panels[0].set_ylabel("held-out loss")
    panels[-1].legend(frameon=False)
    figure.savefig(file, dpi=110)


def draw_links(tasks: dict[str, dict[float, list[float]]], workers: int, file: pathlib.Path) -> None:
    """`tasks`: the effective workers of all seeds by task and by k."""
    figure = matplotlib.figure.Figure(figsize=(max(6, 3 * len(tasks)), 3.2), layout="constrained")
    panels = figure.subplots(1, len(tasks), sharey=True, squeeze=False)[0]
    for panel, (title, found) in zip(panels, tasks.items(), strict=True):
        panel.set(title=title, xscale="log")
        steps, seeds = zip(*sorted(found.items()), strict=True)
        panel.plot(steps, list(map(statistics.mean, seeds)), color=PURPLE, marker="o", label="Grapevine")
        panel.fill_between(steps, list(map(min, seeds)), list(map(max, seeds)), color=PURPLE, alpha=0.2, linewidth=0)
        panel.set_xticks(steps, [f"{k:g}" for k in steps])
        panel.axhline(1, color="0.6", linestyle=":", label="one worker alone")
        panel.minorticks_off()
        panel.spines[["top", "right"]].set_visible(False)
    panels[0].set(ylabel=f"DDP processes that learn\nas much as {workers} workers", ylim=0)
    panels[0].legend(frameon=False)
    figure.supxlabel("training steps that the link needs for the model", fontsize="medium")
    figure.savefig(file, dpi=110)
