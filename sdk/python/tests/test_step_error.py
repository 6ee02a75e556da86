# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import threading
from typing import Any

import pytest
from wait import until

from hawserdb import Done, Hawser
from hawserdb._tasks.calls import in_thread
from hawserdb._workers import step_error

pytestmark = pytest.mark.usefixtures("long_leases")

TTL = 120  # long enough that no claim expires on a busy machine
FROZEN = "the account is frozen\n\udc80 password=hunter22"
SHOWN = "the account is frozen ? password=[hidden]"


def last_error(hawser: Hawser, name: str) -> str:
    return hawser.call("GET", f"agents/{name}").json().get("last_error", {}).get("text", "")


def test_the_error_that_ends_run_stays_until_a_step_succeeds(hawser, agent) -> None:
    def fail(_: Any) -> None:
        raise ValueError(FROZEN)

    agent.save(0)
    with pytest.raises(ValueError, match="frozen"):
        hawser.run(agent.name, fail, start=0, ttl=TTL)
    assert last_error(hawser, agent.name) == f"ValueError: {SHOWN}"
    (item,) = hawser.call("GET", "waiting", query={"prefix": agent.name}).json()["waiting"]
    assert item["text"].endswith(SHOWN)
    hawser.run(agent.name, lambda _: Done, start=0, ttl=TTL)
    assert last_error(hawser, agent.name) == ""


def test_run_reports_an_error_before_its_retry(hawser, agent) -> None:
    seen = []

    def step(_: Any) -> None:
        seen.append(last_error(hawser, agent.name))
        raise ConnectionError("the bank is down") if len(seen) == 1 else Done

    agent.save(0)
    hawser.run(agent.name, step, start=0, ttl=TTL)
    assert seen == ["", "ConnectionError: the bank is down"]


def test_a_client_skips_retried_errors_while_its_reports_are_slow(
    hawser, agent, monkeypatch
) -> None:
    reported, answered = [], threading.Event()

    def report_slowly(own: Any, _: BaseException) -> None:
        reported.append(own.name.removeprefix(f"{agent.name}/"))
        answered.wait(120)

    def fail_once(name: str, error: Exception) -> None:
        outcomes = [Done, error]

        def step(_: Any) -> None:
            raise outcomes.pop()

        hawser.agent(f"{agent.name}/{name}").save(0)
        hawser.run(f"{agent.name}/{name}", step, start=0, ttl=TTL)

    monkeypatch.setattr(step_error, "report_step_error", report_slowly)
    slow = [in_thread(lambda name=name: fail_once(name, ConnectionError())) for name in "abcd"]
    try:
        until(lambda: len(reported) == len(slow))
        fail_once("skipped", ConnectionError())
        with pytest.raises(ValueError, match="frozen"):
            fail_once("final", ValueError(FROZEN))
    finally:
        answered.set()
        for run in slow:
            run.result(120)
    fail_once("later", ConnectionError())
    assert sorted(reported) == [*"abcd", "later"]
    assert last_error(hawser, f"{agent.name}/final") == f"ValueError: {SHOWN}"


def test_serve_reports_an_error_until_a_step_succeeds(hawser, agent) -> None:
    name, thawed, stop = f"{agent.name}/1", threading.Event(), threading.Event()

    def step(turn: Any) -> None:
        turn.receive()
        if not thawed.is_set():
            raise ExceptionGroup("tasks", [ValueError(FROZEN)])

    hawser.agent(name).send("pay", create=True)
    served = in_thread(lambda: hawser.serve(agent.name, step, start=0, ttl=TTL, stop=stop))
    try:
        until(lambda: last_error(hawser, name) == f"ValueError: {SHOWN}")
        thawed.set()
        until(lambda: not last_error(hawser, name))
    finally:
        stop.set()
        served.result(120)
