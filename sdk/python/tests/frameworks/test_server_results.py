# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A graph gives the same result on the server as in plain LangGraph.

One question gets one answer, and faults end with their run.
"""

from __future__ import annotations

import uuid

import httpx
import pytest
import server_graphs
from langgraph.graph import StateGraph
from langgraph_sdk.errors import UnprocessableEntityError
from pydantic import ValidationError
from server_processes import Deployment, command, say, subscribe, texts
from wait import until

from hawserdb.langgraph import HawserSaver, HawserStore

NAMES = [name for name, value in vars(server_graphs).items() if isinstance(value, StateGraph)]
HUGE = 123456789012345678901


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    graphs = {name: f"server_graphs:{name}" for name in (*NAMES, "by_context")}
    with Deployment(tmp_path_factory.mktemp("results"), hawser, graphs=graphs) as deployment:
        yield deployment.start("--ttl", "30")


class Chat:
    """A thread with its graph."""

    def __init__(self, server, graph):
        self.server, self.sdk, self.graph = server, server.sdk, graph
        self.id = self.sdk.threads.create()["thread_id"]

    def run(self, input=None, **options):  # noqa: A002
        return self.sdk.runs.wait(self.id, self.graph, input=input, raise_error=False, **options)

    def ask(self):
        """Start the graph, and return the ids of its questions."""
        return [each["id"] for each in self.run({"name": self.id})["__interrupt__"]]

    def answer(self, answer, **options):
        return self.run(command={"resume": answer}, **options)

    def state(self):
        return self.sdk.threads.get_state(self.id, subgraphs=True)

    def edit_subgraph(self, values, **options):
        state = self.state()
        while state["tasks"][0]["state"]:
            state = state["tasks"][0]["state"]
        self.sdk.threads.update_state(
            self.id,
            values,
            checkpoint={"checkpoint_ns": state["checkpoint"]["checkpoint_ns"]},
            **options,
        )

    def read_everything(self):
        """Read the thread in every way, and return its messages."""
        threads = self.sdk.threads
        fetched = threads.get(self.id)
        searched = threads.search(ids=[self.id])
        assert fetched["values"] == searched[0]["values"] == self.state()["values"]
        assert threads.get_history(self.id, limit=100)
        return texts(threads.copy(self.id)["values"])

    @property
    def payments(self):
        return (self.server.deployment.folder / f"paid-{self.id}").read_text().splitlines()


def error_of(result):
    return result.get("__error__", {}).get("error")


@pytest.mark.parametrize("by_id", [False, True])
@pytest.mark.parametrize("place", ["checkpoint", "checkpoint_id", "config"])
def test_a_second_answer_is_refused_whatever_checkpoint_it_names(server, by_id, place):
    chat = Chat(server, "payment")
    [question] = chat.ask()
    shown = {"checkpoint_id": chat.state()["checkpoint"]["checkpoint_id"]}
    options = {
        "checkpoint": {"checkpoint": shown},
        "checkpoint_id": shown,
        "config": {"config": {"configurable": shown}},
    }[place]
    chat.answer({question: "yes"} if by_id else "yes", **options)
    with pytest.raises(httpx.HTTPStatusError, match="409 Conflict"):
        chat.answer({question: "no"} if by_id else "no", **options)
    assert len(chat.payments) == 1
    assert chat.run(**options)["__interrupt__"][0]["value"] == "send?"  # going back asks again
    assert chat.answer("no")["answers"] == [["first", "no"]]


def test_an_answer_for_an_earlier_checkpoint_does_not_reach_the_next_question(server):
    chat = Chat(server, "two_approvals")
    chat.ask()
    shown = chat.state()["checkpoint"]
    [second] = chat.answer("yes", checkpoint=shown)["__interrupt__"]
    with pytest.raises(httpx.HTTPStatusError, match="409 Conflict"):
        chat.answer("yes", checkpoint=shown)
    assert chat.answer({second["id"]: "no"}, checkpoint=shown)["answers"] == [
        ["first", "yes"],
        ["first", "no"],
    ]


def test_a_stale_id_beside_an_open_id_answers_nothing(server):
    chat = Chat(server, "three")
    ids = {each["value"]: each["id"] for each in chat.run({"name": ""})["__interrupt__"]}
    chat.answer({ids[0]: "a"})
    assert [
        each["value"] for each in chat.answer({ids[0]: "a", ids["name?"]: "ada"})["__interrupt__"]
    ] == [1]


def test_an_answer_after_an_edit_of_the_root_is_used_once(server):
    chat = Chat(server, "interview")
    chat.ask()
    chat.sdk.threads.update_state(chat.id, {"draft": "edited"})
    assert [chat.answer(answer)["__interrupt__"][0]["value"] for answer in "ab"] == [1, 2]
    assert chat.answer("c")["answers"] == ["a", "b", "c"]


def test_an_answer_whose_question_closes_in_the_queue_changes_nothing(server):
    chat = Chat(server, "payment")
    chat.ask()
    late = chat.sdk.runs.create(chat.id, "payment", command={"resume": "yes"}, after_seconds=3600)[
        "run_id"
    ]
    [question] = chat.ask()
    record = server.deployment.hawser.agent(f"server/threads/{chat.id}")
    thread = record.load()
    thread["open"][0]["not_before"] = 0
    record.save(thread, send=[(f"server/work/{chat.id}", {})])
    assert error_of(chat.sdk.runs.join(chat.id, late)) == "UnusedAnswer"
    assert chat.sdk.threads.get(chat.id)["status"] == "interrupted"
    assert chat.answer({question: "no"})["answers"] == [["first", "no"]]


@pytest.mark.parametrize("by_id", [False, True])
@pytest.mark.parametrize("graph", ["nested", "remembering", "deep"])
def test_an_answer_arrives_after_edits_of_a_subgraph(server, graph, by_id):
    chat = Chat(server, graph)
    [question] = chat.ask()
    for draft in ("second", "third"):
        chat.edit_subgraph({"draft": draft}, as_node="write")
    assert chat.answer({question: "yes"} if by_id else "yes")["answers"] == [["third", "yes"]]


def test_parallel_answers_arrive_after_an_edit_of_a_subgraph(server):
    chat = Chat(server, "parallel")
    chat.ask()
    ids = {
        task["name"]: task["interrupts"][0]["id"]
        for task in chat.state()["tasks"][0]["state"]["tasks"]
    }
    chat.edit_subgraph({"draft": "second"}, as_node="write")
    assert chat.answer({key: name for name, key in ids.items()})["answers"] == [
        ["second", "approve"],
        ["second", "other"],
    ]


@pytest.mark.parametrize(
    ("graph", "change"),
    [("draft", "update"), ("delegating", "update"), ("nested", "edit"), ("nested", "skip")],
)
def test_an_answer_that_no_node_uses_fails_its_run(server, graph, change):
    chat = Chat(server, graph)
    chat.ask()
    if change != "update":
        chat.edit_subgraph(
            {"draft": "harmless"}, as_node="write" if change == "edit" else "approve"
        )
    result = chat.run(
        command={"resume": "no", "update": {"draft": "harmless"} if change == "update" else None}
    )
    assert error_of(result) == "UnusedAnswer"


def test_an_edit_does_not_move_an_answer_to_an_earlier_question(server):
    chat = Chat(server, "nested_interview")
    chat.ask()
    chat.answer("a")
    chat.edit_subgraph({"draft": "second"}, as_node="write")
    assert error_of(chat.answer("b")) == "UnusedAnswer"
    chat.run()
    assert [each["value"] for each in chat.state()["interrupts"]] == [0]


def test_an_answer_counts_as_used_although_its_node_leaves_the_subgraph(server):
    chat = Chat(server, "handoff")
    chat.ask()
    assert chat.answer("yes")["answers"] == ["yes"]


@pytest.mark.parametrize("graph", ["amount", "nested_amount"])
def test_a_corrected_answer_is_accepted(server, graph):
    chat = Chat(server, graph)
    chat.ask()
    for _ in range(2):
        assert error_of(chat.answer({"amount": "five"})) == "ValidationError"
    assert chat.sdk.threads.get(chat.id)["status"] == "interrupted"
    assert chat.answer({"amount": 5})["answers"] == [5]


@pytest.mark.parametrize("kind", ["SystemExit", "KeyboardInterrupt", "Fault"])
@pytest.mark.parametrize("graph", ["sync_exit", "async_exit", "edge_exit"])
def test_an_exit_fails_only_its_run(server, graph, kind):
    chat = Chat(server, graph)
    assert error_of(chat.run({"name": kind})) == kind
    command(
        server, chat.id, "run.start", assistant_id=graph, input={"name": kind}
    ).raise_for_status()
    assert list(subscribe(server, chat.id))[-1]["data"]["event"] == "failed"
    assert chat.run({"name": "ada"})["draft"] in ("done", "first")


TRIPS = ["trip", "routed", "nested_trip", "remembered_trip"]
TURN = ["planned", "booked"]


@pytest.mark.parametrize("graph", TRIPS)
def test_a_rejected_input_leaves_nothing(server, graph):
    chat = Chat(server, graph)
    for earlier in ([], ["a", *TURN]):
        assert error_of(chat.run({**say("bad"), "budget": "plenty"})) == "ValidationError"
        assert not earlier or chat.read_everything() == earlier
        assert texts(chat.run(say("a"))) == [*earlier, "a", *TURN]


@pytest.mark.parametrize("values", [{"budget": "plenty"}, {"messages": [{"text": "malformed"}]}])
def test_a_question_stays_open_after_rejected_values(server, values):
    chat = Chat(server, "trip")
    [question] = chat.run(say("ask"))["__interrupt__"]
    assert error_of(chat.run(command={"resume": "yes", "update": values}))
    with pytest.raises(UnprocessableEntityError):
        chat.sdk.threads.update_state(chat.id, values)
    assert error_of(chat.run({"budget": "plenty"})) == "ValidationError"
    assert chat.sdk.threads.get(chat.id)["status"] == "interrupted"
    assert texts(chat.answer({question["id"]: "yes"})) == ["ask", *TURN]


@pytest.mark.parametrize("graph", TRIPS)
def test_a_rejected_result_is_dropped(server, graph):
    chat = Chat(server, graph)
    chat.run(say("a"))
    assert error_of(chat.run(say("bad result"))) == "ValidationError"
    assert chat.read_everything() == ["a", *TURN, "bad result"]
    assert texts(chat.run(say("b"))) == ["a", *TURN, "bad result", "b", *TURN]


def test_a_rejected_result_does_not_reopen_its_question(server):
    chat = Chat(server, "trip")
    [question] = chat.run(say("ask for a bad result"))["__interrupt__"]
    of_answer = error_of(chat.answer("yes"))
    of_input = error_of(chat.run({"budget": "plenty"}))
    assert of_answer == of_input == "ValidationError"
    for answer in ("yes", {question["id"]: "yes"}):
        with pytest.raises(httpx.HTTPStatusError, match="409 Conflict"):
            chat.answer(answer)


@pytest.mark.parametrize(
    ("graph", "names_checkpoint"), [("trip", False), ("trip", True), ("routed", False)]
)
def test_a_last_result_is_dropped_only_if_it_would_fail_the_next_message(
    server, graph, names_checkpoint
):
    chat = Chat(server, graph)
    assert chat.run(say("bad end"))["budget"] == "plenty"  # LangGraph does not validate it
    assert texts(chat.run({**say("bad end"), "budget": 1})) == ["bad end", *TURN] * 2
    checkpoint = chat.state()["checkpoint"] if names_checkpoint else None
    failure = chat.run(say("a"), checkpoint=checkpoint)["__error__"]
    assert "the last node of the previous run" in failure["message"]
    assert chat.sdk.threads.get(chat.id)["status"] == "error"
    assert texts(chat.run(say("a"))) == [
        "bad end",
        *TURN,
        "bad end",
        "planned",
        "a",
        *TURN,
    ]


@pytest.mark.parametrize(("text", "kept"), [("bad", []), ("bad result", ["bad result"])])
def test_a_thread_that_already_has_a_rejected_value_recovers(server, text, kept):
    graph = server_graphs.trip.compile(HawserSaver(server.deployment.hawser))
    chat, config = Chat(server, "trip"), {"configurable": {"thread_id": str(uuid.uuid4())}}
    graph.invoke(say("a"), config)
    with pytest.raises(ValidationError):
        graph.invoke({**say(text), **({} if kept else {"budget": "plenty"})}, config)
    chat.id = chat.sdk.threads.create(
        thread_id=config["configurable"]["thread_id"], graph_id="trip"
    )["thread_id"]
    assert text in chat.read_everything()
    assert error_of(chat.run(say("b"))) == "ValidationError"
    assert texts(chat.run(say("b"))) == ["a", *TURN, *kept, "b", *TURN]


def test_a_subgraph_without_checkpoints_runs(server):
    assert Chat(server, "without_checkpoints").run({"name": "ada"})["draft"] == "first"


def test_models_and_untracked_values_reach_the_client(server):
    chat, expected = Chat(server, "report"), {"text": "all is well", "host": "192.0.2.2"}
    assert chat.run({}) == expected
    first, *parts = chat.sdk.runs.stream(chat.id, "report", input={}, stream_mode="custom")
    assert [part.data for part in parts] == [
        {"url": "https://example.com/a", "host": "192.0.2.1"},
        "https://example.com/b",
    ]
    assert chat.sdk.runs.join(chat.id, first.data["run_id"]) == expected
    assert "all is well" not in str(
        server.deployment.hawser.agent(f"server/runs/{chat.id}/{first.data['run_id']}").load()
    )


def test_a_large_integer_stays_exact(server):
    http, numbers = server.http, {"a": HUGE, "b": -(2**63) - 1, "c": 1.5}
    assert http.post(
        "/runs/wait", json={"assistant_id": "by_context", "input": {}, "context": numbers}
    ).json()["draft"] == repr(numbers)
    assert http.post("/threads", json={"metadata": numbers}).json()["metadata"] == numbers
    assert [
        http.post("/threads/count", json={"metadata": {"a": HUGE + i}}).json() for i in (0, 1)
    ] == [1, 0]
    http.put(
        "/store/items", json={"namespace": ["numbers"], "key": "a", "value": numbers}
    ).raise_for_status()
    assert http.get("/store/items?namespace=numbers&key=a").json()["value"] == numbers


def test_a_search_of_the_store_lists_text_items(server):
    store = HawserStore(server.deployment.hawser)
    for key, value in {"text": "short", "list": [1], "fields": {"n": 1}}.items():
        store.put(("texts",), key, value)
    assert {item["key"] for item in server.sdk.store.search_items(["texts"])["items"]} == {
        "text",
        "list",
        "fields",
    }
    assert [item.key for item in store.search(("texts",), filter={"n": 1})] == ["fields"]


@pytest.mark.parametrize("is_from_0_4_0", [False, True])
def test_bulk_cancellation_reaches_stateless_runs(server, is_from_0_4_0):
    run = server.sdk.runs.create(None, "draft", input={}, after_seconds=3600)
    if is_from_0_4_0:
        record = server.deployment.hawser.agent(f"server/threads/{run['thread_id']}")
        record.save(record.load(), tags=["stateless"])
    server.sdk.runs.cancel_many(status="pending")
    until(lambda: server.sdk.runs.get(run["thread_id"], run["run_id"])["status"] == "interrupted")


def test_the_console_lists_a_failed_stateless_run(server):
    run = server.sdk.runs.create(None, "sync_exit", input={"name": "Fault"})

    def failed():
        url = server.deployment.env["HAWSER_URL"].split(",")[0] + "/v1/activity"
        query = {"namespace": server.deployment.hawser.namespace, "status": "failed"}
        items = httpx.get(url, params=query, timeout=60).json()["items"]
        return {item["version"]["agent"]: item["version"]["tags"] for item in items}

    record = f"server/threads/{run['thread_id']}"
    until(lambda: "stateless-status:error" in failed().get(record, []))
    found = server.sdk.threads.search(status="error", limit=1000)
    assert run["thread_id"] not in [thread["thread_id"] for thread in found]
