"""Draws the loss over time of DistributedDataParallel and of Grapevine, side by side for each case."""

from __future__ import annotations

import pathlib

import matplotlib.figure

from learning_gpt import Curve


def draw(curves: list[tuple[str, Curve, Curve]], file: pathlib.Path) -> None:
    """`curves`: a title, the curve of DistributedDataParallel, and that of Grapevine with as many samples."""
    figure = matplotlib.figure.Figure(figsize=(4 * len(curves), 3.2), layout="constrained")
    panels = figure.subplots(1, len(curves), sharey=True, squeeze=False)[0]
    for panel, (title, ddp, gossip) in zip(panels, curves, strict=True):
        panel.axhline(ddp[-1][1], color="0.6", linestyle=":", label="DDP's final loss")
        panel.plot(*zip(*ddp, strict=True), color="0.3", label="DistributedDataParallel")
        panel.plot(*zip(*gossip, strict=True), color="#7b2d8e", linewidth=2.2, label="Grapevine")
        panel.set(title=title, xlabel="seconds", xlim=0)
        panel.spines[["top", "right"]].set_visible(False)
    panels[0].set_ylabel("held-out loss")
    panels[-1].legend(frameon=False)
    figure.savefig(file, dpi=110)
