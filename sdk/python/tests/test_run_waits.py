# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The long waits of run: for an effect's resolution, and for a service that sends Retry-After."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from http_errors import http_error
from test_health import owner
from wait import until

from hawserdb import AsyncHawser, Done, EffectFailed, EffectUnknown, Hawser

WAITS = 'the resolution of effect "pay"'


def refuse():
    raise ConnectionResetError


def in_background(function, *args, **kwargs):
    """Return a list that gets the result or the error.

    The thread does not keep a failed test from ending.
    """
    outcome = []

    def run():
        try:
            outcome.append(function(*args, **kwargs))
        except Exception as error:
            outcome.append(error)

    threading.Thread(target=run, daemon=True).start()
    return outcome


def leave_open(agent):
    agent.save("")
    with pytest.raises(ConnectionResetError):
        agent.effect("pay", refuse)


def test_owner_and_standby_wait_for_the_resolution(hawser, agent):
    steps = []

    def step(turn):
        steps.append(None)
        try:
            turn.state = turn.effect("pay", pytest.fail)
        except EffectUnknown as error:
            raise RuntimeError("the tool failed") from error
        raise Done

    leave_open(agent)
    with pytest.raises(RuntimeError):
        hawser.run(agent.name, step, start="")
    runs = [
        in_background(
            hawser.run, agent.name, step, start="", once=True, ttl=10, wait_for_resolution=True
        )
        for _ in range(2)
    ]
    until(lambda: owner(agent).get("waits_for") == WAITS)
    agent.resolve_effect("pay", "done", result="receipt", reason="found at the bank")
    until(lambda: all(runs))
    assert runs == [["receipt"], ["receipt"]]
    assert len(steps) == 3  # the step is not repeated during the wait


def test_an_effect_of_the_same_claim_is_resolved_without_force(hawser, agent):
    release, calls = threading.Event(), []

    def ship():
        calls.append("ship")
        release.wait()
        return "shipped"

    def step(turn):
        if not calls:
            threads.submit(turn.effect, "ship", ship)
            until(lambda: calls)
        turn.state = [
            turn.effect("pay", lambda: "paid" if release.is_set() else refuse()),
            turn.effect("ship", ship),
        ]
        raise Done

    with ThreadPoolExecutor() as threads:
        try:
            run = in_background(
                hawser.run, agent.name, step, start=[], ttl=6, wait_for_resolution=True
            )
            until(lambda: owner(agent).get("waits_for") == WAITS)
            fence = lambda: [  # noqa: E731
                h["fence"] for h in hawser.call("GET", "claims/" + agent.name).json()["holders"]
            ]  # noqa: E731, RUF100
            first = fence()
        finally:
            release.set()
    until(lambda: fence() not in ([], first))
    agent.resolve_effect("pay", "retry", reason="the bank has no such payment")
    until(lambda: run)
    assert run == [["paid", "shipped"]]
    assert calls == ["ship"]


def test_an_async_step_waits_and_gets_a_failed_resolution(hawser, agent):
    class GroupError(Exception):
        exceptions = ()

    async def step(turn):
        [error] = await asyncio.gather(turn.effect("pay", pytest.fail), return_exceptions=True)
        group = GroupError()  # like that of a TaskGroup
        group.exceptions = (error,)
        raise group

    leave_open(agent)
    run = in_background(
        asyncio.run,
        AsyncHawser(hawser.url).run(agent.name, step, start="", wait_for_resolution=True),
    )
    until(lambda: owner(agent).get("waits_for") == WAITS)
    agent.resolve_effect("pay", "failed", reason="the card is blocked")
    until(lambda: run)
    assert isinstance(run[0].exceptions[0], EffectFailed)


def test_retry_after_is_honoured_and_outlasts_the_step_limit(hawser, agent):
    attempts = []

    def step(turn):
        attempts.append((time.monotonic(), turn.agent.hold.fence))
        if len(attempts) == 1:
            raise http_error(429, "4")
        raise Done

    hawser.run(agent.name, step, start="", step_limit=3, ttl=10)
    (first, fence), (second, same_fence) = attempts
    assert second - first >= 3.99
    assert fence == same_fence


def test_a_long_pause_is_reported_and_ends_with_a_stop(hawser, agent):
    attempts = []

    async def step(_):
        attempts.append(None)
        raise http_error(429, "3000")

    async def main():
        task = asyncio.create_task(AsyncHawser(hawser.url).run(agent.name, step, start=""))
        await asyncio.to_thread(until, lambda: "429" in owner(agent).get("waits_for", ""))
        await asyncio.to_thread(
            until, lambda: (report := owner(agent))["state"] == "healthy" and report["waiting"]
        )
        task.cancel()
        await asyncio.wait([task], timeout=60)
        assert task.cancelled()

    asyncio.run(main())
    assert len(attempts) == 1


def test_a_long_pause_ends_with_the_claim(hawser, agent):
    attempts = []

    def step(_):
        attempts.append(None)
        raise http_error(429, "3000") if len(attempts) == 1 else Done

    run = in_background(Hawser(hawser.url).run, agent.name, step, start="done")
    until(lambda: "429" in owner(agent).get("waits_for", ""))
    agent.unclaim("a test")
    until(lambda: run)
    assert run == ["done"]
