# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks, hangs, probes and metrics."""

from __future__ import annotations

import asyncio
import ctypes
import functools
import math
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from leases import EXPIRING_TTL, end_lease, holders
from wait import until

from hawserdb import (
    Agent,
    AsyncHawser,
    AsyncTurn,
    Check,
    Done,
    Hawser,
    Invalid,
    Turn,
    probe,
    serve_probes,
    testing,
)
from hawserdb._tasks import hang as _hang
from hawserdb._tasks.hang import HangDetector
from hawserdb._workers import health

pytestmark = pytest.mark.usefixtures("long_leases")


@pytest.fixture(autouse=True)
def _alone(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the agents of other tests out of the probes."""
    monkeypatch.setattr(health, "_running", set())


def owner(agent: Agent) -> dict[str, Any]:
    """Return the leader's information about the agent's owner."""
    found = agent._db.call("GET", "health", query={"prefix": agent.name}).json()["instances"]
    return next((instance for instance in found if instance["role"] == "owner"), {})


def finish(turn: Turn[Any]) -> None:
    turn.state = "by the second"
    raise Done


def test_the_limit_follows_the_habit(monkeypatch: pytest.MonkeyPatch) -> None:
    clock, pulse = [0.0], HangDetector()
    monkeypatch.setattr(_hang, "now", lambda: clock[0])

    def limit() -> float | None:
        return pulse.silence[1] - pulse.silence[0] if pulse.silence else None

    def step(seconds: float, *, is_retry: bool = False) -> float | None:
        with pulse.stepping(is_retry=is_retry):
            clock[0] += seconds
            found = limit()
        pulse.saved()
        return found

    pulse.own(1, 0)
    assert [step(1), step(1), step(1, is_retry=True), step(30), step(1)] == [600, 20, 60, 20, 120]
    pulse.own(3, 1)  # the step may have been taken over from another process
    assert [step(1), step(1), step(1), step(1)] == [1200, 1200, 1200, 120]
    with pulse.stepping(is_retry=False):
        with pulse.waiting():
            assert limit() is None
            clock[0] += 1000
        pulse.progress(300)
        assert limit() == 300
    # A hang that ends after the takeover must not raise the threshold.
    pulse.is_owner = lambda: False
    assert [step(1000), step(1)] == [120, 120]
    for epoch in (5, 7, 9):  # a step that saves in its middle, and then loses the agent each time
        pulse.own(epoch, epoch - 1)
    assert step(1) == 2400


def test_a_long_effect_does_not_raise_the_limit_outside_of_effects(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    clock, pulse = [0.0], HangDetector()
    monkeypatch.setattr(_hang, "now", lambda: clock[0])
    pulse.saved()
    with pulse.stepping(is_retry=False):
        with pulse.in_effect():
            with pulse.in_effect():
                clock[0] += 300
            assert pulse.silence == (300, 1500)  # the other effect is still in flight
        assert pulse.silence == (300, 320)


@pytest.mark.parametrize(
    ("options", "want"), [({}, 600), ({"step_limit": 50}, 50), ({"failover": False}, None)]
)
def test_every_effect_gets_the_long_limit_unless_one_is_set(
    hawser: testing.Server, agent: Agent, options: Any, want: Any
) -> None:
    def step(turn: Turn[list[float | None]]) -> None:
        def limit(**_: str) -> float | None:
            silence = turn.agent.hold._hang_detector.silence
            return round(silence[1] - silence[0]) if silence else None

        if not turn.state:
            turn.state = [0]
            return
        turn.state = [
            turn.effect(policy, limit, on_unknown=policy) for policy in ("ask", "retry", "skip")
        ]
        turn.state += [turn.effect("key", limit, key_as="key"), other.effect("other handle", limit)]
        with ThreadPoolExecutor() as threads:
            turn.state.append(
                threads.submit(turn.effect, "thread", limit, on_unknown="retry").result()
            )
        turn.progress(900)
        turn.state += [turn.effect("announced", limit), limit()]
        raise Done

    other = hawser.agent(agent.name + "-other")
    other.save(0)
    *effects, announced, outside = hawser.run(
        agent.name, step, start=list[float | None](), **options
    )
    assert effects == [want] * 6
    assert announced == (want and 900)
    assert 20 <= outside < 600 if want == 600 else outside == want


def test_a_hang_fails_the_probes_and_moves_the_agent(
    hawser: testing.Server,
    agent: Agent,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    monkeypatch.setattr(_hang, "LONG_SILENCE", 0.2)
    monkeypatch.setattr(health, "STUCK", 0)
    woken = threading.Event()

    def status(path: str) -> int:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{server.server_port}{path}") as answer:
                return int(answer.status)
        except urllib.error.HTTPError as error:
            with error:
                return error.code

    with serve_probes("127.0.0.1:0") as server, ThreadPoolExecutor() as threads:
        try:
            assert [status("/health"), status("/other")] == [200, 404]
            first = threads.submit(
                hawser.run, agent.name, lambda _: woken.wait(), start="", once=True
            )
            until(lambda: owner(agent).get("state") == "unhealthy")
            assert [status("/health"), status("/ready")] == [503, 503]
            [hung] = holders(hawser, agent.name)
            second = threads.submit(hawser.run, agent.name, finish, start="")
            until(lambda: "this process lost ownership" in caplog.text)
            end_lease(hawser, hung["lease"])
            assert second.result() == "by the second"
            until(lambda: owner(agent).get("problem", "").endswith("after the claim was lost"))
            # While the step still hangs.
            for start in ("this process lost ownership", "this process is taking over"):
                assert any(
                    line.startswith(start) and "no progress" in line for line in caplog.messages
                ), caplog.messages
        finally:
            woken.set()
            server.shutdown()
        assert first.result() == "by the second"


@pytest.mark.parametrize("has_standby", [True, False])
def test_both_processes_log_the_end_of_a_step_limit(hawser, agent, caplog, has_standby):
    woken = threading.Event()

    def hang(turn):
        while has_standby and not standby_reports():
            turn.progress(60)
            time.sleep(0.05)
        turn.progress()
        woken.wait()

    def standby_reports():
        found = hawser.call("GET", "health", query={"prefix": agent.name}).json()["instances"]
        return [instance["state"] for instance in found] == ["healthy"] * 2

    with ThreadPoolExecutor() as threads:
        try:
            first = threads.submit(
                hawser.run, agent.name, hang, start="", once=True, step_limit=2, ttl=EXPIRING_TTL
            )
            until(lambda: owner(agent))
            until(lambda: has_standby or not holders(hawser, agent.name))
            hawser.run(agent.name, lambda _: Done, start="")
        finally:
            woken.set()
        first.result()
    for start in ("this process lost ownership", "this process is taking over"):
        assert any(line.startswith(start) and "no progress" in line for line in caplog.messages), (
            caplog.messages
        )


@pytest.mark.skipif(sys.platform != "linux", reason="the renewer is tested on Linux")
def test_the_renewer_reports_the_end_of_a_step_limit(hawser, agent):
    code = (
        "import ctypes, sys, hawserdb\n"
        "def step(turn): ctypes.PyDLL(None).read(0, ctypes.create_string_buffer(1), 1)\n"
        "hawserdb.Hawser(sys.argv[1]).run(sys.argv[2], step, start='', step_limit=5, ttl=12)"
    )
    with subprocess.Popen(
        [sys.executable, "-c", code, hawser.url, agent.name], stdin=subprocess.PIPE
    ) as program:
        try:
            history = functools.partial(
                hawser.call, "GET", "cluster/history", query={"agent": agent.name}
            )
            until(
                lambda: any(
                    "no progress" in moment["text"] for moment in history().json()["moments"]
                )
            )
        finally:
            program.kill()


def test_reports_and_logs_hide_the_secrets_in_errors(hawser, agent, caplog):
    fixed = threading.Event()

    def fail():
        raise ConnectionError("no answer from https://me:hunter22@db/x?key=hunter22")

    def step(_):
        return Done if fixed.is_set() else fail()

    with ThreadPoolExecutor() as threads:
        running = threads.submit(hawser.run, agent.name, step, start="", checks={"db": fail})
        try:
            until(lambda: {"problem", "waits_for"} <= owner(agent).keys())
            report = owner(agent)
        finally:
            fixed.set()
        running.result()
    for text in (report["problem"], report["waits_for"], caplog.text):
        assert "[hidden]@db/x?key=[hidden]" in text  # the node hides the user name too
        assert "hunter22" not in text


def block() -> None:
    """Run an agent whose step holds the interpreter lock until the input ends."""
    _hang.LONG_SILENCE = 2
    Hawser(sys.argv[1]).run(
        sys.argv[2],
        lambda _: ctypes.PyDLL(None).read(0, ctypes.create_string_buffer(1), 1),
        start="",
        ttl=12,
    )


@pytest.mark.skipif(sys.platform != "linux", reason="the renewer is tested on Linux")
def test_the_renewer_reports_the_hang_of_a_blocked_interpreter(
    hawser: testing.Server, agent: Agent
) -> None:
    with subprocess.Popen(
        [sys.executable, __file__, hawser.url, agent.name], stdin=subprocess.PIPE
    ) as program:
        try:
            # Supervisors match this text.
            until(lambda: owner(agent).get("problem", "").endswith("s and seems to hang"))
        finally:
            program.kill()


def test_checks_measure_and_one_that_fails_moves_the_agent(
    hawser: testing.Server, agent: Agent
) -> None:
    ill = threading.Event()

    async def disk() -> dict[str, float]:
        if ill.is_set():
            raise OSError("\ud800" + "é" * 300)
        return {"free": 7, "Free": 8, "odd": math.nan}

    async def step(_: AsyncTurn[str]) -> None:
        await asyncio.sleep(0.02)

    checks = {
        "disk": Check(disk, interval=0.02, timeout=60),
        "model": Check(lambda: False, ready_only=True),
    }
    first = AsyncHawser(hawser.url).run(agent.name, step, start="", checks=checks, once=True)
    results: list[str] = []
    threading.Thread(target=lambda: results.append(asyncio.run(first)), daemon=True).start()
    until(lambda: owner(agent).get("metrics") == {"disk free": 7, "disk Free": 8})
    assert [probe("/health")[0], probe("/ready")[0]] == [200, 503]
    ill.set()
    until(lambda: owner(agent).get("problem", "").startswith("disk: ?é"))
    assert probe("/health")[0] == 503
    hawser.run(agent.name, finish, start="")
    until(lambda: results == ["by the second"])


def test_a_check_that_hangs_fails(hawser: testing.Server, agent: Agent) -> None:
    def step(_: Turn[str]) -> None:
        until(lambda: probe("/health")[0] == 503)
        raise Done

    hawser.run(
        agent.name, step, start="", checks={"slow": Check(lambda: time.sleep(600), timeout=0.01)}
    )


def test_observe_refuses_what_is_no_number_and_outlives_an_outage(
    agent: Agent, nobody: str
) -> None:
    bad: list[dict[str, Any]] = [{"latency": math.inf}, {"latency": "4"}, {}, {"x" * 65: 1}]
    for metrics in bad:
        with pytest.raises(Invalid):
            agent.observe(**metrics)
    assert Hawser(nobody, timeout=0.05).agent("a").observe(latency=1) == ""
    assert asyncio.run(AsyncHawser(nobody, timeout=0.05).agent("a").observe(latency=1)) == ""


if __name__ == "__main__":
    block()
