# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generated LangGraph graphs on HawserSaver.

They are compared with uninterrupted runs of the same source on InMemorySaver.
"""

from __future__ import annotations

import importlib
import random
from typing import TYPE_CHECKING

from model.graphs import grammar
from model.graphs.source import sources
from model.operations import OPTIONAL as OPERATOR_OPTIONAL
from model.operations import grammar as operations
from model.served.toolchain import typescript_package

if TYPE_CHECKING:
    from model.plans import Plan
    from model.stage import Stage

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]

OPTIONAL = (*grammar.OPTIONAL, *OPERATOR_OPTIONAL)


def generate(rng: random.Random) -> Plan:
    return operations.maybe_with_operator(grammar.generate(rng), rng, is_served=False)


def prepare() -> None:
    """Build the reader of the manual's page, and import LangGraph and LangChain once.

    Plans and their servers are forked.
    """
    typescript_package()
    for name in (
        "model.graphs.player",
        "langchain.agents",
        "langchain.agents.middleware",
        "langgraph.cache.memory",
    ):
        importlib.import_module(name)


def play(plan: Plan, stage: Stage) -> None:
    from model.graphs.player import Player
    from model.operations import director, embedded

    if operations.has_operator(plan):
        director.play(plan, stage, embedded.Embedded)
    else:
        Player(plan, stage).play()
