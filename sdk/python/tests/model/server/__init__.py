# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graphs of the subject ``graphs`` on two processes of the LangGraph server, compared with runs on InMemorySaver."""

from __future__ import annotations

import importlib
import json
from typing import TYPE_CHECKING

from model.graphs import source
from model.server.grammar import OPTIONAL, generate

if TYPE_CHECKING:
    from model.plans import Plan
    from model.stage import Stage

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]


def sources(plan: Plan) -> dict[str, str]:
    module = source.sources(plan)["v0/app.py"] + "\n\ngraph = build(None)\n"
    return {"app.py": module, "langgraph.json": json.dumps({"graphs": {"chat": "./app.py:graph"}})}


def prepare() -> None:
    """Import the server and LangChain once. Plans and their servers are forked."""
    for name in ("model.server.player", "langchain.agents", "langchain.agents.middleware", "uvicorn.protocols.http.auto", "uvloop"):
        importlib.import_module(name)


def play(plan: Plan, stage: Stage) -> None:
    from model.server import player

    player.play(plan, stage)
