# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An operator brings back older states, and each dry run must name the work that repeats.

README.md describes the plans and the checks.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

from model.repeats.grammar import OPTIONAL, generate, sources

if TYPE_CHECKING:
    from model.plans import Plan
    from model.stage import Stage

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]


def prepare() -> None:
    """Import the server once. Plans and their workers are forked."""
    for name in (
        "model.repeats.operator",
        "hawserdb.durable.__main__",
        "hawserdb.langgraph.server._command",
        "uvicorn.protocols.http.auto",
    ):
        importlib.import_module(name)


def play(plan: Plan, stage: Stage) -> None:
    from model.repeats import operator

    operator.play(plan, stage)
