# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server's records: their index, their clock, and the project that they belong to."""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import json
import time
import types

import aged
import pytest
from server_processes import Deployment, say

from hawserdb.aio import AsyncHawser
from hawserdb.errors import NotFound
from hawserdb.langgraph.server._access.auth import ANY, AuthFilter
from hawserdb.langgraph.server._resources.feed import stream_position
from hawserdb.langgraph.server._startup import record_project
from hawserdb.langgraph.server._storage import records as _records
from hawserdb.langgraph.server._storage.records import ServerRecords
from model.node import Node

MANY = {f"key{i}": "text" for i in range(20)}
YEAR = 365 * 86400


@pytest.fixture
def run(hawser):
    """Calls a coroutine function with the records of a new process. All calls share a namespace."""
    namespace = aged.namespace()

    async def call(function):
        async with AsyncHawser(hawser.url, namespace=namespace) as client:
            return await function(ServerRecords(client, time.time))

    return lambda function: asyncio.run(call(function))


@pytest.mark.parametrize("origin", ["0.4.0", "unknown key", "known key"])
def test_the_metadata_of_one_user_does_not_enter_the_search_of_another(run, monkeypatch, origin):
    monkeypatch.setattr(_records, "MAX_SCAN", 4)

    async def fill(records):
        if origin == "known key":
            await records.learn(AuthFilter.of({"owner": "ann"}))
        for number, owner in enumerate(["ann"] * 5 + ["ben"]):
            agent, thread = (
                records.agent("threads", str(number)),
                {"metadata": {**MANY, "owner": owner}, "status": "idle"},
            )
            await records.save(agent, thread)
            if origin == "0.4.0":
                await agent.save(thread, tags=["listed:threads", "status:idle", "overflow"])

    def search(allowed, **options):
        """Return the owners of the results, and of the records that the search has read."""
        read, matches = [], _records.matches

        async def scan(records):
            return [
                thread["metadata"]["owner"]
                for thread in await records.scan("threads", allowed, options)
            ]

        def observe(record, *rest):
            read.append(record["metadata"]["owner"])
            return matches(record, *rest)

        with monkeypatch.context() as patch:
            patch.setattr(_records, "matches", observe)
            return run(scan), read

    run(fill)
    ben = AuthFilter.of({"owner": "ben"})
    found, read = search(ben)
    # This search renews the outdated tags.
    assert (found, len(read)) == (["ben"], 1 if origin == "known key" else 6)
    unfiltered = search(ben)
    filtered = search(ben, metadata={"key19": "text"}, status="idle")
    assert unfiltered == filtered == (["ben"], ["ben"])
    assert search(ben, metadata={"key19": "other"})[0] == []
    monkeypatch.setattr(_records, "MAX_SCAN", 6)
    by_metadata = search(ANY, metadata={"key19": "text"})
    by_auth = search(AuthFilter.of({"key18": "text"}))
    assert len(by_metadata[0]) == len(by_auth[0]) == 6


def test_a_start_with_other_graphs_warns(run, caplog):
    warned = []
    for file in ("shop", "shop", "payroll", "payroll"):
        caplog.clear()
        project = types.SimpleNamespace(paths={"agent": f"./{file}.py:graph"})
        run(lambda records, project=project: record_project(records, project))
        warned.append("HAWSER_NAMESPACE" in caplog.text)
    assert warned == [False, False, True, False]


def test_times_come_from_the_clock_of_the_cluster(tmp_path):
    with (
        contextlib.closing(Node(tmp_path / "node")) as node,
        Deployment(tmp_path, node) as deployment,
    ):
        start = node.advance(5 * YEAR)
        sdk = deployment.start("--no-worker").sdk
        thread = sdk.threads.create(ttl=60)
        run = sdk.runs.create(thread["thread_id"], "chat", input=say("hi"), after_seconds=60)
        sdk.store.put_item(["notes"], "a", {}, ttl=60)
        texts = [
            thread["created_at"],
            run["created_at"],
            sdk.assistants.create("chat")["updated_at"],
            sdk.crons.create("chat", schedule="* * * * *")["next_run_date"],
            sdk.store.get_item(["notes"], "a")["created_at"],
        ]
        times = [datetime.datetime.fromisoformat(text).timestamp() for text in texts]
        times.append(
            deployment.hawser.agent(f"server/threads/{thread['thread_id']}").load()["open"][0][
                "not_before"
            ]
        )
        times.append(
            deployment.hawser.agent(f"server/due/threads/{thread['thread_id']}").load()["at"]
        )
        assert [round((each - start) / YEAR) for each in times] == [0] * len(times)
        node.advance(2 * 3600)
        assert sdk.store.get_item(["notes"], "a") is None


def test_a_run_starts_at_the_end_of_its_stream(run):
    entry = {"attempt": "a", "values": ["earlier"]}
    append = json.dumps({"writer": "1" * 32, "sequence": 1, "entries": [entry]})

    async def check(records):
        work = records.agent("work", "t")

        async def end_of_stream():
            async with work.follow_stream(after="now") as reader:
                return reader.position

        await work.save({})
        empty = await end_of_stream()
        assert await stream_position(records, "t") == empty
        await records.hawser.call("POST", f"streams/{work.name}", body=append)
        assert await stream_position(records, "t") == await end_of_stream() != empty
        await work.delete()
        assert await stream_position(records, "t") == await end_of_stream()

    run(check)


def test_opening_large_events_early_creates_no_agent(run):
    async def check(records):
        thread = {"metadata": {}, "status": "busy", "open": [{"run_id": "r"}], "ended": []}
        await records.save(records.agent("threads", "t"), thread)
        with pytest.raises(NotFound, match="no large events"):
            await records.open_large("t", "r", "values", may_create=False)
        assert (await records.open_large("t", "r", "values")).head == aged.version(1)
        assert (
            await records.open_large("t", "r", "values", may_create=False)
        ).head == aged.version(1)
        with pytest.raises(NotFound, match="no longer has run"):
            await records.open_large("t", "other", "values", may_create=False)

    run(check)
