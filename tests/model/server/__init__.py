# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generated projects on the LangGraph server, compared with plain LangGraph.

Two users call two processes of the server. See README.md.
"""

from __future__ import annotations

import importlib
import random
from typing import TYPE_CHECKING

from model.operations import OPTIONAL as OPERATOR_OPTIONAL
from model.operations import grammar as operations
from model.server import grammar, project
from model.server.deploys import grammar as deploys

if TYPE_CHECKING:
    from model.plans import Plan
    from model.stage import Stage

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]

OPTIONAL = (*grammar.OPTIONAL, *OPERATOR_OPTIONAL, *deploys.OPTIONAL)


def generate(rng: random.Random) -> Plan:
    if rng.random() < deploys.SHARE:
        return deploys.generate(rng)
    return operations.maybe_with_operator(grammar.generate(rng), rng, is_served=True)


def sources(plan: Plan) -> dict[str, str]:
    return deploys.sources(plan) if "changes" in plan else project.sources(plan)


def prepare() -> None:
    """Import the server and LangChain once. Plans and their servers are forked."""
    names = [
        "model.server.player",
        "model.server.deploys.player",
        "hawserdb.langgraph.server._command",
        "uvicorn.protocols.http.auto",
        "uvloop",
    ]
    for name in [*names, "langchain.agents", "langchain.agents.middleware", "langchain.tools"]:
        importlib.import_module(name)


def play(plan: Plan, stage: Stage) -> None:
    if operations.has_operator(plan):
        from model.operations import director, served

        director.play(plan, stage, served.Served)
    elif "changes" in plan:
        from model.server.deploys.player import play_deploys

        play_deploys(plan, stage)
    else:
        from model.server import player

        player.play(plan, stage)
