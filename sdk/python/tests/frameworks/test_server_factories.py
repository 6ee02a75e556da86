# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server builds graphs as their projects expect.

One project, in ``aegra.json``, has all patterns.
"""

from __future__ import annotations

import uuid

import pytest
from server_processes import Deployment

CONFIG = {
    "name": "factories",
    "graphs": {
        name: f"server_factories:{name}"
        for name in ("typed", "configured", "with_store", "by_thread", "search", "models")
    },
    "auth": {"path": "server_factories:auth"},
    "http": {"app": "server_factories:app"},
    "store": {"index": {"embed": "./embedding.py:embed", "dims": 2}},
    "checkpointer": {"path": "./missing.py:saver"},
}
SECRET = "the-secret-model"


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    with Deployment(folder := tmp_path_factory.mktemp("factories"), hawser, **CONFIG) as deployment:
        (folder / "langgraph.json").rename(folder / "aegra.json")
        (folder / ".env").write_text("LANGGRAPH_STRICT_MSGPACK=true")
        (folder / "embedding.py").write_text("from server_factories import embed")
        yield deployment.start("--replace-storage")


def seen(server, assistant, thread=None, **options):
    return server.sdk.runs.wait(thread, assistant, input={}, **options)["seen"]


def test_the_log_has_the_notes(server):
    log = server.log.read_text()
    assert "name in aegra.json has no effect" in log
    assert "Hawser replaces the project's own checkpointer" in log
    assert "Check that each handler returns a filter for the user" in log


@pytest.mark.parametrize(
    ("options", "region"),
    [
        ({"context": {"region": "north", "other": 1}}, "north"),
        ({"config": {"configurable": {"region": "east"}}}, "east"),
        ({}, "south"),
    ],
)
def test_a_factory_gets_a_typed_context(server, options, region):
    assert seen(server, "typed", **options) == [region, region]


def test_a_factory_gets_the_context_in_its_config_and_only_the_run_stores_it(server):
    thread, hawser = server.sdk.threads.create()["thread_id"], server.deployment.hawser
    context = {
        "model": SECRET,
        "thread_id": "other",
        "langgraph_auth_user_id": "eve",
        "__is_for_execution__": False,
    }
    assert seen(server, "configured", thread, context=context) == {
        "model": len(SECRET),
        "is_run": True,
        "user": "ada",
        "limit": 77,
    }
    names = [
        info.name
        for prefix in ("langgraph", "server/threads")
        for info in hawser.agents(f"{prefix}/{thread}")
    ]
    assert len(names) == 3  # the graph, its subgraph, and the record
    for agent in map(hawser.agent, names):
        stored = "".join(
            f"{agent.load(version=each.number, as_=bytes)} {each.labels}"
            for each in agent.versions()
        )
        assert "configured" in stored  # the graph's id shows that texts are visible
        assert SECRET not in stored, agent.name
    assert seen(server, "configured", thread)["model"] == 0


def test_the_context_replaces_only_the_configurable_of_the_assistant(server):
    assistant = server.sdk.assistants.create("configured", config={"configurable": {"model": "a"}})[
        "assistant_id"
    ]
    assert seen(server, assistant)["model"] == 1
    assert seen(server, assistant, context={"model": "bb"})["model"] == 2
    settings = seen(
        server, assistant, context={"model": "bb"}, config={"configurable": {"model": "ccc"}}
    )
    assert settings["model"] == 3


def test_get_store_in_a_factory_and_in_a_route(server):
    server.sdk.store.put_item(["settings"], "tone", {"is": "dry"})
    assert seen(server, "with_store") == [{"is": "dry"}, "InMemoryStore"]
    assert server.http.get("/tone").json() == {"is": "dry"}


def test_a_sync_node_searches_with_an_async_embedder_on_the_loop_of_the_server(server):
    for key in ("ski", "tea"):
        server.sdk.store.put_item(["facts"], key, {"text": f"likes {key}"})
    assert seen(server, "search") == ["ski", 1]


def test_the_strict_serializer_of_the_env_file_keeps_the_models_of_a_state(server):
    thread = server.sdk.threads.create()["thread_id"]
    server.sdk.runs.wait(thread, "models", input={})
    assert seen(server, "models", thread) == "Plan"


def test_a_list_builds_one_graph_for_similar_threads(server):
    ids = [first + str(uuid.uuid4())[1:] for first in "aaaaffe"]
    for thread in ids:
        server.sdk.runs.wait(thread, "by_thread", input={}, if_not_exists="create")
    before = server.http.get("/calls").json()["by_thread"]
    listed = server.sdk.threads.search(ids=ids)
    assert server.http.get("/calls").json()["by_thread"] - before == 3
    assert {thread["thread_id"]: thread for thread in listed} == {
        thread: server.sdk.threads.get(thread) for thread in ids
    }
