# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Output streams of turns and durable runs, and their readers."""

import asyncio
import concurrent.futures
import contextlib
import subprocess
import sys
import threading
import urllib.request

import aged
import pytest
from relay import Relay
from runs import advance
from streamed import APPENDS, fill_streams, read, shown, trace
from wait import until

from hawserdb import (
    AsyncHawser,
    Done,
    Hawser,
    HawserError,
    Invalid,
    OwnershipLost,
    TooLarge,
    durable,
    testing,
)
from hawserdb._store.stream_writer import Output, StreamWriter
from hawserdb._tasks.waits import block


@pytest.fixture
def appends(monkeypatch):
    """The bodies of all appends. If the first item is an error, each append raises it."""
    request, bodies = Hawser._request, []

    async def record(self, method, path, **options):
        if method == "POST" and path.startswith(APPENDS):
            if bodies and isinstance(bodies[0], Exception):
                raise bodies[0]
            bodies.append(options["body"])
        return await request(self, method, path, **options)

    monkeypatch.setattr(Hawser, "_request", record)
    return bodies


def test_a_save_commits_a_turn_and_a_failure_resets_it(hawser, agent):
    turns = []

    def step(turn):
        turns.append(turn)
        turn.stream("a\n\ndata: \r\u2028🪢")
        turn.save()
        turn.stream({"attempt": len(turns)})
        if len(turns) == 1:
            raise ConnectionError
        turns[0].stream("from the failed step")
        return Done

    hawser.run(agent.name, step, start={})
    events, text = read(agent), "a\n\ndata: \r\u2028🪢"
    assert trace(events) == [
        text,
        "<commit>",
        {"attempt": 1},
        "<reset>",
        text,
        "<commit>",
        {"attempt": 2},
        "<commit>",
        "<end>",
    ]
    assert [event.version for event in events if event.type == "commit"] == [
        aged.version(1),
        aged.version(2),
        aged.version(3),
    ]
    assert events[-1].reason == "finished"
    for i, event in enumerate(events, 1):
        assert list(agent.follow_stream(after=event.id)) == events[i:]


def test_the_chunks_of_a_recorded_effect_survive_a_repeated_turn(hawser, agent):
    calls = []

    async def step(turn):
        async def answer():
            calls.append("answer")
            await turn.stream(f"answer {len(calls)}")
            if len(calls) == 1:
                raise ConnectionError

        await turn.effect("answer", answer, on_unknown="retry")
        await turn.stream("!")
        calls.append("turn")
        if len(calls) == 3:
            raise ConnectionError
        return Done

    asyncio.run(AsyncHawser(hawser.url).run(agent.name, step, start={}))
    assert calls == ["answer", "answer", "turn", "turn"]
    assert trace(read(agent)) == [
        "answer 1",
        "<reset>",
        "answer 2",
        "<commit>",
        "!",
        "<reset>",
        "!",
        "<commit>",
        "<end>",
    ]


@pytest.mark.parametrize("before", ["", "a"])
def test_a_value_that_is_streamed_during_a_save_belongs_to_the_next_commit(
    hawser, agent, monkeypatch, before
):
    def step(turn):
        save = turn.agent._save_encoded

        def save_and_stream(*args, **options):
            saved = save(*args, **options)
            turn.stream("b")  # as another thread would, before the step learns of the save
            return saved

        if before:
            turn.stream(before)
        with monkeypatch.context() as patch:
            patch.setattr(turn.agent, "_save_encoded", save_and_stream)
            turn.save()
        turn.stream("c")
        return Done

    hawser.run(agent.name, step, start={})
    assert trace(read(agent)) == ([before, "<commit>"] if before else []) + [
        "b",
        "c",
        "<commit>",
        "<end>",
    ]


def test_an_agent_that_runs_inside_an_effect_has_its_own_chunks(hawser, agent):
    inner = hawser.agent(agent.name + "-inner")

    def inner_step(turn):
        turn.stream("inner")
        return Done

    def step(turn):
        def delegate():
            turn.stream("outer")
            hawser.run(inner.name, inner_step, start={})

        turn.effect("delegate", delegate)
        return Done

    hawser.run(agent.name, step, start={})
    assert trace(read(agent)) == ["outer", "<commit>", "<end>"]
    assert trace(read(inner)) == ["inner", "<commit>", "<end>"]


def test_a_finished_agent_streams_when_it_runs_again(hawser, agent):
    def step(turn):
        turn.stream("a")
        return Done

    for _ in range(2):
        hawser.run(agent.name, step, start={})
    assert trace(read(agent)) == ["a", "<commit>", "a", "<commit>", "<end>"]


def test_a_writer_warns_once_while_the_cluster_cannot_append(hawser, agent, monkeypatch, caplog):
    request, failures = (
        Hawser._request,
        [HawserError("this needs feature level 4", code="unavailable", retry="backoff")] * 2,
    )

    async def fail_twice(self, method, path, **options):
        if path.startswith(APPENDS) and failures:
            raise failures.pop()
        return await request(self, method, path, **options)

    def step(turn):
        turn.stream("a")
        return Done

    monkeypatch.setattr(Hawser, "_request", fail_twice)
    hawser.run(agent.name, step, start={})
    assert trace(read(agent)) == ["a", "<commit>", "<end>"]
    assert caplog.text.count("feature level 4") == 1


def test_serve_streams_to_an_async_reader(db):
    async def main():
        hawser, stop, seen = AsyncHawser(), asyncio.Event(), asyncio.Event()

        async def step(turn):
            await turn.stream((await turn.receive()).json())
            await seen.wait()  # the first chunk arrives while the step is running
            await turn.stream("!")

        serving = asyncio.create_task(hawser.serve("chat", step, start={}, stop=stop))
        async with hawser.agent("chat/1").follow_stream(after="now") as reader:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(reader), 0.05)
            await hawser.agent("chat/1").send("Hi", create=True)
            events = [await anext(reader)]
            seen.set()
            events += [await anext(reader), await anext(reader)]
        stop.set()
        await serving
        return events

    assert trace(asyncio.run(main())) == ["Hi", "!", "<commit>"]


def test_values_are_batched_within_the_limits(hawser, agent, appends):
    values = [*range(12_000), *["x" * 60_000] * 30]

    def step(turn):
        for value, error in ((b"x", Invalid), ({1}, Invalid), ("x" * 70_000, TooLarge)):
            with pytest.raises(error, match="stream"):
                turn.stream(value)
        for value in values:
            turn.stream(value)
        return Done

    hawser.run(agent.name, step, start={})
    assert trace(read(agent)) == [*values, "<commit>", "<end>"]
    assert len(appends) < len(values) / 10


def test_a_lost_response_repeats_no_chunk(hawser, agent):
    agent.save({})
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        relay.faults = ["lose", "page"]
        output = Output(StreamWriter(client, lambda: client.agent(agent.name)), "ü" * 600)
        output.add(b'"once"')
        output.commit()
        block(output.writer.flush())
        assert relay.lost == 1
    assert trace(read(agent, "commit")) == ["once", "<commit>"]


def test_on_stored_reports_only_stored_values_in_their_order(db, appends, caplog):
    stored = []

    def step(turn):
        def stream(value):
            turn._stream.add(value, on_stored=lambda: stored.append(value))

        turn._stream.add("exit", on_stored=sys.exit)
        stream("turn")
        turn.effect("draw", lambda: stream("effect"))
        with turn._stream.saving():
            stream("deferred")
        turn.save()
        appends.insert(0, HawserError("the stream is full", code="storage_full"))
        stream("refused")

    with pytest.raises(HawserError, match="the stream is full"):
        db.run("confirmed", step, start={}, transient=lambda _: False)
    assert stored == ["turn", "effect", "deferred"]
    assert "on_stored callback" in caplog.text


def test_a_former_owner_cannot_stream(agent):
    with agent.claim(ttl=60) as own:
        own.save({})
        agent.unclaim("test")
        output = Output(StreamWriter(own._db, lambda: own))
        output.add(b'"late"')
        block(output.writer.flush())
        with pytest.raises(OwnershipLost):
            output.check()


def test_a_refused_chunk_fails_the_step_unless_the_step_runs_once(db, appends):
    appends.append(HawserError("the stream is full", code="storage_full"))
    with pytest.raises(HawserError, match="the stream is full"):
        db.run("full", lambda turn: turn.stream("a"), start={}, transient=lambda _: False)

    @durable.workflow
    def pay(run):
        receipt = run.step("pay", lambda: run.stream("paying") or "receipt", once=True)
        with pytest.raises(HawserError, match="the stream is full"):
            run.step("answer", run.stream, "a", retries=0)
        return receipt

    assert pay.run("pay") == "receipt"


def test_serve_saves_a_step_without_its_chunks_if_the_stream_is_full(db, monkeypatch):
    turns, stop, full = [], threading.Event(), fill_streams(monkeypatch)

    def step(turn):
        turns.append(turn.receive().json())
        turn.stream("a ")
        block(turn._flush())
        full.set()
        turn.stream("poem")
        turn.agent.effect("draw", lambda: turn.stream("a ship"))
        turn.state["answer"] = "a poem"

    (agent := db.agent("full-chat/1")).send("Write!", create=True)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        serving = pool.submit(db.serve, "full-chat", step, start={}, stop=stop)
        try:
            until(lambda: turns[1:] or agent.load(default={}))
        finally:
            stop.set()
        serving.result()
    assert (turns, agent.load()) == (["Write!"], {"answer": "a poem"})
    assert trace(read(agent, "reset")) == ["a ", "<reset>"]


def test_a_signed_url_reads_the_stream(hawser, agent):
    hawser.run(agent.name, lambda turn: turn.stream("Hi") or Done, start={})
    signed = agent.sign_stream(ttl=600)
    assert signed.url.endswith(signed.path)
    assert "signature" not in repr(signed)
    with urllib.request.urlopen(signed.url, timeout=60) as response:
        assert b'"value":"Hi"' in response.read()
    with pytest.raises(Invalid, match="7 days"):
        agent.sign_stream(ttl=0)


def test_old_events_expire(hawser, agent):
    with Hawser(hawser.url, stream_ttl=1) as client:
        client.run(agent.name, lambda turn: turn.stream("Hi") or Done, start={})
    until(lambda: trace(read(agent)) == ["<expired>", "<end>"])
    with pytest.raises(Invalid, match="stream_ttl must be"):
        Hawser(stream_ttl=0)


def test_a_position_in_a_deleted_stream_is_an_error(agent):
    agent.save({})
    output = Output(StreamWriter(agent._db, lambda: agent), "step")
    output.add(b"1")
    [first] = read(agent, "chunk")
    agent.delete(purge=True)
    agent.save({})
    with pytest.raises(HawserError) as raised:
        next(agent.follow_stream(after=first.id))
    assert raised.value.code == "compacted"


def test_writer_and_reader_survive_the_leader():
    with testing.server(nodes=3) as cluster, Hawser(cluster.url, timeout=120) as db:

        @durable.workflow
        def count(run):
            def numbers():
                for number in range(100):
                    run.stream(f"{number} ")
                    if number == 50:
                        events.append(next(reader))
                        cluster.kill_leader()

            run.step("numbers", numbers)

        members = cluster._transport.call("GET", "cluster").json()["members"]
        urls = [
            cluster.url.split(",")[int(m["name"][1:]) - 1]
            for m in sorted(members, key=lambda m: not m["leader"])
        ]
        with (
            Hawser(",".join(urls), timeout=120) as other,
            other.agent("runs/count").follow_stream() as reader,
        ):
            events = []
            count.run("count", hawser=db)
            events += reader
        assert trace(events) == [*(f"{number} " for number in range(100)), "<end>"]


def test_a_retry_resets_its_step_and_a_replay_streams_nothing(db):
    attempts = []

    @durable.workflow
    def report(run):
        def write():
            attempts.append(None)
            run.stream(f"draft {len(attempts)}")
            if len(attempts) == 1:
                raise ConnectionError

        run.stream("start")
        run.step("write", write, pause=0)
        run.stream("waiting")
        run.ask("Publish?")
        run.stream("done")

    advance(db, report, "report")
    durable.answer("report", "yes")
    advance(db, report, "report")
    events = list(durable.RunHandle("report").follow_stream())
    assert trace(events) == ["start", "draft 1", "<reset>", "draft 2", "waiting", "done", "<end>"]
    assert [event.step for event in events] == ["#1", "write", "write", "write", "#2", "#3", ""]


def test_parallel_steps_are_reset_separately(db):
    failed = []

    @durable.workflow
    async def both(run):
        async def write(text):
            await run.stream(text)
            if text == "b" and not failed:
                failed.append(text)
                raise ConnectionError

        await asyncio.gather(
            *(run.step(text, write, text, pause=0) for text in "ab"),
            run.step("c", run.sync.stream, "c"),
        )

    both.run("both")
    events = read(db.agent("runs/both"))
    assert sorted(shown(events)) == ["a", "b", "c"]
    assert [event.step for event in events if event.type == "reset"] == ["b"]


def test_an_attempt_that_has_timed_out_streams_no_more(db):
    retried, late, attempts = threading.Event(), threading.Event(), []

    @durable.workflow
    def slow(run):
        def write():
            attempts.append(None)
            run.stream("slow" if len(attempts) == 1 else "fast")
            if len(attempts) == 1:
                retried.wait(60)
                run.stream("late")
                late.set()
            else:
                retried.set()
                late.wait(60)

        run.step("write", write, timeout=1, pause=0)

    slow.run("slow")
    assert shown(read(db.agent("runs/slow"))) == "fast"


CRASH = """
import os, sys
from hawserdb import durable

def write(run):
    if sys.argv[1] == "crash":
        run.stream("lost")
        next(durable.RunHandle("crash").follow_stream())
        os._exit(3)
    if sys.argv[1]:
        run.stream(sys.argv[1])

@durable.workflow
def crash(run):
    run.step("write", lambda: write(run))

durable._journal.claim.BEGIN_WINDOW = durable._journal.journal.SHORT_ATTEMPT = 600 if os.environ["START"] == "unsaved" else 0
crash.run("crash")
"""  # noqa: E501


@pytest.mark.parametrize("text", ["again", ""])
@pytest.mark.parametrize("start", ["saved", "unsaved"])
def test_a_crashed_step_is_reset(db, monkeypatch, start, text):
    monkeypatch.setenv("START", start)
    ended = subprocess.run([sys.executable, "-c", CRASH, "crash"], timeout=120, check=False)
    assert ended.returncode == 3
    assert bool(db.agent("runs/crash").load()["steps"]) == (start == "saved")
    subprocess.run([sys.executable, "-c", CRASH, text], timeout=120, check=True)
    assert trace(read(db.agent("runs/crash"))) == [
        "lost",
        "<reset>",
        *filter(None, [text]),
        "<end>",
    ]


def test_a_retried_run_replaces_what_it_streamed_after_the_error(db):
    errors = [ValueError("no")]

    @durable.workflow
    def flaky(run):
        def write():
            if errors:
                run.stream("half ")
                raise errors.pop()

        run.stream("start ")
        try:
            run.step("write", write)
        except ValueError:
            run.stream("failed")
            raise
        run.stream("done")

    with contextlib.suppress(ValueError):
        flaky.run("flaky")
    events = read(db.agent("runs/flaky"))
    assert (shown(events), events[-1].reason) == ("start half failed", "failed")
    durable.retry("flaky")
    flaky.run("flaky")
    assert shown(events + read(db.agent("runs/flaky"), after=events[-1].id)) == "start done"


def test_a_thread_without_the_context_cannot_stream(db):
    @durable.workflow
    def pooled(run):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            run.step("write", lambda: pool.submit(run.stream, "a").result())

    with pytest.raises(Invalid, match="copy_context"):
        pooled.run("pooled")


def test_a_run_that_does_not_stream_sends_no_append(db, appends):
    errors = [ConnectionError()]

    @durable.workflow
    def quiet(run):
        def work():
            if errors:
                raise errors.pop()

        run.step("work", work, pause=0)

    quiet.run("quiet")
    assert not appends
    assert "streamed" not in db.agent("runs/quiet").load()
    assert trace(read(db.agent("runs/quiet"))) == ["<end>"]
