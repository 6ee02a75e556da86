# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A run of the LangGraph server continues only on code that can continue it.

The model test has the deploys with several processes.
"""

from __future__ import annotations

import contextlib

import pytest
from langgraph_sdk.errors import ConflictError, PermissionDeniedError
from server_processes import TIMEOUT, Deployment, command
from test_server_results import Chat, error_of
from wait import until

DEFERRALS = ("postponed", "advanced", "postponed_join", "advanced_join")
MISSING = {
    **dict.fromkeys(DEFERRALS, "the earlier value of defer"),
    "successor": "the node 'pay'",
    "deferred": "the node 'pay'",
    "joined": "edges to the node 'ask'",
    "caught": "the node 'ask' of the subgraph in 'call'",
    "remembering": "the node 'ask' of the subgraph in 'call'",
    "functional": "the node 'flow'",
}
WAIVED = ("waived", "waived_inside", "waived_task")
OTHERS = ("waived_beside", "smaller_state", "stopped", "misdirected", "billing", "delegating")
NAMES = (*MISSING, *WAIVED, *OTHERS, "nested", "partial", "misspelled", "routed", "routed_inside")
CONFIG = {
    "graphs": {name: f"server_deploys:{name}" for name in NAMES},
    "auth": {"path": "server_deploys:auth"},
}


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    with Deployment(tmp_path_factory.mktemp("deploys"), hawser, **CONFIG) as deployment:
        yield deployment.start("--ttl", "600", "--deploy-timeout", "0.001")


@contextlib.contextmanager
def new_code(server):
    file = server.deployment.folder / "new"
    file.touch()
    try:
        yield
    finally:
        file.unlink()


def notes(chat):
    file = chat.server.deployment.folder / chat.id
    return file.read_text().split() if file.exists() else []


def status(chat):
    return chat.sdk.threads.get(chat.id)["status"]


@pytest.mark.parametrize("durability", ["sync", "exit"])
@pytest.mark.parametrize("graph", MISSING)
def test_a_run_names_the_missing_part_and_continues_after_a_rollback(server, graph, durability):
    chat = Chat(server, graph)
    [question] = chat.ask()
    with new_code(server):
        assert MISSING[graph] in chat.answer("yes", durability=durability)["__error__"]["message"]
        assert [each["id"] for each in chat.state()["interrupts"]] == [question]
        assert (status(chat), notes(chat)) == ("interrupted", [])
    chat.answer({question: "yes"})
    assert (status(chat), notes(chat)) == ("idle", ["paid"])


@pytest.mark.parametrize("graph", ["successor", "deferred", "remembering", *DEFERRALS])
def test_new_input_discards_a_missing_node_permanently(server, graph):
    chat = Chat(server, graph)
    chat.ask()
    with new_code(server):
        chat.ask()
        chat.answer("yes")
        assert chat.sdk.threads.get_history(chat.id, limit=100)
    chat.run()
    assert (chat.state()["next"], notes(chat)) == ([], ["paid"])


@pytest.mark.parametrize("graph", ["successor", "remembering"])
def test_the_thread_protocol_can_leave_a_question_that_no_code_continues(server, graph):
    chat = Chat(server, graph)
    [question] = chat.ask()

    def start():
        response = command(server, chat.id, "run.start", assistant_id=graph, input={"answers": []})
        return chat.sdk.runs.join(chat.id, response.json()["result"]["run_id"])

    with new_code(server):
        assert error_of(start()) == "GraphChanged"
        assert start()["__interrupt__"][0]["id"] != question


@pytest.mark.parametrize(
    ("graph", "durability", "is_edited"),
    [
        ("routed", "sync", False),
        ("routed", "exit", False),
        ("routed", "sync", True),
        ("routed_inside", "sync", False),
        ("routed_inside", "exit", False),
    ],
)
def test_a_run_needs_the_removed_node_that_it_selects(server, graph, durability, is_edited):
    chat = Chat(server, graph)
    chat.ask()
    if is_edited:
        chat.sdk.threads.update_state(chat.id, {"answers": []})
    with new_code(server):
        result = chat.answer("yes", durability=durability)
        assert "the node 'pay'" in result["__error__"]["message"]
        assert (error_of(chat.run()), status(chat)) == ("GraphChanged", "error")
    assert chat.run()["answers"] == ["yes"]
    assert (status(chat), notes(chat)) == ("idle", ["paid"])


def test_an_edit_moves_a_thread_to_a_renamed_node_only_on_request(server):
    chat = Chat(server, "stopped")
    chat.run({"name": chat.id})
    with new_code(server):
        assert (error_of(chat.run()), status(chat)) == ("GraphChanged", "interrupted")
        with pytest.raises(ConflictError, match="'pay'"):
            chat.sdk.threads.update_state(chat.id, {"answers": []})
        chat.sdk.threads.update_state(chat.id, {"answers": []}, as_node="prepare")
        chat.run()
    assert (chat.state()["next"], notes(chat)) == ([], ["paid"])


def test_an_edit_of_a_subgraph_keeps_a_missing_node(server):
    chat = Chat(server, "nested")
    chat.ask()
    with new_code(server), pytest.raises(ConflictError, match="'ask' of the subgraph"):
        chat.edit_subgraph({"answers": []})
    assert chat.answer("yes")["answers"] == ["yes"]


def test_an_edit_keeps_a_node_that_a_factory_builds_only_for_runs(server):
    chat = Chat(server, "partial")
    chat.ask()
    with pytest.raises(ConflictError, match="whole graph"):
        chat.sdk.threads.update_state(chat.id, {"answers": []}, as_node="prepare")
    assert chat.answer("yes")["answers"] == ["yes"]


@pytest.mark.parametrize("graph", WAIVED)
def test_no_node_starts_after_an_ignored_answer(server, graph):
    chat = Chat(server, graph)
    chat.ask()
    with new_code(server):
        assert (error_of(chat.answer("no")), status(chat)) == ("UnusedAnswer", "error")
        with pytest.raises(ConflictError):
            chat.sdk.runs.create(chat.id, graph, command={"resume": "no"})
    assert (chat.state()["interrupts"], notes(chat)) == ([], [])
    agent = server.deployment.hawser.agent(f"server/threads/{chat.id}")
    records = (agent.load(version=each.number) for each in agent.versions())
    assert any(entry.get("has_unused_answer") for record in records for entry in record["open"])


@pytest.mark.parametrize("durability", ["sync", "exit"])
@pytest.mark.parametrize("graph", WAIVED)
def test_no_later_run_continues_after_an_ignored_answer(server, graph, durability):
    chat = Chat(server, graph)
    chat.ask()
    with new_code(server):
        chat.answer("no", durability=durability)
    named = {"checkpoint": chat.state()["checkpoint"]}
    for options in ({}, named, {"command": {"update": {"answers": []}}}):
        assert (error_of(chat.run(**options)), status(chat)) == ("UnusedAnswer", "error")
    copy = chat.sdk.threads.copy(chat.id)["thread_id"]
    assert error_of(chat.sdk.runs.wait(copy, graph, raise_error=False)) == "UnusedAnswer"
    assert chat.ask()
    assert notes(chat) == []
    assert (error_of(chat.answer("yes")), status(chat)) == (None, "idle")


def test_only_an_edit_with_as_node_replaces_an_ignored_answer(server):
    chat = Chat(server, "waived")
    chat.ask()
    with new_code(server):
        chat.answer("yes")
        stop = chat.state()["checkpoint"]
        for _ in range(2):
            edit = chat.sdk.threads.update_state(chat.id, {"answers": []})["checkpoint"]
        for checkpoint in (None, stop, edit):
            assert (error_of(chat.run(checkpoint=checkpoint)), notes(chat)) == ("UnusedAnswer", [])
        chat.sdk.threads.update_state(chat.id, {"answers": ["yes"]}, as_node="ask")
        chat.run()
    assert (status(chat), notes(chat)) == ("idle", ["paid"])


def test_the_answer_to_a_parallel_question_does_not_pass_an_ignored_answer(server):
    chat = Chat(server, "waived_beside")
    chat.ask()
    ids = {task["name"]: task["interrupts"][0]["id"] for task in chat.state()["tasks"]}
    with new_code(server):
        assert error_of(chat.answer({ids["ask"]: "no"})) == "UnusedAnswer"
        assert error_of(chat.answer({ids["other"]: "yes"})) == "UnusedAnswer"
    started = command(server, chat.id, "run.start", assistant_id=chat.graph, input={"answers": []})
    result = chat.sdk.runs.join(chat.id, started.json()["result"]["run_id"])
    assert (len(result["__interrupt__"]), notes(chat)) == (2, [])


def test_an_approval_passes_a_breakpoint_after_a_key_was_removed(server):
    chat = Chat(server, "smaller_state")
    chat.run({"name": chat.id, "draft": "first"})
    with new_code(server):
        chat.run()
    assert (status(chat), notes(chat)) == ("idle", ["paid"])


def test_a_run_that_leaves_a_node_pending_fails(server):
    error = Chat(server, "misdirected").run({"name": "none"})["__error__"]
    assert (error["error"], "'pay'" in error["message"]) == ("UnfinishedRun", True)


def test_the_first_run_of_a_thread_needs_the_node_of_its_goto(server):
    assert error_of(Chat(server, "waived").run(command={"goto": "renamed"})) == "GraphChanged"


def test_a_branch_that_has_ended_at_an_unknown_name_does_not_block_an_answer(server):
    chat = Chat(server, "misspelled")
    chat.ask()
    assert (error_of(chat.answer("yes")), notes(chat)) == (None, ["paid"])


def test_another_user_changes_only_the_timing_of_a_cron(server):
    ann, admin = server.sdk.crons, server.deployment.client(server, Authorization="admin").crons
    cron = ann.create("billing", schedule="7 3 29 2 *", input={"name": "a"})
    key = cron["cron_id"]
    edited = admin.update(key, schedule="8 3 29 2 *", enabled=False, input={"name": "a"})
    assert (edited["schedule"], edited["enabled"]) == ("8 3 29 2 *", False)
    assert (edited["user_id"], edited["payload"]) == ("ann", cron["payload"])
    for name, value in {"input": {"name": "b"}, "metadata": {"a": 1}, "enabled": True}.items():
        with pytest.raises(PermissionDeniedError, match=name):
            admin.update(key, **{name: value})
        ann.update(key, **{name: value})


def test_another_user_cannot_steer_a_cron_through_its_creators_assistant(server):
    ann, admin = server.sdk, server.deployment.client(server, Authorization="admin")
    key = ann.assistants.create("billing")["assistant_id"]
    admin.assistants.update(key, context={"payee": "first"})
    cron = ann.crons.create(key, schedule="7 3 29 2 *")["cron_id"]
    for change in ({"graph_id": "waived"}, {"config": {"tags": ["a"]}}, {"context": {"a": 1}}):
        with pytest.raises(PermissionDeniedError, match="cron"):
            admin.assistants.update(key, **change)
        ann.assistants.update(key, **change)
    with pytest.raises(PermissionDeniedError, match="cron"):
        admin.assistants.set_latest(key, 2)
    admin.assistants.update(key, name="renamed")
    admin.crons.update(cron, enabled=False)
    admin.assistants.set_latest(key, 2)


def test_a_draining_process_executes_the_runs_that_its_node_awaits(hawser, tmp_path):
    """The first inner run has begun before the signal, and the second one begins after it."""
    with Deployment(tmp_path, hawser, **CONFIG) as deployment:
        process = deployment.start("--ttl", "600", "--grace", "600")
        chat = Chat(process, "delegating")
        chat.sdk.runs.create(chat.id, "delegating", input={"name": chat.id})
        until(lambda: notes(chat))
        process.terminate()
        until(lambda: "Shutting down" in process.log.read_text())
        (tmp_path / f"{chat.id}.open").touch()
        assert process.wait(TIMEOUT) == 0
        assert notes(chat) == ["held", "paid", "held", "paid"]
