# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every method of LangGraph's Python client works, and no stream omits events silently.

tests/langgraph-server/clients tests JavaScript.
"""

from __future__ import annotations

import asyncio
import functools
import inspect
import typing
import uuid
from collections.abc import AsyncIterator, Iterator
from types import SimpleNamespace

import pytest
from langgraph.errors import ParentCommand
from langgraph.pregel.remote import RemoteGraph
from langgraph.types import Command
from langgraph_sdk import get_client, schema
from langgraph_sdk.errors import UnprocessableEntityError
from server_processes import TIMEOUT, Deployment, say, texts, turns

GRAPHS = {name: f"server_project:{name}" for name in ("chat", "nested", "edited")}
GRAPHS |= {name: f"server_clients:{name}" for name in ("handoff", "delegating")}
LEAP_DAY = "7 3 29 2 *"


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    with Deployment(tmp_path_factory.mktemp("clients"), hawser, graphs=GRAPHS) as deployment:
        yield deployment.start("--ttl", "30")


@pytest.fixture
def sdk(server):
    return server.sdk


@pytest.fixture
def thread(sdk):
    return sdk.threads.create()["thread_id"]


def tracked(client, uncalled):
    """Return the groups of a client with async methods.

    ``uncalled`` lists each method until its first call.
    """

    def track(name, method):
        async def call(*args, **options):
            uncalled.discard(name)
            result = method(*args, **options)
            return await result if inspect.isawaitable(result) else result

        uncalled.add(name)
        return call

    def methods(prefix, owner):
        return {
            name: track(prefix + name, method)
            for name, method in inspect.getmembers(owner, inspect.ismethod)
            if name[0] != "_"
        }

    groups = {
        name: SimpleNamespace(**methods(f"{name}.", group))
        for name, group in vars(client).items()
        if name != "http"
    }
    return SimpleNamespace(**groups, **methods("", client))


async def read(parts: Iterator | AsyncIterator, last: str = "") -> list:
    """Return the parts of a stream, up to its end or to an event."""
    found, is_async = [], isinstance(parts, AsyncIterator)
    while part := await anext(parts, None) if is_async else next(parts, None):
        found.append(part)
        if part.event == last:
            break
    await parts.aclose() if is_async else parts.close()
    return found


async def call_assistants(assistants):
    key = (await assistants.create("nested"))["assistant_id"]
    assert (await assistants.get(key))["graph_id"] == "nested"
    assert "inner" in [node["id"] for node in (await assistants.get_graph(key))["nodes"]]
    assert "messages" in (await assistants.get_schemas(key))["state_schema"]["properties"]
    assert list(await assistants.get_subgraphs(key)) == ["inner"]
    assert (await assistants.update(key))["version"] == 2
    assert [each["version"] for each in await assistants.get_versions(key)] == [2, 1]
    assert (await assistants.set_latest(key, 1))["version"] == 1
    assert (await assistants.search())[0]["assistant_id"] == key
    await assistants.delete(key)
    assert await assistants.count() == len(GRAPHS)


async def call_runs(runs, thread):
    assert texts(await runs.wait(thread, "chat", input=say("a"))) == turns("a")
    assert texts((await read(await runs.stream(thread, "chat", input=say("b"))))[-1].data) == turns(
        *"ab"
    )
    run = (await runs.create(thread, "chat", input=say("c")))["run_id"]
    assert texts(await runs.join(thread, run)) == turns(*"abc")
    assert texts((await read(await runs.join_stream(thread, run)))[-1].data) == turns(*"abc")
    assert (await runs.get(thread, run))["status"] == "success"
    await runs.delete(thread, run)
    delayed = {
        "thread_id": thread,
        "assistant_id": "chat",
        "input": say("d"),
        "after_seconds": 3600,
    }
    first, second = await runs.create_batch([delayed, delayed])
    await runs.cancel(thread, first["run_id"])
    await runs.join(thread, first["run_id"])
    await runs.cancel_many(thread_id=thread, run_ids=[second["run_id"]])
    await runs.join(thread, second["run_id"])
    assert [each["status"] for each in await runs.list(thread)] == [
        "interrupted",
        "interrupted",
        "success",
        "success",
    ]


async def call_threads(threads, thread):
    assert (await threads.update(thread, metadata={"a": 1}))["metadata"]["a"] == 1
    assert (await threads.get(thread))["status"] == "idle"
    saved = await threads.update_state(thread, {"tone": "dry"})
    assert (await threads.get_state(thread))["values"]["tone"] == "dry"
    assert (await threads.get_history(thread))[0]["checkpoint"] == saved["checkpoint"]
    assert texts(
        (await read(await threads.join_stream(thread, last_event_id="-"), "values"))[-1].data
    ) == ["a"]
    before, copy = await threads.count(), (await threads.copy(thread))["thread_id"]
    assert (await threads.search())[0]["thread_id"] == copy
    assert await threads.prune([copy]) == {"pruned_count": 1}
    await threads.delete(thread)
    assert await threads.count() == before - 1
    with pytest.deprecated_call():
        stream = await threads.stream(assistant_id="chat")
    if hasattr(stream, "__aenter__"):
        async with stream:
            await stream.run.start(input=say("a"))
            assert texts(await stream.output) == turns("a")
    else:
        with stream:
            stream.run.start(input=say("a"))
            assert texts(stream.output) == turns("a")


async def call_crons(crons, thread):
    own = (await crons.create_for_thread(thread, "chat", schedule=LEAP_DAY))["cron_id"]
    other = (await crons.create("chat", schedule=LEAP_DAY))["cron_id"]
    assert (await crons.update(own))["schedule"] == LEAP_DAY
    assert [each["cron_id"] for each in await crons.search()] == [own, other]
    await crons.delete(other)
    assert await crons.count() == 1


async def call_store(store):
    await store.put_item(["notes"], "a", {"text": "hi"})
    assert (await store.get_item(["notes"], "a"))["value"] == {"text": "hi"}
    assert await store.list_namespaces() == {"namespaces": [["notes"]]}
    await store.delete_item(["notes"], "a")
    assert await store.search_items(["notes"]) == {"items": []}


@pytest.mark.parametrize("kind", ["sync", "async"])
def test_every_method_of_the_client(server, kind):
    async def call_all():
        uncalled = set()
        client = (
            get_client(url=server.url, api_key=None, timeout=TIMEOUT)
            if kind == "async"
            else server.deployment.client(server)
        )
        client = tracked(client, uncalled)
        assert "threads.get" in uncalled
        thread = (await client.threads.create())["thread_id"]
        await call_assistants(client.assistants)
        await call_runs(client.runs, thread)
        await call_crons(client.crons, thread)
        await call_threads(client.threads, thread)
        await call_store(client.store)
        await (client.aclose() if kind == "async" else client.close())
        return uncalled

    assert asyncio.run(call_all()) == set()


def events(parts):
    return [part.event for part in parts]


def test_joining_with_a_mode_that_the_run_lacks(server, sdk, thread):
    hold = server.deployment.hold()
    run = sdk.runs.create(thread, "chat", input=say(hold.text), stream_mode="updates")["run_id"]
    for _ in ("open", "ended"):
        with pytest.raises(
            UnprocessableEntityError, match="only the stream_mode updates; pass messages"
        ):
            list(sdk.runs.join_stream(thread, run, stream_mode="messages"))
        (server.deployment.folder / hold.text).unlink(missing_ok=True)
        assert events(sdk.runs.join_stream(thread, run, stream_mode="updates")) == [
            "metadata",
            *["updates"] * 3,
        ]
    assert events(sdk.runs.join_stream(thread, run, stream_mode=["updates", "custom"])) == [
        "metadata",
        "gap",
        *["updates"] * 3,
    ]


def test_lost_events_give_a_gap(server, sdk, thread):
    first, *_ = sdk.runs.stream(thread, "chat", input=say("a"), stream_mode="messages-tuple")
    work = server.deployment.hawser.agent(f"server/work/{thread}")
    with work.claim(ttl=30) as own:
        own.delete()
    work.undelete()
    _, lost = sdk.runs.join_stream(thread, first.data["run_id"], stream_mode="messages-tuple")
    assert (lost.event, lost.data) == ("gap", {"reason": "expired"})
    rejoined = list(
        sdk.runs.join_stream(
            thread, first.data["run_id"], stream_mode="messages-tuple", last_event_id=lost.id
        )
    )
    assert rejoined == []
    sdk.runs.wait(thread, "chat", input=say("b"))
    parts = sdk.threads.join_stream(thread, last_event_id=first.id, stream_mode="lifecycle")
    assert events([next(parts), next(parts)]) == ["gap", "metadata"]
    parts.close()
    for channels, expected in (
        (["lifecycle", "custom:hawser.gap"], "custom"),
        (["lifecycle", "custom"], "lifecycle"),
    ):
        with server.http.stream(
            "POST", f"/threads/{thread}/stream/events", json={"channels": channels, "since": 0}
        ) as response:
            first_event = next(line for line in response.iter_lines() if line.startswith("event:"))
            assert first_event == f"event: {expected}"


def test_a_lost_large_event_gives_a_gap(server, sdk, thread):
    first, *parts = sdk.runs.stream(
        thread, "chat", input=say("x" * 20_000), stream_mode=["values", "updates"]
    )
    server.deployment.hawser.agent(f"server/large/{thread}/values").delete()
    # The process may have cached the later states.
    _, lost, *rest = sdk.runs.join_stream(thread, first.data["run_id"])
    assert (parts[0].event, lost.event) == ("values", "gap")
    assert [part for part in rest if part.event == "updates"] == [
        part for part in parts if part.event == "updates"
    ]


def lifecycle(sdk, thread, graph, text, **options):
    parts = sdk.runs.stream(
        thread, graph, input=say(text), **{"stream_mode": "lifecycle", **options}
    )
    return [part for part in parts if part.event != "metadata"]


def test_the_lifecycle_of_subgraphs(sdk, thread):
    started, completed = lifecycle(sdk, None, "delegating", "hi")
    assert started.event == completed.event == "lifecycle|" + started.data["namespace"][0]
    assert [(part.data["event"], part.data["tool_call_id"]) for part in (started, completed)] == [
        ("started", "call-1"),
        ("completed", "call-1"),
    ]
    assert [part.data["event"] for part in lifecycle(sdk, thread, "edited", "hi")] == [
        "started",
        "interrupted",
    ]
    _, failed, error = lifecycle(sdk, None, "delegating", "fail")
    assert (failed.data["event"], failed.data["error"]) == ("failed", error.data)


def test_the_mode_lifecycle_changes_no_other_mode(sdk):
    parts = lifecycle(sdk, None, "nested", "hi", stream_mode=["lifecycle", "updates"])
    assert sorted(part.event.partition("|")[0] for part in parts) == [
        "lifecycle",
        "lifecycle",
        "updates",
    ]
    with pytest.raises(UnprocessableEntityError, match="needs stream_subgraphs"):
        lifecycle(sdk, None, "nested", "hi", stream_mode=["lifecycle", "messages"])


def test_a_remote_graph_raises_the_command_for_its_parent(sdk):
    with pytest.raises(ParentCommand) as raised:
        RemoteGraph("handoff", sync_client=sdk).invoke(
            say("hi"), {"configurable": {"thread_id": str(uuid.uuid4())}}
        )
    [command] = raised.value.args
    assert (command.graph, command.goto, texts(command.update)) == (
        Command.PARENT,
        "billing",
        ["one moment"],
    )
    result = sdk.runs.wait(None, "handoff", input=say("hi"), raise_error=False)
    assert result["__error__"]["error"] == "ParentCommand"


def test_a_state_with_selected_keys(sdk, thread):
    sdk.runs.wait(thread, "chat", input=say("hi"))
    assert sdk.threads.get_state(thread, select=["next", "values.tone", "values.other"]) == {
        "next": [],
        "values": {"tone": "plain"},
    }
    assert sdk.threads.get_history(thread, limit=1, select=["values.tone"]) == [
        {"values": {"tone": "plain"}}
    ]


def test_a_cancelled_run_has_a_reason(sdk, thread):
    for params in ({"reason": "taken"}, {}):
        run = sdk.runs.create(thread, "chat", input=say("hi"), after_seconds=3600)
        assert run["cancel_reason"] is None
        sdk.runs.cancel(thread, run["run_id"], wait=True, params=params)
    reasons = [each["cancel_reason"] for each in sdk.runs.list(thread, select=["cancel_reason"])]
    assert reasons == ["cancelled:interrupt", "taken:interrupt"]


def send_command(sdk, thread, method):
    sdk.http.post(f"/threads/{thread}/commands", json={"id": 1, "method": method})


# The options of the official clients that the reference lists as refused.
REFUSED = {
    "webhook": lambda sdk, thread: sdk.runs.create(thread, "chat", webhook="/hook"),
    "feedback_keys": lambda sdk, thread: list(
        sdk.runs.stream(thread, "chat", feedback_keys=["score"])
    ),
    "langsmith_tracer": lambda sdk, thread: sdk.runs.create(
        thread, "chat", langsmith_tracing={"project_name": "a"}
    ),
    "namespace": lambda sdk, thread: list(
        sdk.runs.stream(thread, "chat", params={"namespace": "inner"})
    ),
    "checkpoint_ns": lambda sdk, thread: sdk.runs.create(
        thread, "chat", checkpoint={"checkpoint_ns": "inner"}
    ),
    "on_completion": lambda sdk, thread: sdk.runs.create(thread, "chat", on_completion="delete"),
    "on_disconnect": lambda sdk, _: sdk.runs.create_batch(
        [{"assistant_id": "chat", "on_disconnect": "cancel"}]
    ),
    "supersteps": lambda sdk, _: sdk.threads.create(supersteps=[{"updates": []}]),
    "extract": lambda sdk, _: sdk.threads.search(extract={"a": "context.tone"}, ids=[]),
    "values": lambda sdk, _: sdk.threads.count(values={"tone": "dry"}),
    "context": lambda sdk, _: sdk.threads.search(select=["context"]),
    "delete_threads": lambda sdk, _: sdk.assistants.delete("chat", delete_threads=True),
    "query": lambda sdk, _: sdk.store.search_items([], query="ropes"),
    "index": lambda sdk, _: sdk.store.put_item(["a"], "b", {}, index=["text"]),
    **{
        method: functools.partial(send_command, method=method)
        for method in (
            "agent.getTree",
            "input.inject",
            "state.fork",
            "state.get",
            "state.listCheckpoints",
        )
    },
}


@pytest.mark.parametrize("option", REFUSED)
def test_a_refusal_names_its_option(sdk, thread, option):
    with pytest.raises(UnprocessableEntityError, match=option):
        REFUSED[option](sdk, thread)


def test_a_search_extracts_parts_of_a_thread(sdk, thread):
    last = sdk.runs.wait(thread, "chat", input=say("hi"))["messages"][-1]
    present = {"last": "values.messages[-1]", "first": "values.messages[0].content"}
    absent = ["values.messages[99]", "values.other", "values[0]", "values.messages[0].content[0]"]
    paths = present | {path: path for path in absent}
    assert sdk.threads.search(ids=[thread], select=["thread_id"], extract=paths) == [
        {"thread_id": thread, "extracted": {"last": last, "first": "hi", **dict.fromkeys(absent)}}
    ]
    for malformed in ({"a": "values..b"}, {"a": 1}, dict.fromkeys("abcdefghijk", "values")):
        with pytest.raises(UnprocessableEntityError, match="extract"):
            sdk.threads.search(ids=[thread], extract=malformed)


def literals(kind):
    return [each for each in typing.get_args(kind) if isinstance(each, str)]


def test_every_value_of_select_sort_by_and_stream_mode(sdk, thread):
    sdk.runs.wait(thread, "chat", input=say("hi"))
    cron = sdk.crons.create("chat", schedule=LEAP_DAY)["cron_id"]
    searches = [
        (sdk.threads.search, schema.ThreadSelectField, schema.ThreadSortBy),
        (sdk.assistants.search, schema.AssistantSelectField, schema.AssistantSortBy),
        (sdk.crons.search, schema.CronSelectField, schema.CronSortBy),
        (functools.partial(sdk.runs.list, thread), schema.RunSelectField, None),
    ]
    for search, fields, orders in searches:
        names = [
            name
            for name in literals(fields)
            if (fields, name) != (schema.ThreadSelectField, "context")
        ]
        assert set(search(select=names, limit=1)[0]) == set(names)
        assert all(search(sort_by=name, limit=1) for name in literals(orders))
    sdk.crons.delete(cron)
    parts = sdk.runs.stream(
        None,
        "nested",
        input=say("hi"),
        stream_mode=literals(schema.StreamMode),
        stream_subgraphs=True,
    )
    assert "error" not in events(parts)


def test_malformed_json_is_named(server):
    response = server.http.post("/threads", content=b'{"metadata": {"a": "\\ud83d"}}')
    assert (response.status_code, "surrogate" in response.json()["detail"]) == (422, True)
