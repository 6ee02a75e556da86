# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Durable runs on three nodes in real time, while nodes and workers are randomly killed and paused.

The other subjects inject a fault between two events. This one injects faults during elections,
saves and timeouts, and checks the history afterwards. Its plan is only a seed, so a failure does
not shrink.
"""

from __future__ import annotations

import contextlib
import random
import traceback

from model.cluster.round import Round
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.stage import Stage


def generate(rng: random.Random) -> Plan:
    return {"seed": rng.randrange(1 << 28), "seconds": 10}


def sources(_: Plan) -> dict[str, str]:
    return {}  # the workers import workflows.py


def play(plan: Plan, stage: Stage) -> None:
    with contextlib.ExitStack() as stack:
        try:
            Round(plan["seed"], stage, stack).play(plan["seconds"])
        except AssertionError as error:  # checks.py asserts the interruption contract
            raise Violation(Invariant.ONCE, "contract", traceback.format_exc()) from error
