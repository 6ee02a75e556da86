# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The engine of durable runs, in memory and with a crash before every command.

The workflows are those of the subject runs.
"""

from __future__ import annotations

import itertools
import random

from model.engine.memory import World
from model.plans import Invalid, Plan
from model.runs import OPTIONAL, generate, programs, sources
from model.stage import Stage

__all__ = ["OPTIONAL", "generate", "play", "sources"]


def play(plan: Plan, stage: Stage) -> None:
    """The first crash of a run deploys the edits of its workflow.

    A second crash follows soon, and may roll them back.
    """
    if not programs.is_sound(plan):
        raise Invalid
    for workflow in programs.workflows_of(plan["workflows"]):
        edited = int(bool(programs.edits_of(workflow)))
        versions, seed = (
            [0, edited, 0 if programs.rolls_back(plan) else edited],
            len(plan["events"]),
        )
        for first in itertools.count(1):
            world = World(
                workflow, seed, {first, first + random.Random(first).randint(1, 30)}, versions
            )
            try:
                world.play()
            except Exception:
                stage.trace += map(str, world.trace)
                raise
            stage.count("runs")
            if world.commands < first:
                break
