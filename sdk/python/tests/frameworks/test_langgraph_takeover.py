# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Threads whose process is killed during a run."""

from __future__ import annotations

import asyncio
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import time
import uuid

import crashing
import previous
import pytest
from crashing import calls, supervisor
from forking import new_process
from graphs import at, echo
from wait import until

from hawserdb import Invalid
from hawserdb._leases.hold import TTL
from hawserdb.langgraph import HawserSaver, HawserStore

ALL = ["plan", "search", "read", "read", "send"]


@pytest.fixture
def saver(hawser):
    return HawserSaver(hawser, prefix=f"takeover-{uuid.uuid4()}", ttl=10)


@pytest.fixture
def start(hawser, saver, tmp_path):
    """Return a function that starts a function of the module crashing in a new process."""
    started = []

    def start(function, *args):
        started.append(new_process(function, hawser.url, saver._prefix, tmp_path, *args))
        started[-1].start()
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.join()


def killed(process):
    process.join(180)
    assert process.exitcode == -signal.SIGKILL


def labels(saver, thread):
    return saver.hawser.agent(f"{saver._prefix}/{thread}").show().version.labels


def crashes(saver):
    waiting = saver.hawser.call("GET", "waiting", query={"prefix": saver._prefix}).json()["waiting"]
    return {
        item["agent"].split("/")[-1]: item["text"] for item in waiting if item["kind"] == "crash"
    }


def is_done(saver, thread):
    return labels(saver, thread).get("status") == "done"


@pytest.mark.parametrize("how", ["sync", "async", "one", "own"])
def test_one_of_several_workers_resumes_inside_the_subagent(saver, start, tmp_path, how):
    others = [
        HawserSaver(
            saver.hawser, prefix=saver._prefix, ttl=10, writers="one" if how == "one" else "any"
        )
        for _ in range(3)
    ]
    with contextlib.ExitStack() as stack:
        for other in others:
            stack.enter_context(other.resume(supervisor(other, tmp_path)))
        killed(start(crashing.crash, "t", how))
        until(lambda: is_done(saver, "t"))
    assert calls(tmp_path, "t") == ALL
    assert (tmp_path / "t").read_text().endswith("send anna\n")
    assert supervisor(saver, tmp_path).get_state(at()).values["rounds"] == 4
    assert saver.hawser.call("GET", f"claims/{saver._prefix}/t").json()["fenced"] == (how == "own")


def test_async_programs_resume_the_threads_of_their_own_graph(saver, start, tmp_path):
    for process in [start(crashing.crash, name, "async", name) for name in ("first", "second")]:
        killed(process)
    until(lambda: len(crashes(saver)) == 2)
    first, second = (supervisor(saver, tmp_path, name=name) for name in ("first", "second"))

    async def main():
        async with saver.aresume(first):
            await asyncio.to_thread(until, lambda: is_done(saver, "first"))
        assert list(crashes(saver)) == ["second"]
        async for config in saver.aunfinished(second):
            async with saver.own(config["configurable"]["thread_id"]):
                await second.ainvoke(None, config)

    asyncio.run(main())
    assert calls(tmp_path, "first") == calls(tmp_path, "second") == ALL
    assert crashes(saver) == {}


def test_only_the_crashed_thread_is_unfinished(saver, start, tmp_path):
    killed(start(crashing.stop_in_every_way))
    until(lambda: crashes(saver))
    assert list(crashes(saver)) == ["dies"]
    expected = {
        "done": "done",
        "asks": "waiting",
        "breakpoint": "waiting",
        "fails": "failed",
        "limit": "failed",
    }
    expected |= {"closed": "cancelled", "unread": "cancelled"}
    assert {thread: labels(saver, thread)["status"] for thread in expected} == expected
    graph = supervisor(saver, tmp_path)
    for _ in range(4):  # listing a thread does not count as an attempt
        assert [each["configurable"]["thread_id"] for each in saver.unfinished(graph)] == ["dies"]
    for config in saver.unfinished(graph):
        assert crashes(saver) == {}
        graph.invoke(None, config)
    assert calls(tmp_path, "dies") == ALL
    assert list(saver.unfinished(graph)) == []

    state = supervisor(HawserSaver(saver.hawser, prefix=saver._prefix), tmp_path).invoke(
        {}, at("dies")
    )
    assert state["rounds"] == 8
    program = (
        "import graphs, sys; from hawserdb import Hawser; "
        "from hawserdb.langgraph import HawserSaver\n"
        "saver = HawserSaver(Hawser(sys.argv[1]), prefix=sys.argv[2])\n"
        "assert graphs.remembering(saver).invoke({'messages': []}, "
        "graphs.at('dies'))['rounds'] == 8"
    )
    path = os.pathsep.join([str(previous.package(tmp_path)), str(pathlib.Path(__file__).parent)])
    subprocess.run(
        [sys.executable, "-c", program, saver.hawser.url, saver._prefix],
        env={**os.environ, "PYTHONPATH": path},
        check=True,
    )
    assert graph.get_state(at("dies")).values["messages"] == ["x"]


def test_a_quarantined_thread_is_not_unfinished(hawser, saver, start, tmp_path):
    graph = supervisor(saver, tmp_path)
    killed(start(crashing.stop_in_every_way))
    until(lambda: crashes(saver))
    path = f"quarantine/{saver._prefix}/dies"
    hawser.call("PUT", path, body=b'{"reason": "it spends too much"}')
    assert list(saver.unfinished(graph)) == []
    hawser.call("DELETE", path, body=b'{"reason": "repaired"}')
    until(lambda: list(saver.unfinished(graph)))


def test_a_thread_that_keeps_crashing_is_left_to_a_person(saver, start, tmp_path):
    for process in [start(crashing.crash, thread) for thread in ("poison", "innocent")]:
        killed(process)
    for _ in range(3):
        killed(start(crashing.resume_forever, "poison"))
    with saver.resume(supervisor(saver, tmp_path)):
        until(lambda: is_done(saver, "innocent") and "hawser.crashed" in labels(saver, "poison"))
    assert crashes(saver) == {
        "poison": "its process died 4 times at the same step, so it is no longer resumed"
    }
    assert calls(tmp_path, "poison") == ["plan", "search", "read", "read", "read", "read"]
    assert list(saver.unfinished(supervisor(saver, tmp_path))) == []

    # A manual attempt starts a new count, and is taken over in turn.
    killed(start(crashing.crash, "poison", "again"))
    with saver.resume(supervisor(saver, tmp_path)):
        until(lambda: is_done(saver, "poison"))


def test_a_paused_process_cannot_write_after_the_takeover(saver, start, tmp_path):
    with saver.resume(supervisor(saver, tmp_path)):
        process = start(crashing.crash, "paused")
        until(lambda: (tmp_path / "paused").exists() and "read" in calls(tmp_path, "paused"))
        # A helper process may still be renewing the lease, so end the lease as a network partition
        # would.
        first = list(saver.hawser.agent(f"{saver._prefix}/paused").versions())[-1]
        saver.hawser._transport.call("DELETE", "leases/" + first.labels["hawser.lease"])
        expired = time.monotonic() + TTL
        until(lambda: is_done(saver, "paused") and time.monotonic() > expired)
    head = saver.hawser.agent(f"{saver._prefix}/paused").show().head
    with contextlib.suppress(ProcessLookupError):
        until(lambda: os.kill(process.pid, signal.SIGCONT) or process.exitcode is not None)
    assert (tmp_path / "rejected").exists()
    assert calls(tmp_path, "paused") == ALL
    assert saver.hawser.agent(f"{saver._prefix}/paused").show().head == head


def test_a_run_survives_the_loss_of_its_lease(saver):
    def work(_):
        hold = saver._monitor.hold
        saver.hawser._transport.call("DELETE", "leases/" + hold.lease)
        until(lambda: saver._monitor.hold is not hold and not crashes(saver))
        return {"messages": ["answer"]}

    assert echo(saver, work).invoke({"messages": []}, at(), durability="sync")["messages"] == [
        "answer"
    ]


@pytest.mark.parametrize("durability", ["sync", "async"])
def test_a_turn_needs_no_additional_call(hawser, monkeypatch, durability):
    saver = HawserSaver(hawser, prefix=f"takeover-{uuid.uuid4()}", ttl=600)
    graph = echo(saver)
    graph.invoke({"messages": []}, at())
    before, made, call = hawser.agent(f"{saver._prefix}/t").show().head, [], hawser._transport.call
    with monkeypatch.context() as patch:
        patch.setattr(
            hawser._transport,
            "call",
            lambda method, path, **more: made.append(path) or call(method, path, **more),
        )
        graph.invoke({"messages": []}, at(), durability=durability)
    assert {
        path for path in made if saver._prefix in path or path.startswith(("cluster", "queues"))
    } == {f"state/{saver._prefix}/t"}
    versions = [
        version
        for version in hawser.agent(f"{saver._prefix}/t").versions()
        if version.number > before
    ]
    assert versions[0].labels["status"] == "done"
    assert "hawser.lease" not in versions[0].labels
    assert versions[-1].labels["hawser.lease"] == saver._monitor.hold.lease


@pytest.mark.parametrize("is_async", [False, True])
def test_an_unread_stream_releases_its_lock(saver, tmp_path, is_async):
    one = HawserSaver(saver.hawser, prefix=saver._prefix, writers="one")
    graph = supervisor(one, tmp_path)

    def is_released():
        locks = saver.hawser.call("GET", f"locks/{saver._prefix}/t/run").json()["holders"]
        return not locks and labels(saver, "t").get("status") == "cancelled"

    async def main():
        stream = graph.astream({"rounds": 0}, at(), durability="sync")
        await anext(stream)
        await asyncio.to_thread(until, is_released)
        return [chunk async for chunk in stream]

    if is_async:
        rest = asyncio.run(main())
    else:
        stream = graph.stream({"rounds": 0}, at(), durability="sync")
        next(stream)
        until(is_released)
        rest = list(stream)
    assert rest[-1] == {"send": {"rounds": 4}}  # a slow reader still gets the whole stream
    assert is_done(saver, "t")


def test_mistakes_in_run_are_reported(saver, start, tmp_path, caplog):
    graph = supervisor(saver, tmp_path)
    with pytest.raises(TypeError, match="run must be a function"):
        saver.resume(graph, run="invoke")
    killed(start(crashing.crash, "t"))
    # The stream is never read.
    with saver.resume(graph, run=lambda config: graph.stream(None, config)):
        until(lambda: "run returned before it started the graph" in caplog.text)
    assert calls(tmp_path, "t") == ["plan", "search", "read"]


def test_resume_rejects_a_graph_of_another_saver(saver):
    with pytest.raises(Invalid, match="compiled with this saver"):
        saver.resume(echo(HawserSaver(saver.hawser)))


def test_code_for_postgresql_runs(hawser):
    with (
        HawserStore.from_conn_string(hawser.url) as store,
        HawserSaver.from_conn_string(hawser.url, pipeline=True) as saver,
    ):
        store.setup()
        saver.setup()
        store.put(("postgres",), "key", {"n": 1})
        echo(saver, store=store).invoke({"messages": []}, at("postgres"))

    async def main():
        async with (
            HawserStore.from_conn_string(hawser.url, pool_config={}) as store,
            HawserSaver.from_conn_string(hawser.url) as saver,
        ):
            await store.setup()
            await saver.setup()
            assert (await store.aget(("postgres",), "key")).value == {"n": 1}
            return await echo(saver).ainvoke({"messages": []}, at("postgres"))

    assert asyncio.run(main())["messages"] == ["answer", "answer"]


@pytest.mark.parametrize("kind", [HawserSaver, HawserStore])
@pytest.mark.parametrize(
    "text",
    [
        "postgres://u:hunter2@db/x",
        " PostgreSQL+psycopg://u:hunter2@db:5432/x?sslmode=disable",
        "host=db password=hunter2",
    ],
)
def test_a_postgresql_string_is_rejected_without_its_password(kind, text):
    with pytest.raises(Invalid, match="is for PostgreSQL") as raised:
        kind.from_conn_string(text)
    assert "hunter2" not in str(raised.value)


def test_unfinished_rejects_a_name_in_place_of_a_graph(hawser):
    with pytest.raises(TypeError, match="graph must be a compiled graph, not str"):
        list(HawserSaver(hawser).unfinished("chat"))
