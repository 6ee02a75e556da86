# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The calls and the answers inside a node count once, after a deploy and after a kill."""

from __future__ import annotations

import asyncio
import pathlib
import threading

import pytest
import server_calls
from langgraph.graph import StateGraph
from langgraph_sdk.errors import ConflictError
from leases import end_lease
from server_processes import Deployment
from test_server_deploys import notes, status
from test_server_results import Chat, error_of
from wait import until

from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph.server._graph.delivery import Delivery
from hawserdb.langgraph.server._worker import receipts

NAMES = [name for name, value in vars(server_calls).items() if isinstance(value, StateGraph)]
MISSING = {
    **dict.fromkeys(["renamed_task", "caught_task", "inner_task"], "the task 'bill'"),
    **dict.fromkeys(["replaced_task", "added_task", "removed_task"], "the task 'charge'"),
    **dict.fromkeys(["added_subgraph", "added_similar", "removed_similar"], "'pay'"),
    "renamed_local_task": "the task 'load'",
    "asking_task": "the task 'order'",
    "added_agent": "the earlier call of the subgraph in 'work'",
    "removed_handler": "__error_handler__fail",
}
COMPATIBLE = ("appended", "extended", "renamed_node", "branching", "branching_locally")


class Fleet:
    """A process for requests, and one worker."""

    def __init__(self, deployment):
        self._deployment, self._worker = deployment, None
        self.deploy(is_new=False)
        self.front = deployment.start("--no-worker")

    def _kill_worker(self):
        self._worker.kill()
        self._worker.wait()
        hawser, mark = self._deployment.hawser, f"-{self._worker.pid}-"
        claims = hawser.call("GET", "claims").json()["holdings"]
        holders = (holder for claim in claims for holder in claim["holders"])
        for lease in {holder["lease"] for holder in holders if mark in holder["instance"]}:
            end_lease(hawser, lease)

    def deploy(self, *, is_new):
        """Replace the worker."""
        if self._worker:
            self._kill_worker()
        source = pathlib.Path(server_calls.__file__).read_text()
        edited = source.replace("IS_NEW = False", f"IS_NEW = {is_new}")
        (self._deployment.folder / "calls.py").write_text(edited)
        self._worker = self._deployment.start("--ttl", "600", "--deploy-timeout", "0.001")

    def asking(self, graph):
        chat = Chat(self.front, graph)
        chat.ask()
        return chat


@pytest.fixture(scope="module")
def fleet(hawser, tmp_path_factory):
    graphs = {name: f"./calls.py:{name}" for name in (*NAMES, "functional")}
    with Deployment(tmp_path_factory.mktemp("calls"), hawser, graphs=graphs) as deployment:
        yield Fleet(deployment)


def touch(chat, suffix):
    (chat.server.deployment.folder / f"{chat.id}.{suffix}").touch()


def hold(chat, **options):
    """Start a run, and return its id when it has reached its gate."""
    run = chat.sdk.runs.create(chat.id, chat.graph, stream_mode="updates", **options)
    until(lambda: "held" in notes(chat))
    return run["run_id"]


def hold_answer(chat):
    run = hold(chat, command={"resume": {"approved": True}})
    record = chat.server.deployment.hawser.agent(f"server/threads/{chat.id}")
    until(lambda: "receipt" in record.load()["open"][0])
    return run


def finish(chat, run):
    touch(chat, "open")
    return chat.sdk.runs.join(chat.id, run)


def test_a_deploy_stops_only_the_threads_whose_saved_work_it_would_lose(fleet):
    chats = {graph: fleet.asking(graph) for graph in (*MISSING, *COMPATIBLE)}
    flow, dropping = Chat(fleet.front, "functional"), fleet.asking("dropping")
    flow_run, dropping_run = hold(flow, input={"name": flow.id}), hold_answer(dropping)
    saver = HawserSaver(fleet.front.deployment.hawser)
    until(lambda: saver.get_tuple({"configurable": {"thread_id": flow.id}}).pending_writes)

    fleet.deploy(is_new=True)
    assert "the node 'flow'" in finish(flow, flow_run)["__error__"]["message"]
    assert (error_of(finish(dropping, dropping_run)), notes(dropping)) == ("UnusedAnswer", ["held"])
    for graph in COMPATIBLE:
        assert (error_of(chats[graph].answer("yes")), notes(chats[graph])) == (None, ["paid"]), (
            graph
        )
    for durability in ("exit", "sync"):  # a stopped attempt must not let the next one pass
        answer = {"command": {"resume": "yes"}, "durability": durability}
        create = fleet.front.sdk.runs.create
        runs = {graph: create(chats[graph].id, graph, **answer)["run_id"] for graph in MISSING}
        for graph, run in runs.items():
            result = finish(chats[graph], run)
            assert (error_of(result), status(chats[graph])) == ("GraphChanged", "interrupted"), (
                graph
            )
            assert MISSING[graph] in result["__error__"]["message"]

    fleet.deploy(is_new=False)
    for graph in MISSING:
        result = chats[graph].answer("yes")
        assert (result.get("answers"), notes(chats[graph])) == (["yes"], ["paid"]), graph
    assert (error_of(flow.run()), notes(flow).count("paid")) == (None, 1)


def test_another_process_with_the_same_code_continues_every_thread(fleet):
    waiting = [fleet.asking(graph) for graph in ("branching", "choosing", "retrying")]
    answered = [fleet.asking(graph) for graph in ("editing", "signing_in", "editing_inside")]
    answered[-1].edit_subgraph({"answers": []}, as_node="prepare")
    runs = [hold_answer(chat) for chat in answered]
    failed = fleet.asking("failing_once")
    failed_run = hold_answer(failed)
    twice = Chat(fleet.front, "asking_twice")
    twice.run({"name": twice.id}, interrupt_before=["call"])
    without_id = hold(twice, command={"resume": {"approved": True}})

    fleet.deploy(is_new=False)
    for chat in waiting:
        assert (error_of(chat.answer("yes")), notes(chat)) == (None, ["paid"]), chat.graph
    for chat, run in zip(answered, runs, strict=True):
        result = finish(chat, run)
        assert (error_of(result), notes(chat)) == (None, ["held", "held", "paid"]), chat.graph
        gaps = [
            part.data for part in chat.sdk.runs.join_stream(chat.id, run) if part.event == "gap"
        ]
        assert gaps == [{"reason": "lost"}]
    assert len(finish(failed, failed_run)["__interrupt__"]) == 1
    assert len(finish(twice, without_id)["__interrupt__"]) == 1


def test_after_a_sign_in_a_thread_continues_without_input_instead_of_an_answer(fleet):
    answered, continued = fleet.asking("signing_in"), fleet.asking("signing_in")
    for chat in (answered, continued):
        touch(chat, "token")
        touch(chat, "open")
    assert "without input, instead of an answer" in answered.answer("done")["__error__"]["message"]
    assert (error_of(answered.run()), notes(answered)) == ("UnusedAnswer", ["held"])
    assert (error_of(continued.run()), notes(continued)) == (None, ["held", "paid"])


@pytest.mark.parametrize("graph", [name for name in NAMES if name.startswith("handled")])
def test_the_questions_of_an_error_handler_are_shown_and_accept_one_answer(fleet, graph):
    chat = Chat(fleet.front, graph)
    [first] = chat.ask()
    assert ([each["id"] for each in chat.state()["interrupts"]], status(chat)) == (
        [first],
        "interrupted",
    )
    assert [each["value"] for each in chat.answer({first: "Oslo"})["__interrupt__"]] == ["when?"]
    with pytest.raises(ConflictError):
        chat.sdk.runs.create(chat.id, graph, command={"resume": {first: "Rome"}})
    assert (chat.answer("May")["answers"], notes(chat)) == (["Oslo", "May"], ["paid"])


@pytest.mark.parametrize("graph", ["unsaved", "unsaved_inside"])
def test_a_subgraph_without_checkpoints_receives_its_answer(fleet, graph):
    chat = fleet.asking(graph)
    assert (chat.answer("yes").get("answers"), notes(chat)) == (["yes"], ["paid"])


def test_a_send_to_the_end_leaves_nothing_pending(fleet):
    chat = Chat(fleet.front, "ending")
    assert (error_of(chat.run({"name": chat.id})), chat.state()["next"]) == (None, [])


@pytest.mark.parametrize("is_slow", [False, True])
def test_a_node_waits_for_its_receipt_unless_the_cluster_is_slow(monkeypatch, is_slow):
    monkeypatch.setattr(receipts, "MAX_WAIT", 0 if is_slow else 600)
    delivery, saved, has_continued = Delivery({"question": "yes"}), [], threading.Event()

    async def note(fields):
        if is_slow:
            has_continued.wait(60)
        saved.extend(fields["receipt"]["questions"])

    async def node():
        async with receipts.noting_receipts(delivery, "code", note):
            delivery.receive("question", "task", ())
            assert saved == ([] if is_slow else ["question"])
            has_continued.set()
            until(lambda: saved)

    asyncio.run(node())
