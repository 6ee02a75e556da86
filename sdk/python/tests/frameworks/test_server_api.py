# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server's routes, through the official client."""

from __future__ import annotations

import concurrent.futures
import json
import uuid

import pytest
from langgraph.graph import MessagesState, StateGraph
from langgraph.pregel.remote import RemoteGraph
from langgraph.types import Command, interrupt
from langgraph_sdk.errors import ConflictError, NotFoundError
from server_processes import Deployment, command, say, subscribe, texts, turns
from wait import until

from hawserdb import Invalid
from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph.server._project.loader import Project
from hawserdb.langgraph.server._storage.records import due_order


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    with Deployment(
        tmp_path_factory.mktemp("api"), hawser, http={"cors": {"allow_origins": ["*"]}}
    ) as deployment:
        yield deployment.start("--ttl", "30", "--allow-origin", "https://chat.example")


@pytest.fixture
def sdk(server):
    return server.sdk


@pytest.fixture
def thread(sdk):
    return sdk.threads.create()["thread_id"]


def start_held(server, thread, graph="chat"):
    hold = server.deployment.hold()
    run = server.sdk.runs.create(thread, graph, input=say(hold.text))["run_id"]
    hold.await_workers()
    return hold, run


@pytest.mark.parametrize("text", ["hi", 'ü"\n😀' * 40_000], ids=["small", "large"])
def test_a_stream_resumes_after_any_event(sdk, thread, text):
    parts = list(
        sdk.runs.stream(thread, "chat", input=say(text), stream_mode=["values", "messages-tuple"])
    )
    streamed = "".join(part.data[0]["content"] for part in parts if part.event == "messages")
    assert streamed == f"re: {text}"
    assert parts[-1].data == sdk.threads.get_state(thread)["values"]
    for i, part in enumerate(parts):
        rest = list(sdk.runs.join_stream(thread, parts[0].data["run_id"], last_event_id=part.id))
        assert rest == parts[i + 1 :]


def test_stream_modes(sdk):
    modes = ["updates", "events", "tasks", "checkpoints", "debug"]
    parts = list(
        sdk.runs.stream(
            None, "nested", input=say("hi"), stream_mode=[*modes, "messages"], stream_subgraphs=True
        )
    )
    assert {part.event.split("|")[0] for part in parts} >= {*modes, "messages/metadata"}
    assert [
        part.data[0]["content"] for part in parts if part.event.startswith("messages/partial|inner")
    ] == ["re: ", "re: hi"]


@pytest.mark.parametrize("graph", ["chat", "nested"])
@pytest.mark.parametrize("earlier", [[], ["before"]])
@pytest.mark.parametrize("strategy", ["enqueue", "interrupt", "rollback"])
def test_a_second_message(server, sdk, thread, strategy, earlier, graph):
    for text in earlier:
        sdk.runs.wait(thread, graph, input=say(text))
    hold, _ = start_held(server, thread, graph)
    second = sdk.runs.create(thread, graph, input=say("next"), multitask_strategy=strategy)[
        "run_id"
    ]
    if strategy == "enqueue":
        assert [run["status"] for run in sdk.runs.list(thread, limit=2)] == ["pending", "running"]
        hold.release()
    kept = {"enqueue": turns(hold.text), "interrupt": [hold.text], "rollback": []}[strategy]
    assert texts(sdk.runs.join(thread, second)) == [*turns(*earlier), *kept, *turns("next")]
    first = {"enqueue": ["success"], "interrupt": ["interrupted"], "rollback": []}[strategy]
    assert [run["status"] for run in sdk.runs.list(thread)] == [
        "success",
        *first,
        *["success" for _ in earlier],
    ]
    assert (hold.text in str(sdk.threads.get_history(thread, limit=100))) == bool(kept)


def at_once(server, thread, body):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return sorted(
            pool.map(
                lambda _: server.http.post(f"/threads/{thread}/runs", json=body).status_code,
                range(8),
            )
        )


def test_reject_admits_one_of_several_runs(server, sdk, thread):
    body = {
        "assistant_id": "chat",
        "input": say(server.deployment.hold().text),
        "multitask_strategy": "reject",
    }
    assert at_once(server, thread, body) == [200, *[409] * 7]
    [run] = sdk.runs.list(thread)
    with pytest.raises(ConflictError):
        sdk.threads.update_state(thread, {"tone": "dry"})
    sdk.runs.cancel(thread, run["run_id"], wait=True)
    assert sdk.threads.get(thread)["status"] == "idle"


def test_a_repeated_yes_is_refused(server, sdk, thread):
    [first] = sdk.runs.wait(thread, "approval", input=say("hi"))["__interrupt__"]
    assert at_once(
        server,
        thread,
        {"assistant_id": "approval", "command": {"resume": "yes"}, "after_seconds": 3600},
    )[:2] == [
        200,
        409,
    ]
    sdk.runs.cancel(thread, sdk.runs.list(thread)[0]["run_id"], wait=True)
    both = [{"interrupt_id": key, "response": "yes"} for key in (first["id"], "0" * 32)]
    response = command(server, thread, "input.respond", responses=both, strict_resume=True)
    assert response.status_code == 409
    command(
        server,
        thread,
        "input.respond",
        interrupt_id=first["id"],
        response="yes",
        strict_resume=True,
    ).raise_for_status()
    assert [
        event["data"]["payload"]
        for event in subscribe(server, thread)
        if event["method"] == "input.requested"
    ] == ["second?"]
    response = command(server, thread, "input.respond", interrupt_id=first["id"], response="yes")
    assert response.status_code == 409
    assert sdk.runs.wait(thread, "approval", command={"resume": False})["answers"] == ["yes", False]


@pytest.mark.parametrize(
    "approval", [{}, {"command": {"update": {"tone": "dry"}}}, {"command": {"resume": "yes"}}]
)
def test_a_repeated_approval_passes_one_breakpoint(server, sdk, thread, approval):
    stops = {"interrupt_before": ["reply", "send"]}
    hold = server.deployment.hold()
    sdk.runs.wait(thread, "chat", input=say(hold.text), **stops)
    assert at_once(server, thread, {"assistant_id": "chat", **stops, **approval}) == [
        200,
        *[409] * 7,
    ]
    hold.release()
    until(lambda: sdk.threads.get(thread)["status"] == "interrupted")
    assert sdk.threads.get_state(thread)["next"] == ["send"]


def test_an_overtaken_answer_for_a_checkpoint_does_not_pass_the_next_breakpoint(
    server, sdk, thread
):
    stops, hold = {"interrupt_before": ["sign", "send"]}, server.deployment.hold()
    sdk.runs.wait(thread, "chat", input=say("hi"), **stops)
    approval = {
        "command": {"resume": "yes"},
        "checkpoint": sdk.threads.get_state(thread)["checkpoint"],
        **stops,
    }
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        slow = pool.submit(
            sdk.runs.create, thread, "chat", metadata={"held_by": hold.text}, **approval
        )
        try:
            hold.await_workers()
            sdk.runs.wait(thread, "chat", **approval)
        finally:
            hold.release()
    assert isinstance(slow.exception(), ConflictError)
    assert sdk.threads.get_state(thread)["next"] == ["send"]


def test_an_answer_for_another_graph_is_refused(sdk, thread):
    sdk.runs.wait(thread, "approval", input=say("hi"))
    with pytest.raises(ConflictError):
        sdk.runs.create(thread, "chat", command={"resume": "yes"})
    assert [
        each["value"]
        for each in sdk.runs.wait(thread, "approval", command={"resume": "yes"})["__interrupt__"]
    ] == ["second?"]


def test_an_update_at_an_unknown_checkpoint_gets_404(sdk, thread):
    sdk.runs.wait(thread, "chat", input=say("a"))
    with pytest.raises(NotFoundError):
        sdk.threads.update_state(thread, {"tone": "dry"}, checkpoint_id=str(uuid.uuid4()))


def test_a_delayed_run_blocks_no_other_run(sdk, thread):
    sdk.runs.create(thread, "chat", input=say("late"), after_seconds=3600)
    assert texts(sdk.runs.wait(thread, "chat", input=say("soon"), after_seconds=0.2)) == turns(
        "soon"
    )
    sdk.runs.cancel_many(thread_id=thread, status="pending")
    until(lambda: sdk.threads.get(thread)["status"] == "idle")


def test_a_disconnect_cancels_a_queued_run(server, sdk, thread):
    hold, run = start_held(server, thread)
    body = {"assistant_id": "chat", "input": say("never"), "on_disconnect": "cancel"}
    with server.http.stream("POST", f"/threads/{thread}/runs/stream", json=body) as response:
        path = response.headers["content-location"]
    until(lambda: server.http.get(path).json()["status"] == "interrupted")
    hold.release()
    assert texts(sdk.runs.join(thread, run)) == turns(hold.text)


def test_an_error_reaches_both_protocols(server, sdk, thread):
    *_, last = sdk.runs.stream(thread, "chat", input=say("fail"))
    assert (last.event, last.data) == (
        "error",
        {"error": "ValueError", "message": "the model is broken"},
    )
    assert list(subscribe(server, thread))[-1]["data"] == {
        "event": "failed",
        "error": "the model is broken",
    }
    assert sdk.threads.get(thread)["status"] == "error"


def test_a_subscription_starts_at_the_newest_run_or_after_since(server, thread):
    runs = []
    for text in "abcdef":
        command(
            server, thread, "run.start", assistant_id="chat", input=say(text)
        ).raise_for_status()
        runs.append(list(subscribe(server, thread)))
    assert texts(runs[-1][-2]["data"]) == turns(*"abcdef")
    assert list(subscribe(server, thread)) == runs[-1]
    for events in runs:
        assert list(subscribe(server, thread, since=events[3]["seq"])) == events[4:]


def test_the_stream_of_a_thread(sdk, thread):
    sdk.runs.wait(thread, "chat", input=say("hi"))
    parts = sdk.threads.join_stream(
        thread, last_event_id="-", stream_mode=["lifecycle", "state_update"]
    )
    start, state, end = next(parts), next(parts), next(parts)
    parts.close()
    assert (start.data["attempt"], texts(state.data["values"]), end.data["status"]) == (
        1,
        turns("hi"),
        "run_done",
    )


def test_lost_events_are_replaced_by_the_final_state(server, sdk, thread):
    for text in "ab":
        sdk.runs.wait(thread, "chat", input=say(text))
    work = server.deployment.hawser.agent(f"server/work/{thread}")
    with work.claim(ttl=30) as own:
        own.delete()
    work.undelete()
    assert texts(
        list(sdk.runs.join_stream(thread, sdk.runs.list(thread)[1]["run_id"]))[-1].data
    ) == turns("a")


def test_fork_copy_and_prune(sdk, thread):
    sdk.runs.wait(thread, "chat", input=say("a"))
    checkpoint = sdk.threads.get_state(thread)["checkpoint"]
    sdk.runs.wait(thread, "chat", input=say("b"))
    assert texts(sdk.runs.wait(thread, "chat", input=say("c"), checkpoint=checkpoint)) == turns(
        *"ac"
    )
    copy = sdk.threads.copy(thread)["thread_id"]
    assert sdk.threads.prune([thread], strategy="keep_latest") == {"pruned_count": 1}
    assert len(sdk.threads.get_history(thread)) == 1
    assert texts(sdk.runs.wait(copy, "chat", input=say("d"))) == turns(*"acd")


def test_a_deleted_thread_leaves_nothing_and_its_id_is_free(server, sdk, thread):
    sdk.runs.wait(thread, "nested", input=say("x" * 20_000))
    start_held(server, thread, "nested")
    sdk.threads.delete(thread)
    left = [
        each.name
        for each in server.deployment.hawser.agents()
        if thread in each.name and each.version
    ]
    assert set(left) <= {f"server/due/threads/{thread}"}
    *_, last = sdk.runs.stream(thread, "nested", input=say("y" * 20_000), if_not_exists="create")
    assert texts(last.data) == turns("y" * 20_000)


def test_a_thread_expires(server, sdk):
    thread = sdk.threads.create(ttl=0.001)["thread_id"]
    until(
        lambda: (
            not any(
                thread in each.name and each.version for each in server.deployment.hawser.agents()
            )
        )
    )


def test_search(sdk):
    shared = {"team": "ü" * 300}
    extras = [{"n": 1}, {f"key{i}": "x" for i in range(40)}, {"nested": {"a": [1, 2]}}]
    ids = [sdk.threads.create(metadata=shared | extra)["thread_id"] for extra in extras]
    sdk.runs.wait(ids[0], "approval", input=say("hi"))

    def found(metadata=shared, **options):
        return [
            ids.index(each["thread_id"])
            for each in sdk.threads.search(metadata=metadata, **options)
        ]

    assert found() == [0, 2, 1]
    assert found(sort_by="created_at", sort_order="asc", offset=1) == [1, 2]
    assert found(status="interrupted") == found(shared | {"graph_id": "approval"}) == [0]
    assert found({"nested": {"a": [2]}}) == found(ids=ids[2:]) == [2]
    assert sdk.threads.count(metadata=shared) == 3


def test_versions_of_an_assistant(sdk):
    key = sdk.assistants.create("chat", context={"tone": "dry"})["assistant_id"]
    sdk.assistants.update(key, context={}, config={"configurable": {"tone": "warm"}})
    assert sdk.runs.wait(None, key, input=say("hi"))["tone"] == "warm"
    sdk.assistants.set_latest(key, 1)
    assert sdk.runs.wait(None, key, input=say("hi"))["tone"] == "dry"
    assert [each["version"] for each in sdk.assistants.get_versions(key)] == [2, 1]
    assert "tone" in sdk.assistants.get_schemas(key)["state_schema"]["properties"]
    sdk.assistants.delete(key)
    with pytest.raises(NotFoundError):
        sdk.assistants.get(key)


def test_a_cron_starts_one_run_for_each_time(server, sdk, thread):
    key = sdk.crons.create_for_thread(thread, "chat", schedule="7 3 29 2 *", input=say("tick"))[
        "cron_id"
    ]
    cron, timer = (
        server.deployment.hawser.agent(f"server/{kind}/{key}") for kind in ("crons", "due/crons")
    )
    future = timer.load()
    # A process that dies after the admission leaves the same time in the record.
    for year in (2016, 2016, 2020):
        cron.save({**cron.load(), "next_run_date": f"{year}-02-29T03:07:00+00:00"})
        timer.save({"at": 1}, tags=["due"], order=due_order(1))
        until(lambda: timer.load() == future)
    until(lambda: sdk.threads.get(thread)["status"] == "idle")
    assert texts(sdk.threads.get(thread)["values"]) == turns("tick", "tick")
    assert sdk.crons.update(key, enabled=False)["next_run_date"] is None


def test_deleting_a_thread_deletes_only_its_crons(sdk, thread):
    # The max with tags.
    other, metadata = sdk.threads.create()["thread_id"], {f"key{i}": "x" for i in range(13)}
    for each in (thread, other):
        sdk.crons.create_for_thread(each, "chat", schedule="7 3 29 2 *", metadata=metadata)
    sdk.threads.delete(thread)
    assert [sdk.crons.count(thread_id=each) for each in (thread, other)] == [0, 1]
    sdk.threads.delete(other)


def test_remote_graph(sdk):
    graph, config = (
        RemoteGraph("approval", sync_client=sdk),
        {"configurable": {"thread_id": str(uuid.uuid4())}},
    )
    graph.invoke(say("hi"), config)
    assert graph.get_state(config).next == ("ask",)
    graph.invoke(Command(resume="a"), config)
    assert graph.invoke(Command(resume="b"), config)["answers"] == ["a", "b"]
    graph.update_state(config, {"tone": "dry"})
    assert next(graph.get_state_history(config)).values["tone"] == "dry"
    assert "ask" in graph.get_graph().nodes


@pytest.mark.parametrize(
    ("path", "body", "name"),
    [
        ("/runs", {"assistant_id": "chat", "webhook": "/hook"}, "webhook"),
        ("/runs", {"assistant_id": "chat", "stream_mode": ["other"]}, "stream_mode"),
        ("/runs", {"assistant_id": "chat", "config": {"callbacks": []}}, "config.callbacks"),
        ("/runs", {"assistant_id": "chat", "after_seconds": -1}, "after_seconds"),
        ("/runs", {}, "assistant_id"),
        ("/runs", [], "body"),
        ("/runs/crons", {"assistant_id": "chat", "schedule": "often"}, "often"),
        (
            "/runs/crons",
            {"assistant_id": "chat", "schedule": "* * * * *", "timezone": "Mars"},
            "timezone",
        ),
        ("/threads", {"thread_id": "a/b"}, "thread_id"),
        ("/threads", {"metadata": {"a": json.loads("[" * 150 + "]" * 150)}}, "nested"),
        ("/threads/search", {"values": {"a": 1}}, "values"),
        ("/threads/search?colour=red", {}, "colour"),
        (f"/threads/{uuid.UUID(int=1)}/commands", {"id": 1, "method": "state.fork"}, "state.fork"),
        ("/store/items/search", {"query": "ropes"}, "query"),
        ("/mcp", {}, "mcp"),
    ],
)
def test_a_refusal_names_the_option(server, path, body, name):
    response = server.http.post(path, json=body)
    assert response.status_code == 422
    assert name in response.json()["detail"]


def test_an_unsupported_key_of_the_project_is_refused(tmp_path):
    (file := tmp_path / "langgraph.json").write_text('{"graphs": {}, "encryption": {}}')
    with pytest.raises(Invalid, match="encryption is not supported"):
        Project(file)


def test_the_size_limit(server):
    body = b"{}".ljust(16 << 20)
    assert [
        server.http.post("/threads", content=each).status_code
        for each in (body, body + b" ", iter([body, b" "]))
    ] == [
        200,
        413,
        413,
    ]


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Origin": "http://localhost:3000"}, 200),
        ({"Origin": "https://chat.example"}, 200),
        ({"Origin": "https://other.example"}, 403),
        ({"Origin": "http://localhost.other.example"}, 403),
        ({"Origin": "null"}, 403),
        ({"Origin": "http://other.example", "Host": "other.example"}, 403),
        ({"Sec-Fetch-Site": "cross-site"}, 403),
    ],
    ids=lambda value: "status" if isinstance(value, int) else None,
)
def test_pages_of_other_sites_are_refused(server, headers, status):
    response = server.http.post("/threads", content="{}", headers=headers)
    assert response.status_code == status
    assert response.headers.get("access-control-allow-origin") == (
        headers["Origin"] if response.is_success else None
    )


def test_only_loopback_is_served_without_auth(server):
    process = server.deployment.spawn("--host", "0.0.0.0")
    assert process.wait(120) == 1
    assert "--allow-unauthenticated" in process.log.read_text()


def test_a_thread_of_the_saver_is_adopted_with_its_question(server, sdk):
    thread = str(uuid.uuid4())
    builder = (
        StateGraph(MessagesState)
        .add_node("ask", lambda _: interrupt("first?"))
        .set_entry_point("ask")
    )
    builder.compile(HawserSaver(server.deployment.hawser)).invoke(
        say("hi"), {"configurable": {"thread_id": thread}}
    )
    assert sdk.threads.create(thread_id=thread, graph_id="approval")["status"] == "interrupted"
    resumed = sdk.runs.wait(thread, "approval", command={"resume": "yes"})
    assert resumed["__interrupt__"][0]["value"] == "second?"


def test_sync_nodes_of_many_runs_execute_concurrently(sdk):
    runs = sdk.runs.create_batch([{"assistant_id": "crowd", "input": say("hi")}] * 40)
    assert [texts(sdk.runs.join(run["thread_id"], run["run_id"])) for run in runs] == [["hi"]] * 40


def test_the_requests_of_an_older_sync_client(server, sdk, thread):
    body = {"assistant_id": "chat", "input": say("a"), "raise_error": True}
    assert texts(server.http.post(f"/threads/{thread}/runs/wait", json=body).json()) == turns("a")
    [run] = sdk.runs.list(thread)
    path = f"/threads/{thread}/runs/{run['run_id']}/join"
    assert texts(server.http.request("GET", path, content="null").json()) == turns("a")


def test_a_full_stream_loses_only_its_oldest_events(server, sdk, thread):
    run = sdk.runs.create(thread, "flood", input=say("a"), stream_mode=["custom", "values"])
    assert texts(sdk.runs.join(thread, run["run_id"])) == turns("a")
    assert "gap" in [part.event for part in sdk.runs.join_stream(thread, run["run_id"])]
    parts = list(sdk.runs.stream(thread, "chat", input=say("b")))
    assert "gap" not in [part.event for part in parts]
    assert texts(parts[-1].data) == turns("a", "b")


def test_a_sync_node_that_outlives_its_run_saves_nothing(server, sdk, thread):
    first, run = start_held(server, thread, "blocking")
    sdk.runs.cancel(thread, run, wait=True)
    second, _ = start_held(server, thread)  # the process owns the thread again
    first.release()
    until((server.deployment.folder / f"done-{first.text}").exists)
    second.release()
    saved = HawserSaver(server.deployment.hawser).list({"configurable": {"thread_id": thread}})
    assert "too late" not in str([(each.checkpoint, each.pending_writes) for each in saved])


def test_a_cancelled_node_cannot_write_to_the_store_while_its_worker_still_has_the_claims(
    server, sdk, thread
):
    hold, run = start_held(server, thread, "memory")
    (pause := server.deployment.folder / f"pause-_end-{thread}").touch()
    sdk.runs.cancel(thread, run)
    until(lambda: sdk.runs.get(thread, run)["status"] == "interrupted")
    hold.release()
    until(lambda: list(server.deployment.folder.glob(f"done-{hold.text}*")))
    pause.unlink()
    assert sdk.store.search_items([hold.text])["items"] == []


def test_a_cancelled_run_does_not_make_the_next_run_be_rejected(server, thread):
    runs, pause = server.sdk.runs, server.deployment.folder / f"pause-_call_graph-{thread}"
    pause.touch()
    runs.cancel(thread, runs.create(thread, "chat", input=say("a"))["run_id"])
    second = runs.create(thread, "chat", input=say("b"), multitask_strategy="reject")
    pause.unlink()
    assert texts(runs.join(thread, second["run_id"]))[-2:] == turns("b")
