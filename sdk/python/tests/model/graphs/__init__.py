# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generated LangGraph graphs on HawserSaver, compared with uninterrupted runs of the same source on InMemorySaver."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

from model.graphs.grammar import OPTIONAL, generate
from model.graphs.source import sources
from model.served.toolchain import typescript_package

if TYPE_CHECKING:
    from model.plans import Plan
    from model.stage import Stage

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]


def prepare() -> None:
    """Build the reader of the manual's page, and import LangGraph and LangChain once. Plans and their servers are forked."""
    typescript_package()
    for name in ("model.graphs.player", "langchain.agents", "langchain.agents.middleware", "langgraph.cache.memory"):
        importlib.import_module(name)


def play(plan: Plan, stage: Stage) -> None:
    from model.graphs.player import Player

    Player(plan, stage).play()
