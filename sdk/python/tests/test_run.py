# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import dataclasses
import os
import pathlib
import random
import signal
import subprocess
import sys
import threading
import time
import urllib.error
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

import aged
import pytest
from http_errors import http_error
from leases import EXPIRING_TTL, end_lease, holders
from seed import chosen_seed
from wait import until

from hawserdb import (
    Agent,
    Done,
    EffectFailed,
    EffectSkipped,
    EffectUnknown,
    Fenced,
    Hawser,
    HawserError,
    Invalid,
    NotDone,
    OwnershipLost,
    Turn,
    dev,
    testing,
)
from hawserdb._agents.run import Runner, is_transient
from hawserdb._tasks.waits import block

pytestmark = pytest.mark.usefixtures("long_leases")

EXAMPLE = pathlib.Path(__file__).parents[1] / "examples/researcher.py"


def start(hawser: testing.Server, *command: object) -> subprocess.Popen[str]:
    """Start a Python program against the node."""
    environment = {**os.environ, "HAWSER_URL": hawser.url}
    return subprocess.Popen(
        [sys.executable, *map(str, command)], stdout=subprocess.PIPE, text=True, env=environment
    )


def test_the_example_survives_kill_9(hawser: testing.Server) -> None:
    with start(hawser, EXAMPLE, 0.5) as first:
        assert first.stdout is not None
        assert [first.stdout.readline() for _ in range(2)] == [
            "searching ropes\n",
            "searching knots\n",
        ]
        with start(hawser, EXAMPLE, 0) as second:
            first.kill()
            output, _ = second.communicate(timeout=60)
    lines = output.splitlines()
    assert lines[:3] == ["searching knots", "searching anchors", "notes: ropes, knots, anchors"]
    assert lines[-2:] == ["it began with {'ropes': 'facts about ropes'}", "the editor has 3 notes"]


CREW = """
import logging, os, sys, time
from hawserdb import Done, Hawser

logging.basicConfig(format="%(asctime)s %(process)d %(message)s")

def say(*words):  # one write: lines of two processes do not mix
    os.write(log, (" ".join(map(str, words)) + "\\n").encode())

def call(number):
    say("call", number, os.getpid())
    return number * number

def step(turn):
    if len(turn.state) == int(sys.argv[3]):
        raise Done
    number = len(turn.state)
    while number >= os.path.getsize(sys.argv[4]):
        time.sleep(0.01)
    result = turn.effect(f"call {number}", call, number, on_unknown="retry")
    say("result", number, os.getpid())
    turn.state.append(result)

log = os.open(sys.argv[2], os.O_WRONLY | os.O_APPEND)
print(Hawser().run(sys.argv[1], step, start=[], ttl=int(sys.argv[5]), once=True))
"""


def test_loses_and_repeats_nothing_while_processes_die(tmp_path: pathlib.Path) -> None:
    """Kill or freeze the active process, and kill the leader, at random moments.

    HAWSER_KILLS sets the number of kills.
    """
    rest = int(os.environ.get("HAWSER_KILLS", "6"))
    while rest > 0:
        with testing.server(nodes=3) as cluster:
            survive(cluster, min(rest, 20), tmp_path / f"log{rest}")
        rest -= 20


def survive(hawser: testing.Server, faults: int, log: pathlib.Path) -> None:
    batch = 15
    steps = 2 * batch * faults
    agent = hawser.agent("test/crew")
    log.touch()
    # The size of this file limits the steps, so that the agent cannot finish before the last fault.
    allowed = log.with_suffix(".allowed")
    allowed.touch()
    command = ("-c", CREW, agent.name, log, steps, allowed, EXPIRING_TTL)
    crew = [start(hawser, *command) for _ in range(2)]
    thawed: list[tuple[int, int]] = []  # each process, with the length of the log when it resumed

    def lines() -> list[str]:
        return log.read_text().splitlines()

    def advance() -> None:
        """Allow another batch of steps, and wait for its first call."""
        first = allowed.stat().st_size
        os.truncate(allowed, first + batch)
        until(lambda: f"call {first} " in log.read_text())

    try:
        rng = random.Random(chosen_seed())
        leader_dies = rng.randrange(faults)
        for fault in range(faults):
            if fault == leader_dies:
                hawser.kill_leader()
            advance()
            [owner] = holders(hawser, agent.name)
            [i] = [i for i, process in enumerate(crew) if f"-{process.pid}-" in owner["instance"]]
            time.sleep(rng.uniform(0, 0.05))  # picks a random point of a step; waits for nothing
            if fault % 2:
                crew[i].send_signal(signal.SIGSTOP)
                advance()  # waits for the expiry, which the frozen process must notice by itself
                thawed.append((crew[i].pid, len(lines())))
                crew[i].send_signal(signal.SIGCONT)
            else:
                crew[i].kill()
                crew[i].communicate()
                crew[i] = start(hawser, *command)
                end_lease(hawser, owner["lease"])
                advance()
        squares = [n * n for n in range(steps)]
        for process in crew:
            output, _ = process.communicate(timeout=120 + steps / 5)
            assert output == f"{squares}\n"
    finally:
        for process in crew:
            process.kill()
            process.communicate()
    known = set()
    calls = 0
    for place, line in enumerate(lines()):
        kind, number, pid = line.split()
        late = [t for t in thawed if t[0] == int(pid) and t[1] <= place]
        if kind == "result":
            known.add(number)
        elif number in known and late:
            # The process was frozen just before the call, so the late call is unavoidable.
            thawed.remove(late[0])
        else:
            assert number not in known, f"call {number} was made again after its result was known"
            calls += 1
    assert len(known) == steps
    assert calls <= steps + faults
    assert agent.load() == squares
    assert agent.show().head == aged.version(steps + 1)


def test_goes_on_while_the_leader_dies() -> None:
    calls: list[int] = []

    def call(number: int) -> int:
        calls.append(number)
        if number == 50:
            threading.Timer(0.01, cluster.kill_leader).start()
        return number

    def step(turn: Turn[list[int]]) -> None:
        if len(turn.state) == 150:
            raise Done
        turn.state.append(
            turn.effect(f"call {len(turn.state)}", call, len(turn.state), on_unknown="retry")
        )

    with testing.server(nodes=3) as cluster:
        assert cluster.run("x", step, start=[]) == list(range(150))
        assert cluster.agent("x").show().head == aged.version(151)
    assert len(calls) <= 151  # a call is repeated only if the claim was lost during it


def test_a_failed_step_never_was(hawser: testing.Server, agent: Agent) -> None:
    failures: list[Exception] = [
        ConnectionResetError(),
        urllib.error.URLError(ConnectionRefusedError()),
        http_error(503),
    ]

    def step(turn: Turn[dict[str, int]]) -> None:
        turn.state["steps"] += 1
        if turn.state["steps"] == 2 and failures:
            raise failures.pop()
        if turn.state["steps"] == 3:
            raise ValueError("a defect")

    with pytest.raises(ValueError, match="a defect"):
        hawser.run(agent.name, step, start={"steps": 0})
    assert not failures
    assert agent.load() == {"steps": 2}
    assert [v.number for v in agent.versions()] == [aged.version(2), aged.version(1)]


@dataclasses.dataclass
class Count:
    steps: int = 0


def test_who_waits_ends_with_the_agent(hawser: testing.Server, agent: Agent) -> None:
    ends = []
    working = threading.Event()

    def step(turn: Turn[Count]) -> None:
        working.set()
        until(lambda: hawser.call("GET", f"claims/{agent.name}").json()["waiting"] == 2)
        turn.state.steps += 1
        raise Done

    def run() -> None:
        ends.append(hawser.run(agent.name, step, start=Count()))

    threads = [threading.Thread(target=run) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert ends == [Count(1)] * 3

    def again(turn: Turn[Count]) -> None:
        turn.state.steps += 1
        raise Done

    assert hawser.run(agent.name, again, start=Count(), once=True) == Count(1)
    assert hawser.run(agent.name, again, start=Count()) == Count(2)


def test_goes_on_elsewhere_when_the_claim_is_lost(hawser: testing.Server, agent: Agent) -> None:
    owners: list[Agent] = []

    def step(turn: Turn[list[int]]) -> None:
        turn.state.append(len(owners))
        owners.append(turn.agent)
        if len(owners) == 1:
            turn.save()
            turn.state.append(100)
            turn.agent.hold.release()  # simulates the loss of the claim
            turn.check()
        raise Done

    assert hawser.run(agent.name, step, start=[]) == [0, 1]
    assert owners[0] is not owners[1]

    def other(turn: Turn[list[int]]) -> None:
        raise OwnershipLost("of something else")

    with pytest.raises(OwnershipLost, match="something else"):
        hawser.run(agent.name, other, start=[])


def test_a_hung_step_loses_the_agent(hawser: testing.Server, agent: Agent) -> None:
    successor = threading.Event()
    hung, states = [], []

    def hang(turn: Turn[list[str]]) -> None:
        if not successor.is_set():
            turn.progress()
            hung.append(turn.agent.hold)
            successor.wait(120)
            turn.state.append("late")
            turn.save()
        raise Done

    def work(turn: Turn[list[str]]) -> None:
        successor.set()
        turn.state.append("in time")
        raise Done

    def run(step: Callable[[Turn[list[str]]], None], limit: float | None) -> None:
        states.append(hawser.run(agent.name, step, start=[], step_limit=limit))

    threads = [threading.Thread(target=run, args=(hang, 0.2))]
    threads[0].start()
    until(lambda: hung and hung[0].left <= 0)
    end_lease(hawser, hung[0].lease)
    threads.append(threading.Thread(target=run, args=(work, None)))
    threads[1].start()
    for thread in threads:
        thread.join()
    assert states == [["in time"]] * 2


def test_saves_under_hawser_agent_run(hawser: testing.Server, agent: Agent) -> None:
    with agent.claim() as own:
        own.save(1)
    program = (
        "import sys; from hawserdb import Hawser; a = Hawser().agent(sys.argv[1]); "
        "a.save(a.load() + 1)"
    )
    port = urlsplit(hawser.url).port or 0
    options = ["--endpoints", f"127.0.0.1:{port - testing.PORTS}", agent.name]
    command = [
        dev.binary(),
        "agent",
        "run",
        *options,
        "--",
        sys.executable,
        "-c",
        program,
        agent.name,
    ]
    subprocess.run(command, check=True, env={**os.environ, "HAWSER_URL": hawser.url})
    assert agent.load() == 2


def test_refuses_a_state_that_it_cannot_save(hawser: testing.Server, agent: Agent) -> None:
    def step(turn: Turn[dict[str, Any]]) -> None:
        turn.state["x"] = {1}

    with pytest.raises(Invalid, match=r"state\['x'\]: set"):
        hawser.run(agent.name, step, start={})


def test_a_step_may_return_done(hawser: testing.Server, agent: Agent) -> None:
    def step(turn: Turn[dict[str, int]]) -> type[Done] | None:
        turn.state["n"] += 1
        return Done if turn.state["n"] == 2 else None

    assert hawser.run(agent.name, step, start={"n": 0}) == {"n": 2}


def test_refuses_coroutine_functions(hawser: testing.Server, agent: Agent) -> None:
    async def work(*_: object) -> None:
        raise AssertionError

    with pytest.raises(TypeError, match="AsyncHawser"):
        hawser.run(agent.name, work, start={})
    agent.save(0)
    with pytest.raises(TypeError, match="AsyncHawser"):
        agent.effect("pay", work)


def test_an_effect_without_a_function_never_begins(agent: Agent) -> None:
    agent.save(0)
    with pytest.raises(TypeError, match="requires a function"):
        agent.effect("pay", "a receipt")  # type: ignore[arg-type]
    assert agent.effect("pay", lambda: "paid") == "paid"


def test_effects_run_once(hawser: testing.Server, agent: Agent) -> None:
    agent.save(0)
    calls: list[str] = []

    def charge(amount: int, *, idempotency_key: str) -> dict[str, Any]:
        calls.append(idempotency_key)
        if len(calls) == 1:
            raise ConnectionError
        return {"paid": amount, "emoji": "🪢", "parts": (1, 2)}

    def pay(on: Agent) -> Any:
        return on.effect("pay", charge, 30, key_as="idempotency_key")

    with pytest.raises(ConnectionError):
        pay(agent)
    paid = {"paid": 30, "emoji": "🪢", "parts": [1, 2]}
    assert pay(agent) == pay(agent) == pay(hawser.agent(agent.name)) == paid
    assert len(calls) == 2
    assert calls[0] == calls[1]


def test_effects_of_which_nobody_knows(agent: Agent) -> None:
    def fail(error: Exception) -> Callable[[], None]:
        def call() -> None:
            raise error

        return call

    agent.save(0)
    with pytest.raises(ConnectionError):
        agent.effect("ask", fail(ConnectionError()), on_unknown="ask")
    with pytest.raises(EffectUnknown, match="hawser effect resolve"):
        agent.effect("ask", fail(AssertionError()), on_unknown="ask")
    with pytest.raises(EffectSkipped):
        agent.effect("ask", fail(AssertionError()), on_unknown="skip")
    with pytest.raises(NotDone):
        agent.effect("refused", fail(NotDone("no money")))
    with pytest.raises(EffectFailed, match="no money"):
        agent.effect("refused", fail(AssertionError()))


def test_finds_what_is_transient_below_the_errors_of_libraries(nobody: str) -> None:
    class APIError(Exception):
        status_code = 0

    wrapped = APIError("Connection error.")
    wrapped.__cause__ = ConnectionRefusedError()
    assert is_transient(wrapped)
    busy = APIError()
    busy.status_code = 429
    assert is_transient(busy)
    busy.status_code = 400
    assert not is_transient(busy)
    assert not is_transient(FileNotFoundError())
    with pytest.raises(Exception, match="no node answers; is the cluster running") as error:
        Hawser(nobody, timeout=0.1).run("x", lambda _: None, start=0)
    assert is_transient(error.value)


def test_states_of_older_programs_are_migrated(hawser: testing.Server, agent: Agent) -> None:
    def step(turn: Turn[Any]) -> None:
        turn.state["notes"].append("new")
        raise Done

    agent.save({"note": "old"}, schema="research/1")
    migrations = {"research/1": lambda state: {"notes": [state["note"]]}}
    found = hawser.run(
        agent.name, step, start={"notes": []}, schema="research/2", migrations=migrations
    )
    assert found == {"notes": ["old", "new"]}
    assert agent.show().version.schema == "research/2"  # type: ignore[union-attr]
    with pytest.raises(
        HawserError, match="'research/2', and there is no migration from it to 'research/1'"
    ):
        hawser.run(agent.name, step, start={}, schema="research/1")
    assert agent.show().head == aged.version(2)


def test_reports_how_it_does(hawser: testing.Server, agent: Agent) -> None:
    def health() -> Any:
        return hawser.call("GET", "health", query={"prefix": agent.name}).json()["instances"]

    def step(turn: Turn[Any]) -> None:
        turn.state += 1
        if turn.state == 3:
            turn.receive()
            raise Done

    thread = threading.Thread(target=hawser.run, args=(agent.name, step), kwargs={"start": 0})
    thread.start()
    until(
        lambda: (
            [(i["steps"], i["waits_for"]) for i in health() if i.get("waits_for")]
            == [(2, "a message")]
        )
    )
    agent.send("end")
    thread.join()


def test_a_long_error_fits_into_the_report_of_health(hawser: testing.Server, agent: Agent) -> None:
    runner = Runner(hawser, agent.name, lambda _: None, {}, 3, False, None, is_transient, "", {})
    block(runner._back_off(ConnectionError("\N{ROWBOAT}" * 100)))
    text = runner._report()["waits_for"]
    assert len(text.encode()) <= 256
    assert text.endswith("\N{ROWBOAT}…")


@pytest.mark.parametrize("is_lost_first", [False, True])
def test_ends_when_its_cluster_is_replaced(
    hawser: testing.Server, agent: Agent, is_lost_first: bool
) -> None:
    """The process notices the new cluster at a save, or at the claim after losing the agent."""
    time.sleep(1)  # a cluster's generation is its creation time in whole seconds
    with testing.server() as new, Hawser(hawser.url) as db:

        def step(turn: Turn[int]) -> None:
            assert db._transport._endpoints is not new._transport._endpoints, (
                "the agent runs in the new cluster"
            )
            turn.state += 1
            if turn.state == 2:
                db._transport._endpoints = new._transport._endpoints
                if is_lost_first:
                    until(lambda: turn.agent.hold.left <= 0)

        with pytest.raises(HawserError, match="the cluster was replaced"):
            db.run(agent.name, step, start=0)


def test_a_fenced_effect_waits_for_the_claim(hawser: testing.Server) -> None:
    leases = []

    def step(turn: Turn[int]) -> None:
        leases.append(turn.agent.hold.lease)
        if len(leases) == 1:
            end_lease(hawser, leases[0])
        turn.state = turn.effect("pay", lambda: len(leases))
        raise Done

    assert hawser.run("fenced-effect", step, start=0) == 2


def test_the_fence_of_another_agent_ends_the_run(hawser: testing.Server) -> None:
    def step(turn: Turn[int]) -> None:
        turn.effect("publish", hawser.agent("fenced-other").save, 1)

    with hawser.agent("fenced-other").claim(), pytest.raises(Fenced):
        hawser.run("fenced-by-other", step, start=0)
