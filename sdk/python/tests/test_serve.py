# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import contextlib
import datetime
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time

import pytest
from leases import end_lease
from wait import until

import hawserdb
from hawserdb import AsyncHawser, Done, Hawser, Invalid, NotFound, probe
from hawserdb._agents import worker
from hawserdb._store.message import ANSWERS
from hawserdb._tasks.calls import in_thread
from hawserdb._workers.queue import Claimer

pytestmark = pytest.mark.usefixtures("long_leases")

TTL = 120  # long enough that no claim expires on a busy machine
HOUR = datetime.timedelta(hours=1)


@contextlib.contextmanager
def serving(hawser, prefix, step, **options):
    stop = threading.Event()
    served = in_thread(
        lambda: hawser.serve(prefix, step, **{"start": [], "ttl": TTL, "stop": stop, **options})
    )
    try:
        yield stop
    finally:
        stop.set()
        served.result(120)


def collect(turn):
    turn.state.append(turn.receive().json())


def is_idle(agent, state):
    """Report whether the agent has the state, an empty inbox and no owner."""
    with contextlib.suppress(NotFound):
        return agent.load() == state and not agent._inbox(0, 0) and not agent.show().owner
    return False


def test_agents_handle_their_messages_in_order_and_are_released(hawser, agent):
    chats = [hawser.agent(f"{agent.name}/{n}") for n in range(5)]
    for chat in chats:
        chat.send(0, create=True)
    with (
        serving(hawser, agent.name + "/", collect, concurrency=2),
        serving(hawser, agent.name, collect),
    ):
        for n in range(1, 4):
            for chat in chats:
                chat.send(n, create=True)
        until(lambda: all(is_idle(chat, [0, 1, 2, 3]) for chat in chats))
        assert probe("/ready")[0] == 200


def test_a_step_can_drain_more_messages_than_a_save_consumes(hawser, agent):
    def step(turn):
        while message := turn.receive():
            turn.state.append(message.json())

    for n in range(105):
        agent.send(n, create=True)
    with serving(hawser, agent.name, step):
        until(lambda: is_idle(agent, list(range(105))))


def test_agents_whose_messages_do_not_fit_into_the_grant_are_claimed_once(
    hawser, agent, monkeypatch
):
    chats, grants, claim = [hawser.agent(f"{agent.name}/{n}") for n in range(12)], [], Claimer.claim
    monkeypatch.setattr(
        Claimer, "claim", lambda *args: grants.extend(found := claim(*args)) or found
    )
    monkeypatch.setattr(worker, "MAX_GRANTED", 256 << 10)
    for chat in chats:
        chat.save(["x" * 250_000], wake=(agent.name, HOUR))
        chat.send(1)
    with serving(hawser, agent.name, collect, concurrency=12):
        until(lambda: not any(chat._inbox(0, 0) for chat in chats))
    assert not all(grant.messages for grant in grants)
    assert len(grants) == len(chats)


def test_a_wake_time_survives_messages_and_causes_one_step(hawser, agent):
    later = time.time() + 3600

    def step(turn):
        turn.state.append("woke" if turn.woke else turn.receive().json())
        if turn.state[-1] == "later":
            turn.sleep_until(later)
        elif turn.state[-1] == "soon":
            turn.sleep_for(0.2)
        elif turn.state[-1] == "cancel":
            turn.sleep_until(None)

    def labels_after(message, *state):
        agent.send(message)
        until(lambda: is_idle(agent, ["woke", *state]))
        return agent.show().version.labels

    agent.save([], wake=(agent.name, datetime.timedelta()), labels={"hawser.limit": "k"})
    kept = {"hawser.queue": agent.name, "hawser.limit": "k"}
    with serving(hawser, agent.name, step):
        until(lambda: is_idle(agent, ["woke"]))
        labels = labels_after("later", "later")
        assert float(labels["hawser.wake"]) == pytest.approx(1000 * later, abs=2)
        assert labels_after("other", "later", "other") == labels
        assert labels_after("cancel", "later", "other", "cancel") == kept
        assert labels_after("soon", "later", "other", "cancel", "soon", "woke") == kept


def test_a_failing_step_is_retried_and_blocks_no_other_agent(hawser, agent, caplog):
    fixed = threading.Event()

    def step(turn):
        collect(turn)
        if not fixed.is_set():
            if turn.state == ["exit"]:
                sys.exit(1)
            if turn.state == ["nobody"]:
                turn.send(agent.name + "/missing", 1)

    agents = {kind: hawser.agent(f"{agent.name}/{kind}") for kind in ("exit", "nobody", "good")}
    for kind, each in agents.items():
        each.send(kind, create=True)
    with serving(hawser, agent.name, step, concurrency=1):
        until(lambda: is_idle(agents["good"], ["good"]))
        assert agents["exit"].load() == agents["nobody"].load() == b""
        assert "SystemExit" in caplog.text
        fixed.set()
        until(lambda: all(is_idle(each, [kind]) for kind, each in agents.items()))


def test_a_step_that_takes_no_message_is_postponed(hawser, agent):
    times = []
    agent.send(1, create=True)
    with serving(hawser, agent.name, lambda _: times.append(time.monotonic())):
        until(lambda: len(times) >= 3)
    assert times[1] - times[0] > 0.2
    assert times[2] - times[1] > 0.45


def test_a_step_that_fails_after_its_save_is_repeated(hawser, agent):
    def step(turn):
        assert not turn.woke
        if message := turn.receive():
            turn.state.append(message.json())
            turn.save()
            raise ValueError("after the save")
        turn.state.append("resumed")

    wake = agent.save([], wake=(agent.name, HOUR)).labels
    agent.send("first")
    with serving(hawser, agent.name, step):
        until(lambda: is_idle(agent, ["first", "resumed"]))
    assert agent.show().version.labels == wake


def test_a_hanging_step_loses_its_agent_and_its_slot(hawser, agent):
    calls, end = [], threading.Event()

    def step(turn):
        calls.append(None)
        if len(calls) <= 2:
            hold = turn.agent.hold
            turn.progress(0.1)
            until(lambda: hold.left <= 0)
            end_lease(hawser, hold.lease)
            end.wait(120)
            turn.state.append("late")
        collect(turn)

    agent.send("once", create=True)
    with serving(hawser, agent.name, step, concurrency=1):
        until(lambda: is_idle(agent, ["once"]))
        end.set()
    assert agent.load() == ["once"]


def test_a_step_creates_answers_and_finishes(hawser, agent):
    child = hawser.agent(agent.name + "/child")

    def step(turn):
        message = turn.receive()
        turn.state.append(message.json())
        turn.answer(message, "pong")
        if message.json() == "ping":
            turn.send(child.name, "born", create=True)
            raise Done

    agent.send("late", labels={ANSWERS: "nobody asks"}, create=True)
    with serving(hawser, agent.name, step):
        until(lambda: is_idle(agent, []))
        assert hawser.ask(agent.name, "ping", timeout=120).json() == "pong"
        until(lambda: is_idle(child, ["born"]))
    assert "hawser.finished" in agent.show().version.labels


def test_run_starts_a_created_agent_and_never_rolls_back_to_its_empty_version(hawser, agent):
    agent.send("hello", create=True)
    assert hawser.run(agent.name, lambda turn: collect(turn) or Done, start=["start"]) == [
        "start",
        "hello",
    ]
    with pytest.raises(hawserdb.Corrupt):
        hawser.run(agent.name, lambda _: Done, start=b"", check=lambda state: not state)


@pytest.mark.parametrize("grace", [120, 0])
def test_a_stop_waits_for_running_steps_up_to_the_grace(hawser, agent, grace):
    began, end = threading.Event(), threading.Event()

    def step(turn):
        began.set()
        end.wait(120)
        collect(turn)

    agent.send(1, create=True)
    agent.send(2)
    with serving(hawser, agent.name, step, grace=grace) as stop:
        assert began.wait(120)
        stop.set()
        if grace:
            threading.Timer(0.3, end.set).start()
    end.set()
    assert not agent.show().owner
    assert agent.load() in ([[1], [1, 2]] if grace else [b""])
    with serving(hawser, agent.name, collect):
        until(lambda: is_idle(agent, [1, 2]))


def test_async_steps_run_concurrently_and_a_hang_is_cancelled(hawser, agent):
    agents = [hawser.agent(f"{agent.name}/{n}") for n in range(12)]

    async def main():
        seen, cancelled, stop, all_running = set(), [], asyncio.Event(), asyncio.Event()

        async def step(turn):
            if turn.woke:
                assert await turn.receive() is None
                turn.state.append("woke")
                return
            seen.add(turn.agent.name)
            if len(seen) == len(agents):
                all_running.set()
            await all_running.wait()
            if turn.agent.name == agents[0].name and not cancelled:
                turn.progress(0.1)
                try:
                    await asyncio.Event().wait()
                finally:
                    cancelled.append(None)
            turn.state.append((await turn.receive()).json())
            turn.sleep_for(0)

        async with AsyncHawser(hawser.url) as client:
            for each in agents:
                await client.agent(each.name).send("hello", create=True)
            served = asyncio.create_task(client.serve(agent.name, step, start=[], stop=stop))
            await asyncio.to_thread(
                until, lambda: all(is_idle(each, ["hello", "woke"]) for each in agents)
            )
            stop.set()
            await served
        assert cancelled

    asyncio.run(main())


def test_cancelling_async_serve_releases_its_agents(hawser, agent):
    async def main():
        began = asyncio.Event()

        async def step(_):
            began.set()
            await asyncio.Event().wait()

        async with AsyncHawser(hawser.url) as client:
            served = asyncio.create_task(client.serve(agent.name, step, start=[], ttl=TTL))
            await began.wait()
            served.cancel()
            with pytest.raises(asyncio.CancelledError):
                await served

    agent.send(1, create=True)
    asyncio.run(main())
    assert not agent.show().owner


def test_bad_arguments_are_refused_at_once(hawser, agent):
    for options in (
        {"concurrency": 0},
        {"ttl": 0},
        {"step_limit": 0},
        {"grace": -1},
        {"start": object()},
    ):
        with pytest.raises(Invalid):
            hawser.serve("chat", collect, **{"start": [], **options})
    for option in ("step_limit", "grace"):
        with pytest.raises(Invalid, match="number of seconds"):
            hawser.serve("chat", collect, start=[], **{option: HOUR})
    for prefix in ("", "a//b"):
        with pytest.raises(Invalid):
            hawser.serve(prefix, collect, start=[])
    with pytest.raises(TypeError, match=r"AsyncHawser\.serve"):
        hawser.serve("chat", asyncio.sleep, start=[])
    for wake in (("tes", HOUR), ("test", 5), HOUR):
        with pytest.raises(Invalid, match="wake"):
            agent.save([], wake=wake)


WORKER = """
import signal, sys, time
signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job inherits SIG_IGN
from hawserdb import Hawser

def step(turn):
    number = turn.receive().json()
    turn.state.append(number)
    turn.send("log", [turn.agent.name, number], create=True)
    if number == int(sys.argv[1]):
        print("hanging", flush=True)
        time.sleep(600)

Hawser().serve("chat", step, start=[])
"""


def test_a_killed_worker_loses_and_repeats_no_message_on_a_folder(tmp_path):
    url = f"file:{tmp_path}/agents.hawser"
    env = {
        **os.environ,
        "HAWSER_URL": url,
        "PYTHONPATH": str(pathlib.Path(hawserdb.__file__).absolute().parents[1]),
    }
    with Hawser(url, timeout=120) as db, contextlib.ExitStack() as stack:

        def worker(hangs_at):
            process = subprocess.Popen(
                [sys.executable, "-c", WORKER, str(hangs_at)], env=env, stdout=subprocess.PIPE
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            return process

        chats = [db.agent(f"chat/{n}") for n in range(3)]
        for n in range(5):
            for chat in chats:
                chat.send(n, create=True)
        stack.callback(
            os.kill,
            json.loads((tmp_path / "agents.hawser/address").read_text())["pid"],
            signal.SIGKILL,
        )
        first = worker(2)
        assert first.stdout.readline().startswith(b"hanging")
        second = worker(-1)
        first.kill()
        until(lambda: all(is_idle(chat, list(range(5))) for chat in chats))
        logged = sorted(message.json() for message in db.agent("log")._inbox(0, 0))
        assert logged == [[chat.name, n] for chat in chats for n in range(5)]
        second.send_signal(signal.SIGINT)
        assert second.wait(120) == -signal.SIGINT
