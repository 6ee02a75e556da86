# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A default assistant has two ids, and each namespace shows one of them."""

import asyncio
import contextlib
import time

import aged
import pytest
from langgraph_sdk.errors import ConflictError
from server_processes import Deployment

from hawserdb.aio import AsyncHawser
from hawserdb.langgraph.server._project.defaults import common_id, old_id
from hawserdb.langgraph.server._startup import has_common_ids
from hawserdb.langgraph.server._storage.records import ServerRecords
from model.node import Node

COMMON = "fe096781-5601-53d2-b2f6-0d3403f7e9ca"  # LangGraph's manual shows it for the graph "agent"
OLD = "6c9f7da2-9f5d-5089-bc11-841bbdd3162a"
NAMES = ("agent", COMMON, OLD)
LEAP_DAY = "7 3 29 2 *"
PROJECT = """
from typing import TypedDict
from langgraph.graph import START, StateGraph
from langgraph_sdk import Auth

class State(TypedDict):
    seen: str

def report(state, config):
    return {"seen": config["configurable"]["assistant_id"]}

graph = StateGraph(State).add_node(report).add_edge(START, "report").compile()
auth = Auth()

@auth.authenticate
async def identify():
    return "ada"

@auth.on.threads.create_run
async def note(ctx, value):
    value["metadata"]["seen"] = str(value["assistant_id"])
"""


@pytest.fixture
def node(tmp_path):
    with contextlib.closing(Node(tmp_path / "node")) as node:
        yield node


@pytest.fixture
def deployment(node, tmp_path):
    (tmp_path / "project.py").write_text(PROJECT)
    graphs = dict.fromkeys(("agent", "other"), "./project.py:graph")
    with Deployment(tmp_path, node, graphs=graphs, auth={"path": "./project.py:auth"}) as found:
        yield found


def ids_of_a_run(sdk, name):
    """Return the ids that a run's client, handler, graph and thread see."""
    thread = sdk.threads.create()["thread_id"]
    run = sdk.runs.create(thread, name, input={"seen": ""})
    in_graph = sdk.runs.join(thread, run["run_id"])["seen"]
    in_thread = sdk.threads.get(thread)["metadata"]["assistant_id"]
    return {run["assistant_id"], run["metadata"]["seen"], in_graph, in_thread}


def assert_all_names_mean(sdk, shown):
    assert [each["assistant_id"] for each in sdk.assistants.search(graph_id="agent")] == [shown]
    for name in NAMES:
        assert sdk.assistants.get(name)["assistant_id"] == shown
        assert ids_of_a_run(sdk, name) == {shown}
        assert sdk.crons.create(name, schedule=LEAP_DAY)["assistant_id"] == shown
        with pytest.raises(ConflictError):
            sdk.assistants.delete(name)
    sdk.crons.create("other", schedule=LEAP_DAY)
    assert [sdk.crons.count(assistant_id=name) for name in NAMES] == [3, 3, 3]
    labelled = [sdk.threads.create(metadata={"assistant_id": key}) for key in (COMMON, OLD)]
    for key in (COMMON, OLD):
        found = sdk.threads.search(metadata={"assistant_id": key})
        assert len(found) == sdk.threads.count(metadata={"assistant_id": key}) == 5
        assert {each["thread_id"] for each in labelled} < {each["thread_id"] for each in found}


def test_a_new_namespace_shows_the_common_id(deployment):
    sdk = deployment.start("--ttl", "600").sdk
    assert_all_names_mean(sdk, COMMON)
    for key in (COMMON, OLD):
        with pytest.raises(ConflictError):
            sdk.assistants.create("other", assistant_id=key)


def test_a_namespace_without_the_mark_keeps_the_old_id(deployment):
    """Releases up to 0.5.0 stored the project, and no mark."""
    graphs = dict.fromkeys(("agent", "other"), "./project.py:graph")
    deployment.hawser.agent("server/project").save({"graphs": graphs})
    sdk = deployment.start("--ttl", "600").sdk
    own = sdk.assistants.create("other", assistant_id=common_id("other"))
    assert_all_names_mean(sdk, OLD)
    for cron in sdk.crons.search(assistant_id=OLD):
        assert cron["payload"]["assistant_id"] in ("agent", OLD)

    # A stored assistant keeps a common id.
    assert sdk.assistants.get(own["assistant_id"]) == own
    assert ids_of_a_run(sdk, own["assistant_id"]) == {own["assistant_id"]}
    assert sdk.threads.count(metadata={"assistant_id": old_id("other")}) == 0
    assert sdk.assistants.update(own["assistant_id"], name="mine")["version"] == 2


@pytest.mark.parametrize(
    ("earlier", "expected"),
    [("langgraph/copied", True), ("server/project", False), ("server/threads/a", False)],
)
def test_concurrent_and_later_starts_agree(hawser, earlier, expected):
    async def start(client):
        records = ServerRecords(client, time.time)
        choice = await has_common_ids(records)
        await records.agent("project").save({}, overwrite=True)
        return choice

    async def choices():
        async with AsyncHawser(hawser.url, namespace=aged.namespace()) as client:
            await client.agent(earlier).save({})
            concurrent = await asyncio.gather(*(start(client) for _ in range(8)))
            return {*concurrent, await start(client)}

    assert asyncio.run(choices()) == {expected}
