# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server with the operators' tools, and after failures of its cluster or graphs."""

from __future__ import annotations

import contextlib
import json
import uuid

import pytest
from langgraph.graph import MessagesState, StateGraph
from langgraph.types import interrupt
from langgraph_sdk.errors import ConflictError
from server_processes import Deployment, say, texts, turns
from wait import until

from hawserdb import HawserError
from hawserdb.langgraph import HawserSaver
from model.node import Node


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with contextlib.closing(Node(tmp_path_factory.mktemp("node"))) as node:
        yield node


@pytest.fixture(scope="module")
def server(node, tmp_path_factory):
    with Deployment(tmp_path_factory.mktemp("operations"), node) as deployment:
        yield deployment.start()


@pytest.fixture
def thread(server):
    return server.sdk.threads.create()["thread_id"]


def waiting(server, thread):
    return server.deployment.hawser.call(
        "GET", "waiting", query={"prefix": f"langgraph/{thread}"}
    ).json()["waiting"]


@pytest.mark.parametrize("origin", ["run", "copy", "saver"])
def test_the_console_lists_a_question_and_refuses_its_answer(server, origin):
    sdk, hawser, thread = server.sdk, server.deployment.hawser, str(uuid.uuid4())
    if origin == "saver":
        builder = (
            StateGraph(MessagesState)
            .add_node("ask", lambda _: interrupt("first?"))
            .set_entry_point("ask")
        )
        builder.compile(HawserSaver(hawser)).invoke(
            say("hi"), {"configurable": {"thread_id": thread}}
        )
        sdk.threads.create(thread_id=thread, graph_id="approval")
    else:
        sdk.runs.wait(thread, "approval", input=say("hi"), if_not_exists="create")
    if origin == "copy":
        thread = sdk.threads.copy(thread)["thread_id"]
    for question in ("first?", "second?"):
        [found] = waiting(server, thread)
        assert found["text"] == question
        with pytest.raises(HawserError, match="LangGraph server"):
            hawser.call(
                "POST",
                f"answers/{found['agent']}",
                body=json.dumps({"version": found["number"], "answer": "no"}).encode(),
            )
        values = sdk.runs.wait(thread, "approval", command={"resume": "yes"})
    assert (values["answers"], waiting(server, thread)) == (["yes", "yes"], [])


def test_a_task_without_output_closes_its_question(server, thread):
    first, second = server.sdk.runs.wait(thread, "pair", input=say("hi"))["__interrupt__"]
    assert server.sdk.runs.wait(thread, "pair", command={"resume": {first["id"]: "yes"}})[
        "__interrupt__"
    ] == [second]
    assert "__interrupt__" not in server.sdk.runs.wait(thread, "pair", command={"resume": "yes"})


def test_a_malformed_message_leaves_its_thread_readable(server, thread):
    server.sdk.runs.wait(thread, "chat", input=say("a"))
    response = server.http.post(f"/threads/{thread}/state", json={"values": {"messages": [3]}})
    assert response.status_code == 422
    parts = list(server.sdk.runs.stream(thread, "chat", input={"messages": [{"text": "b"}]}))
    assert parts[-1].event == "error"
    in_thread = texts(server.sdk.threads.get(thread)["values"])
    in_state = texts(server.sdk.threads.get_state(thread)["values"])
    assert in_thread == in_state == turns("a")
    assert texts(server.sdk.runs.wait(thread, "chat", input=say("c"))) == turns("a", "c")


def test_a_failing_factory_fails_no_search(server, thread):
    assert list(server.sdk.runs.stream(thread, "factory", input=say("a")))[-1].event == "error"
    [found] = server.sdk.threads.search(ids=[thread])
    assert (found["status"], found["values"]) == ("error", None)
    assert "the graph cannot read the thread" in found["error"]["message"]


def test_an_answer_counts_although_its_node_has_failed(server, thread):
    server.sdk.runs.wait(thread, "approval", input=say("hi"))
    (server.deployment.folder / "fail-yes").touch()
    parts = list(server.sdk.runs.stream(thread, "approval", command={"resume": "yes"}))
    assert parts[-1].event == "error"
    with pytest.raises(ConflictError, match="without input"):
        server.sdk.runs.create(thread, "approval", command={"resume": "no"})
    assert server.sdk.runs.wait(thread, "approval")["__interrupt__"][0]["value"] == "second?"
    assert server.sdk.runs.wait(thread, "approval", command={"resume": "later"})["answers"] == [
        "yes",
        "later",
    ]


def test_outages_during_a_long_node_are_no_crashes(node, server, thread):
    hold = server.deployment.hold()
    run = server.sdk.runs.create(thread, "chat", input=say(hold.text))["run_id"]
    for _ in range(3):
        hold.await_workers()
        node.kill()
        until((cancelled := server.deployment.folder / f"cancelled-{hold.text}").exists)
        cancelled.unlink()
        (server.deployment.folder / f"{hold.text}.{server.pid}").unlink()
        node.restart()
    hold.release()
    assert texts(server.sdk.runs.join(thread, run)) == turns(hold.text)


def test_a_restore_continues_open_and_interrupted_runs(node, server, thread):
    sdk, hold, asking = server.sdk, server.deployment.hold(), str(uuid.uuid4())
    sdk.runs.wait(asking, "approval", input=say("hi"), if_not_exists="create")
    runs = [
        sdk.runs.create(thread, "nested", input=say(text))["run_id"]
        for text in ("a", hold.text, "c")
    ]
    hold.await_workers()
    # The process keeps its subgraph and the item in memory.
    cached = sdk.threads.create()["thread_id"]
    sdk.runs.wait(cached, "nested", input=say("a"))
    sdk.store.put_item(["restored"], "a", {})
    archive = node.backup()
    sdk.runs.wait(asking, "approval", command={"resume": "after the backup"})
    hold.release()
    sdk.runs.wait(thread, "nested", input=say("after the backup"))
    node.restore(archive)
    assert texts(list(sdk.runs.join_stream(thread, runs[-1]))[-1].data) == turns(
        "a", hold.text, "c"
    )
    assert texts(list(sdk.runs.join_stream(thread, runs[0]))[-1].data) == turns("a")
    assert texts(sdk.runs.wait(cached, "nested", input=say("b"))) == turns("a", "b")
    sdk.store.put_item(["restored"], "b", {})
    assert len(sdk.store.search_items(["restored"])["items"]) == 2
    assert asking in [each["thread_id"] for each in sdk.threads.search(status="interrupted")]
    sdk.runs.wait(asking, "approval", command={"resume": "yes"})
    assert sdk.runs.wait(asking, "approval", command={"resume": "no"})["answers"] == ["yes", "no"]


def test_operators_see_failed_threads_and_the_backlog(node, tmp_path):
    with Deployment(tmp_path, node) as deployment:
        server, hawser = deployment.start(), deployment.hawser
        thread = server.sdk.threads.create()["thread_id"]
        list(server.sdk.runs.stream(thread, "chat", input=say("fail")))
        assert thread in node.cli(
            "agent",
            "list",
            "server/threads",
            "--tag",
            "status:error",
            "--namespace",
            hawser.namespace,
        )
        server.sdk.runs.create(thread, "chat", input=say(deployment.hold().text))
        server.kill()
        until(
            lambda: (
                [
                    each["prefix"]
                    for each in hawser.call("GET", "queues").json()["queues"]
                    if each["due"]
                ]
                == ["server/work"]
            )
        )


def test_a_fork_that_becomes_a_thread_inherits_its_attribution(node, server):
    sdk, db, fork = server.sdk, server.deployment.hawser, str(uuid.uuid4())
    thread = sdk.threads.create(metadata={"user": "ann"})["thread_id"]
    sdk.runs.wait(thread, "chat", input=say("a"), config={"configurable": {"thread_tags": ["vip"]}})
    names = f"langgraph/{thread}", f"langgraph/{fork}"
    node.cli("agent", "fork", *names, "--namespace", db.namespace)
    sdk.runs.wait(fork, "chat", input=say("b"), if_not_exists="create")
    assert db.agent(f"server/threads/{fork}").load()["attribution"] == ["user=ann"]
    assert set(db.agent(f"langgraph/{fork}").show().version.tags) == {"vip", f"thread:{fork}"}


def test_an_erasure_names_a_thread_and_its_copy_whose_tags_were_replaced(node, server, thread):
    sdk, namespace = server.sdk, ("--namespace", server.deployment.hawser.namespace)
    for tag in ("person=ann", "person=bob"):
        config = {"configurable": {"thread_tags": [tag]}}
        sdk.runs.wait(thread, "chat", input=say(tag), config=config)
    copy = sdk.threads.copy(thread)["thread_id"]  # no version of the copy has the first tag
    names = {f"server/threads/{each}" for each in (thread, copy)}
    erase = "agent", "delete", "--purge", "--dry-run", "-o", "json", *namespace
    for tag, wanted in {"person=ann": names, "person=bob": set(), "person=cy": set()}.items():
        report = json.loads(node.cli(*erase, "--tag", tag))
        assert names.intersection(report.get("unattributed", [])) == wanted, tag
