# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The records of the LangGraph server declare from whose records they were made.

The model test checks that an erasure follows those declarations.
"""

from __future__ import annotations

import contextlib
import uuid

import pytest
from langgraph_sdk.errors import NotFoundError
from server_processes import GRAPHS, Deployment, say, texts
from wait import until

from hawserdb.langgraph.server._schema.attribution import MAX_TAGS, Attribution
from model.node import Node

CONFIG = {
    "graphs": {**GRAPHS, "creating": "server_owners:creating"},
    "auth": {"path": "server_owners:auth"},
}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with contextlib.closing(Node(tmp_path_factory.mktemp("node"))) as node:
        yield node


@pytest.fixture(scope="module")
def server(node, tmp_path_factory):
    with Deployment(tmp_path_factory.mktemp("owners"), node, **CONFIG) as deployment:
        yield deployment.start("--ttl", "600")


def attribution(server, name):
    return server.deployment.hawser.agent(name).load().get("attribution")


def tagged(server, tag):
    return {each.name for each in server.deployment.hawser.agents("langgraph", tags=[tag])}


def with_tags(*tags):
    return {"configurable": {"thread_tags": tags}}


def test_the_records_of_a_run_inherit_from_the_run_and_its_thread(server):
    thread = server.sdk.threads.create(metadata={"team": [7, "red"]})["thread_id"]
    result = server.sdk.runs.wait(
        thread, "creating", input=say("a"), metadata={"user": "ann"}, config=with_tags("vip")
    )
    inherited = [attribution(server, name) for name in texts(result)[1:]]
    assert inherited == 4 * [["team=7", "team=red", "user=ann", "vip"]]


def test_an_attribution_gives_no_access(server):
    ann = server.deployment.client(server, Authorization="ann")
    options = {"input": say("a"), "metadata": {"owner": "ann"}, "on_completion": "keep"}
    thread = server.sdk.runs.create(None, "chat", **options)["thread_id"]
    assert attribution(server, f"server/threads/{thread}") == ["owner=ann"]
    assert ann.threads.search() == []
    with pytest.raises(NotFoundError):
        ann.threads.get(thread)
    assert "owner" not in str(server.sdk.threads.get(thread))


def test_a_run_does_not_become_an_owner_of_an_existing_thread(server):
    thread = server.sdk.threads.create(metadata={"user": "bob"})["thread_id"]
    server.sdk.runs.wait(thread, "chat", input=say("a"), metadata={"user": "ann", "team": "red"})
    assert attribution(server, f"server/threads/{thread}") == ["user=ann"]
    child = texts(server.sdk.runs.wait(thread, "creating", input=say("b")))[-1]
    assert attribution(server, child) == ["user=bob"]
    assert server.deployment.hawser.agent(child).load()["contributors"] == ["user=ann"]


@pytest.mark.parametrize("write", ["run", "edit"])
def test_a_thread_inherits_from_the_source_of_its_forked_checkpoints(node, server, write):
    sdk, namespace = server.sdk, server.deployment.hawser.namespace
    source = sdk.threads.create(metadata={"user": "ann"})["thread_id"]
    sdk.runs.wait(source, "chat", input=say("a"))
    fork = sdk.threads.create(metadata={"user": "support"}, graph_id="chat")["thread_id"]
    node.cli("agent", "fork", f"langgraph/{source}", f"langgraph/{fork}", "--namespace", namespace)
    if write == "run":
        sdk.runs.wait(fork, "chat", input=say("b"))
    else:
        sdk.threads.update_state(fork, say("b"))
    assert attribution(server, f"server/threads/{fork}") == ["user=ann"]


def test_a_cron_has_only_its_present_thread_tags(server):
    crons = server.sdk.crons
    cron = crons.create("chat", schedule="7 3 29 2 *", config=with_tags("user=ann"))["cron_id"]
    crons.update(cron, config=with_tags("user=bob"))
    assert attribution(server, f"server/crons/{cron}") == ["user=bob"]


def test_checkpoints_name_their_own_thread_and_keep_their_other_tags(server):
    sdk, tag = server.sdk, f"user={uuid.uuid4()}"
    thread = sdk.threads.create()["thread_id"]
    sdk.runs.wait(thread, "nested", input=say("a"), config=with_tags(tag))
    sdk.runs.wait(thread, "nested", input=say("b"))
    copy = sdk.threads.copy(thread)["thread_id"]
    assert tagged(server, tag) == {f"langgraph/{thread}", f"langgraph/{copy}"}
    for key in (thread, copy):
        names = {each.name for each in server.deployment.hawser.agents(f"langgraph/{key}")}
        assert len(names) > 1
        assert tagged(server, f"thread:{key}") == names


def test_an_attribution_drops_whole_keys_at_its_limit():
    record = {}
    Attribution.of({"user": "ann", "file": list(range(MAX_TAGS))}).add_to(record, {})
    assert record == {"attribution": ["user=ann"]}


def test_a_cron_skips_an_assistant_that_another_user_has_replaced(node, server):
    bob = server.deployment.client(server, Authorization="bob")
    key = bob.assistants.create("chat")["assistant_id"]
    bob.crons.create(key, schedule="0 * * * *", input=say("a"))
    server.sdk.assistants.delete(key)
    server.sdk.assistants.create("creating", assistant_id=key, metadata={"owner": "bob"})
    node.advance(3600)
    until(lambda: "replaced its assistant" in server.log.read_text())
