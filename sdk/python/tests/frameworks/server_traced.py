# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A project that sets up OpenTelemetry, for test_server_traces.py."""

from __future__ import annotations

import pathlib
import threading
from typing import TypedDict

from langgraph.func import entrypoint, task
from langgraph.graph import START, StateGraph
from langgraph.types import RetryPolicy, interrupt
from langgraph_sdk import get_client
from span_files import SECRET, install_from_environment, tracer
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

install_from_environment()


class State(TypedDict):
    text: str


def sequence(*nodes):
    builder = StateGraph(State).add_sequence(nodes).add_edge(START, nodes[0].__name__)
    return builder.set_node_defaults(retry_policy=RetryPolicy(initial_interval=0, jitter=False))


def take(name):
    """Report whether the test has ordered a fault, which happens once."""
    try:
        pathlib.Path(name).unlink()
    except FileNotFoundError:
        return False
    return True


async def think(state):
    with tracer.start_as_current_span("chat"):
        return {"text": state["text"]}


def act(state):
    if take("hang"):
        threading.Event().wait()
    if take("fail"):
        raise ConnectionError(f"the key {SECRET} is unknown")
    with tracer.start_as_current_span("request"):
        return {}


def approve(state):
    return {"text": interrupt(state["text"])}


def refuse(state):
    raise ValueError(f"the key {SECRET} is unknown")


def call_inner(state):
    return inner.invoke(state)


async def delegate(state):
    return await get_client().runs.wait(None, "plain", input=state)


def broken_at_start(state):
    return {}


def broken_at_end(state):
    return {}


@task
async def lookup(state):
    return await think(state)


@entrypoint()
async def functional(state):
    return await lookup(state)


async def start_run(_):
    return JSONResponse(await get_client().runs.wait(None, "plain", input={"text": "hi"}))


inner = sequence(act).compile()
plain = sequence(think, act).compile()
approval = sequence(think, approve).compile()
failing = sequence(refuse).compile()
nested = sequence(call_inner, delegate).compile()
broken = sequence(broken_at_start, broken_at_end).compile()
app = Starlette(routes=[Route("/start", start_run, methods=["POST"])])
