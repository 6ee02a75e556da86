# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server sends a long list while it reads that list."""

from __future__ import annotations

import asyncio
import functools
import json
import random
import uuid

import pytest
import server_graphs
from starlette.exceptions import HTTPException

from hawserdb._store import several as _several
from hawserdb.errors import Unavailable
from hawserdb.langgraph._checkpoints import listing as _listing
from hawserdb.langgraph.server._common import response as _response
from hawserdb.langgraph.server._common.response import ListResponse
from hawserdb.langgraph.server._graph.saver import ServerSaver
from hawserdb.langgraph.server._graph.stepwise import states_of

ITEM = {"text": "é" * 20}


@pytest.fixture
def sent(monkeypatch):
    """The ASGI messages of a response that begins after its second item."""
    monkeypatch.setattr(_response, "MAX_BUFFERED", 60)
    monkeypatch.setattr(_response, "MAX_WRITE", 7)
    return []


def respond(sent, count, error=None):
    """Send a list. Return the number of messages that were sent before each item was produced."""
    progress = []

    async def items():
        for _ in range(count):
            progress.append(len(sent))
            yield ITEM
        if error:
            raise error

    async def send(message):
        sent.append(message)

    asyncio.run(ListResponse(items())({"type": "http", "path": "/list"}, None, send))
    return progress


def body_of(sent):
    return b"".join(message["body"] for message in sent[1:])


@pytest.mark.parametrize("count", [0, 1, 2, 5])
def test_a_list_is_complete(sent, count):
    respond(sent, count)
    assert json.loads(body_of(sent)) == [ITEM] * count
    assert not sent[-1].get("more_body")
    assert dict(sent[0]["headers"])[b"content-type"] == b"application/json"


def test_a_long_list_sends_each_item_before_it_produces_the_next(sent):
    first, second, third, fourth = respond(sent, 4)
    assert 0 == first == second < third < fourth


@pytest.mark.parametrize("error", [Unavailable("no node"), HTTPException(404), KeyError("bug")])
def test_an_error_in_a_short_list_precedes_the_response(sent, error):
    with pytest.raises(type(error)):
        respond(sent, 1, error)
    assert not sent


@pytest.mark.parametrize("error", [Unavailable("no node"), HTTPException(404)])
def test_an_error_in_a_long_list_leaves_the_body_and_the_json_incomplete(sent, error):
    respond(sent, 3, error)
    assert sent[-1]["more_body"]
    with pytest.raises(json.JSONDecodeError):
        json.loads(body_of(sent))


@pytest.fixture(scope="module")
def thread(hawser):
    """A graph, and the config of a thread that has three runs and waits in a subgraph."""
    graph = server_graphs.nested.compile(checkpointer=ServerSaver(hawser))
    config = {"configurable": {"thread_id": str(uuid.uuid4())}}
    for _ in range(3):
        graph.invoke({"name": "history"}, config)
    return graph, config


def history_of(graph, config, **options):
    return functools.partial(graph.aget_state_history, config, **options)


def test_a_stepwise_history_equals_that_of_langgraph(thread):
    graph, config = thread
    states = list(graph.get_state_history(config))
    subgraph = states[0].tasks[0].state

    async def read(config, options):
        steps = states_of(history_of(graph, config, **options))
        return [state async for some in steps for state in some]

    for where, options in [
        (config, {}),
        (config, {"limit": 3}),
        (config, {"before": states[1].config, "limit": 2}),
        (config, {"filter": {"source": "input"}}),
        (states[2].config, {}),
        (subgraph, {}),
    ]:
        expected = list(graph.get_state_history(where, **options))
        assert expected
        assert asyncio.run(read(where, options)) == expected


def test_a_history_loads_large_checkpoints_one_at_a_time(thread, monkeypatch):
    loaded, load = [], _listing.load_states

    def counted(hawser, wanted, carried):
        loaded.extend(wanted)
        return load(hawser, wanted, carried)

    monkeypatch.setattr("hawserdb.langgraph.saver.load_states", counted)
    monkeypatch.setattr(_listing, "BATCH_SIZE", 1)
    monkeypatch.setattr(_listing, "BATCH_STATES", 0)

    async def read():
        return [len(loaded) async for states in states_of(history_of(*thread, limit=4)) if states]

    assert asyncio.run(read()) == [1, 2, 3, 4]


def test_a_listing_loads_similar_large_checkpoints_as_deltas(hawser, monkeypatch):
    saver, config = ServerSaver(hawser), {"configurable": {"thread_id": str(uuid.uuid4())}}
    graph = server_graphs.nested.compile(checkpointer=saver)
    graph.invoke({"name": random.Random(1).randbytes(50_000).hex()}, config)
    for _ in range(12):
        graph.update_state(config, None)
    root = {"configurable": {**config["configurable"], "checkpoint_ns": ""}}
    expected, responses, parts = list(saver.list(root, limit=10)), [], _several._parts

    def measured(body, count):
        responses.append(len(body))
        return parts(body, count)

    monkeypatch.setattr(_several, "_parts", measured)
    monkeypatch.setattr(_listing, "BATCH_SIZE", 1)
    assert list(saver.list(root, limit=10)) == expected
    assert len(expected) == 10
    assert len(responses) == 1
    assert responses[0] < 200_000
