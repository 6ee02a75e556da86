# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generated projects with two users on two processes of the LangGraph server, compared with plain LangGraph. See README.md."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

from model.server.grammar import OPTIONAL, generate
from model.server.project import sources

if TYPE_CHECKING:
    from model.plans import Plan
    from model.stage import Stage

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]


def prepare() -> None:
    """Import the server and LangChain once. Plans and their servers are forked."""
    names = ["model.server.player", "hawserdb.langgraph.server._command", "uvicorn.protocols.http.auto", "uvloop"]
    for name in [*names, "langchain.agents", "langchain.agents.middleware", "langchain.tools"]:
        importlib.import_module(name)


def play(plan: Plan, stage: Stage) -> None:
    from model.server import player

    player.play(plan, stage)
