# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A project with the kinds of graph factories that public projects have.

Each graph returns a value in ``seen``.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
import operator
from typing import TYPE_CHECKING, Annotated, Any, TypedDict

from langchain_core.runnables import RunnableLambda
from langgraph.config import get_config, get_store
from langgraph.graph import StateGraph
from langgraph.store.memory import InMemoryStore
from langgraph.types import interrupt
from langgraph_sdk import Auth
from pydantic import BaseModel
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

if TYPE_CHECKING:
    from langgraph_sdk.runtime import ServerRuntime

calls = collections.Counter()
loops = set()


class Plan(BaseModel):
    days: int


class State(TypedDict, total=False):
    seen: Any
    plan: Plan


@dataclasses.dataclass
class Settings:
    region: str = "south"


def one_node(node, state=State, **options):
    return StateGraph(state, **options).add_node("node", node).set_entry_point("node").compile()


@contextlib.asynccontextmanager
async def typed(server: ServerRuntime[Settings]):
    region = server.execution_runtime and server.execution_runtime.context.region
    yield one_node(
        lambda _, runtime: {"seen": [region, runtime.context.region]}, context_schema=Settings
    )


def configured(cfg):
    """Binds its config to a graph and to a subgraph, and returns only the length of the secret."""
    given = cfg["configurable"]
    cfg["recursion_limit"] = 77
    seen = {
        "model": len(given.get("model", "")),
        "is_run": given["__is_for_execution__"],
        "user": given["user_id"],
    }
    inner = one_node(
        lambda _, config: {"seen": {**seen, "limit": config["recursion_limit"]}}
    ).with_config(cfg)
    return one_node(RunnableLambda(lambda state, config: inner.invoke(state, config))).with_config(
        cfg
    )


def with_store():
    item = get_store().get(("settings",), "tone")
    assert get_config().get("configurable")["graph_id"] == "with_store"
    own = one_node(lambda _, runtime: {"seen": type(runtime.store).__name__}).copy(
        {"store": InMemoryStore()}
    )
    inner_store = own.invoke({})["seen"]
    return one_node(lambda _: {"seen": [item.value, inner_store]})


async def by_thread(config):
    """Builds another graph for threads whose ids begin with f, and asks if they begin with e."""
    calls["by_thread"] += 1
    thread = config["configurable"]["thread_id"]
    if thread.startswith("f"):
        return one_node(
            lambda _: {"notes": [thread]},
            TypedDict("Notes", {"notes": Annotated[list, operator.add]}),
        )
    return one_node(lambda _: {"seen": interrupt("why?") if thread.startswith("e") else thread})


async def embed(texts):
    loops.add(asyncio.get_running_loop())
    return [[float("tea" in text), float("ski" in text)] for text in texts]


search = one_node(
    lambda _, runtime: {
        "seen": [runtime.store.search(("facts",), query="ski", limit=1)[0].key, len(loops)]
    }
)
models = one_node(lambda state: {"seen": type(state.get("plan")).__name__, "plan": Plan(days=3)})
auth = Auth()


@auth.authenticate
def authenticate(authorization):
    return authorization or "ada"


@auth.on
async def share(ctx, value):
    """Let all users share their data, which a project with ``aegra.json`` must declare."""


def tone(_):
    return JSONResponse(get_store().get(("settings",), "tone").value)


app = Starlette(routes=[Route("/tone", tone), Route("/calls", lambda _: JSONResponse(calls))])
