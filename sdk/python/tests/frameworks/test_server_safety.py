# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Approvals and repairs give the results of plain LangGraph.

That holds with every durability, and in the forms that frontends send.
"""

from __future__ import annotations

import subprocess
import sys

import httpx
import pytest
import server_safety
from langgraph.graph import StateGraph
from langgraph_sdk import get_sync_client
from server_processes import Deployment, say, texts
from test_server_results import TURN, Chat, error_of
from wait import until

from hawserdb.langgraph import HawserSaver

NAMES = [name for name, value in vars(server_safety).items() if isinstance(value, StateGraph)]


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    graphs = {name: f"server_safety:{name}" for name in NAMES}
    with Deployment(tmp_path_factory.mktemp("safety"), hawser, graphs=graphs) as deployment:
        yield deployment.start("--ttl", "30")


@pytest.mark.parametrize("repeats_messages", [False, True])
def test_an_answer_may_repeat_the_state_and_its_question(server, repeats_messages):
    chat = Chat(server, "mail")
    messages = chat.run(say("write"))["messages"]
    with pytest.raises(httpx.HTTPStatusError, match="new message"):
        chat.run({"messages": [*messages, *say("and sign")["messages"]]}, command={"resume": "yes"})
    state = {
        "messages": messages if repeats_messages else [],
        "tools": [],
        "copilotkit": {"actions": []},
    }
    assert texts(chat.run(state, command={"resume": "yes", "interruptEvent": "send it?"})) == [
        "write",
        "you said yes",
    ]


@pytest.mark.parametrize("stop", [{"interrupt_before": ["pay"]}, {"interrupt_after": ["write"]}])
@pytest.mark.parametrize("is_edited", [False, True])
def test_a_second_tab_does_not_pass_a_breakpoint_again(server, stop, is_edited):
    chat = Chat(server, "transfer")
    chat.run({"name": chat.id}, **stop)
    if is_edited:
        chat.sdk.threads.update_state(chat.id, {"draft": "edited"})
    for approvals in (1, 2):
        shown = chat.state()["checkpoint"]
        chat.run(checkpoint=shown)
        chat.run(checkpoint=shown)  # goes back, and asks again
        assert len(chat.payments) == approvals
        # Without this label, a takeover of that run would pass the breakpoint.
        saved = server.deployment.hawser.agent(f"langgraph/{chat.id}").show().version
        assert "breakpoint" in saved.labels
        assert (chat.state()["next"], chat.sdk.threads.get(chat.id)["status"]) == (
            ["pay"],
            "interrupted",
        )


@pytest.mark.parametrize("origin", ["copy", "0.4.0"])
def test_an_inherited_breakpoint_is_passed_once(server, origin):
    chat = Chat(server, "transfer")
    chat.run({"name": chat.id}, interrupt_before=["pay"])
    if origin == "copy":
        thread_id = chat.sdk.threads.copy(chat.id)["thread_id"]
    else:
        thread_id, agent = chat.id, server.deployment.hawser.agent(f"server/threads/{chat.id}")
        agent.save({name: value for name, value in agent.load().items() if name != "breakpoints"})
    shown = chat.sdk.threads.get_state(thread_id)["checkpoint"]
    for _ in range(2):
        chat.sdk.runs.wait(thread_id, "transfer", checkpoint=shown)
    assert len(chat.payments) == 1


def test_a_second_tab_is_refused_while_the_approval_is_open(server):
    chat = Chat(server, "transfer")
    chat.run({"name": chat.id}, interrupt_before=["pay"])
    shown = chat.state()["checkpoint"]
    chat.sdk.runs.create(chat.id, "transfer", checkpoint=shown, after_seconds=3600)
    with pytest.raises(httpx.HTTPStatusError, match="409 Conflict"):
        chat.run(checkpoint=shown)


def test_a_run_from_a_checkpoint_without_a_breakpoint_repeats_its_nodes(server):
    chat = Chat(server, "transfer")
    chat.run({"name": chat.id}, interrupt_before=["write"])
    chat.run()
    chat.run(checkpoint=chat.state()["parent_checkpoint"])
    assert len(chat.payments) == 2


@pytest.mark.parametrize("durability", ["sync", "exit"])
def test_time_travel_to_a_breakpoint_keeps_its_edits(server, durability):
    chat = Chat(server, "transfer")
    chat.run({"name": chat.id}, interrupt_before=["pay"], durability=durability)
    stop = chat.state()["checkpoint"]
    chat.run(durability=durability)
    fork = chat.sdk.threads.update_state(chat.id, {"answers": ["forked"]}, checkpoint=stop)[
        "checkpoint"
    ]
    chat.run(checkpoint=fork, durability=durability)
    chat.run(checkpoint=stop, command={"update": {"answers": ["updated"]}}, durability=durability)
    assert chat.state()["next"] == ["pay"]
    chat.run(durability=durability)
    assert chat.payments == ["[]", "['forked']", "['updated']"]


@pytest.mark.parametrize("graph", ["draft", "nested"])
def test_an_unused_answer_fails_a_run_that_saves_at_its_exit(server, graph):
    chat = Chat(server, graph)
    chat.ask()
    assert chat.answer("yes", durability="exit")["answers"] == [["first", "yes"]]
    chat.ask()
    if graph == "nested":
        chat.edit_subgraph({"draft": "harmless"}, as_node="write")
    error = error_of(
        chat.run(command={"resume": "no", "update": {"draft": "harmless"}}, durability="exit")
    )
    assert error == "UnusedAnswer"


@pytest.mark.parametrize("graph", ["trip", "nested_trip", "delta_trip", "transcript_trip"])
def test_a_run_that_saves_at_its_exit_loses_only_a_rejected_step(server, graph):
    chat = Chat(server, graph)
    chat.run(say("a"), durability="exit")
    # Deltas follow an empty checkpoint.
    assert len(chat.sdk.threads.get_history(chat.id)) == (2 if graph == "delta_trip" else 1)
    assert error_of(chat.run(say("bad result"), durability="exit")) == "ValidationError"
    assert chat.read_everything() == ["a", *TURN, "bad result"]
    [question] = chat.run(say("ask"), durability="exit")["__interrupt__"]
    assert error_of(chat.run({"budget": "plenty"}, durability="exit")) == "ValidationError"
    assert texts(chat.answer({question["id"]: "yes"}, durability="exit")) == [
        "a",
        *TURN,
        "bad result",
        "ask",
        *TURN,
    ]


@pytest.mark.parametrize("graph", ["trip", "delta_trip", "transcript_trip"])
def test_a_rejected_last_result_does_not_take_its_run_with_it(server, graph):
    chat = Chat(server, graph)
    chat.run(say("bad end"), durability="exit")
    assert error_of(chat.run(say("a"), durability="exit")) == "ValidationError"
    assert texts(chat.run(say("a"), durability="exit")) == ["bad end", "planned", "a", *TURN]


@pytest.mark.parametrize("graph", ["session", "parallel_session", "nested_session"])
def test_another_attempt_keeps_an_untracked_counter(server, graph):
    chat = Chat(server, graph)
    assert chat.run({"name": chat.id, "given": {"calls": 2}})["seen"] == [{"calls": 2}]
    assert (server.deployment.folder / f"failed-{chat.id}").exists()


@pytest.mark.parametrize("graph", ["session", "parallel_session", "nested_session", "sent_session"])
def test_another_attempt_fails_without_any_other_untracked_value(server, graph):
    chat = Chat(server, graph)
    error = chat.run({"name": chat.id, "given": "walrus"})["__error__"]
    assert (error["error"], "untracked values value" in error["message"]) == (
        "UntrackedValueLost",
        True,
    )
    saved = HawserSaver(server.deployment.hawser).list({"configurable": {"thread_id": chat.id}})
    assert "walrus" not in str([each.checkpoint.get("hawser_untracked") for each in saved])
    # As plain LangGraph continues after a crash.
    assert chat.run()["seen"] == ([] if graph == "sent_session" else [None])


def test_another_attempt_takes_an_untracked_value_from_its_request(server):
    chat = Chat(server, "given_session")
    assert chat.run({"name": chat.id, "value": {"keys": ["walrus"]}})["seen"] == [
        {"keys": ["walrus"]}
    ]
    chat = Chat(server, "asking_session")
    chat.ask()
    assert chat.run(command={"resume": "yes", "update": {"value": "walrus"}})["seen"] == ["walrus"]
    chat = Chat(server, "changed_session")
    assert error_of(chat.run({"name": chat.id, "value": ["walrus"]})) == "UntrackedValueLost"


def test_another_attempt_needs_no_private_value_of_a_finished_subagent(server):
    chat = Chat(server, "finished_session")
    assert chat.run({"name": chat.id, "given": "walrus"})["seen"] == ["walrus"]
    assert (server.deployment.folder / f"failed-{chat.id}").exists()


@pytest.mark.full
def test_a_shutdown_stops_a_run_unless_it_would_lose_a_value(hawser, tmp_path):
    graphs = {name: f"server_safety:{name}" for name in ("held_session", "held_send")}
    with Deployment(tmp_path, hawser, graphs=graphs) as deployment:
        old, runs = deployment.start("--ttl", "30", "--grace", "300"), []
        cases = [
            ("held_session", 2, "sync"),
            ("held_session", 2, "exit"),
            ("held_session", "walrus", "sync"),
            ("held_send", 0, "sync"),
        ]
        for graph, given, durability in cases:
            thread, hold = old.sdk.threads.create()["thread_id"], deployment.hold()
            run = old.sdk.runs.create(
                thread, graph, input={"name": hold.text, "given": given}, durability=durability
            )
            hold.await_workers()
            runs.append((run, hold))
        old.terminate()
        until(lambda: old.http.get("/ok").status_code == 503)
        for _, hold in runs:
            hold.release()
        old.wait(120)
        new = deployment.start("--ttl", "30")
        seen = [new.sdk.runs.join(run["thread_id"], run["run_id"]).get("seen") for run, _ in runs]
        assert seen == [[2, new.pid], [2, new.pid], ["walrus", old.pid], ["walrus", old.pid]]


@pytest.mark.full
def test_an_embedded_server_lets_a_long_node_finish(hawser, tmp_path):
    with Deployment(tmp_path, hawser, graphs={"slow": "server_safety:slow"}) as deployment:
        hold, factory = deployment.hold(), "hawserdb.langgraph.server:create_app"
        process = deployment.spawn(command=[sys.executable, "-m", "uvicorn", "--factory", factory])
        with get_sync_client(url=process.await_url(), api_key=None) as sdk:
            thread = sdk.threads.create()["thread_id"]
            sdk.runs.create(thread, "slow", input={"name": hold.text})
        hold.await_workers()
        process.terminate()
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(30)  # longer than the command's grace period
        hold.release()
        process.wait(120)
        saved = HawserSaver(deployment.hawser).get_tuple({"configurable": {"thread_id": thread}})
        assert saved.checkpoint["channel_values"]["draft"] == "finished"
