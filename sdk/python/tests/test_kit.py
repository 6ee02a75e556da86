# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The pytest fixture for users' workflows."""

import asyncio
import itertools
import os
import socket
import subprocess
import sys
import zoneinfo
from datetime import UTC, datetime, timedelta

import pytest
from pages import blocks

from hawserdb import Invalid, durable
from hawserdb.durable._driver.policy import Policy
from hawserdb.testing import plugin

hawser = plugin.hawser
DAY, HOUR = timedelta(days=1), timedelta(hours=1)


@pytest.mark.parametrize("replay_always", [False, True])
def test_children_limits_and_a_sleep_of_14_days(hawser, replay_always):
    began, hours = hawser.now(), []

    @durable.workflow(limit=durable.Limit(concurrency=1, rate=1, per=HOUR))
    def mail(run, number):
        run.step("send", lambda: hours.append((hawser.now() - began) // HOUR))
        return number

    @durable.workflow
    async def trial(run):
        await run.sleep(14 * DAY)
        return await asyncio.gather(*(run.call(mail, number) for number in range(3)))

    hawser.worker(trial, mail, replay_always=replay_always)
    assert hawser.result(trial.start("t")) == [0, 1, 2]
    assert hours == [336, 337, 338]


def test_an_advance_passes_each_timer_and_a_message_precedes_it(hawser):
    seen = []

    @durable.workflow
    def remind(run):
        for _ in range(4):
            run.step(
                f"note {_}",
                lambda text: seen.append(text),
                run.receive(timeout=DAY, default="late"),
            )
        return run.ask("Close?")

    hawser.worker(remind)
    hawser.worker(remind)
    run = remind.start("r")
    hawser.advance(2 * DAY)
    assert seen == ["late", "late"]
    run.send("paid")
    with pytest.raises(AssertionError, match=r"Close\?"):
        hawser.result(run)
    run.answer("yes")
    assert (hawser.result(run), seen[2:]) == ("yes", ["paid", "late"])


def test_retries_sleeps_in_steps_and_timeouts_are_skipped(hawser):
    @durable.workflow
    async def slow(run):
        await run.step("outer", run.sleep, DAY)
        try:
            await asyncio.wait_for(run.sleep(9 * DAY), DAY.total_seconds())
        except TimeoutError:
            await run.step("divide", lambda: 1 / 0, retries=9)

    began = hawser.now()
    hawser.worker(slow)
    with pytest.raises(durable.RunFailed, match="ZeroDivisionError"):
        hawser.result(slow.start("r"))
    assert (hawser.now() - began).days == 2


@pytest.mark.parametrize(("error", "executions"), [(ConnectionError, 6), (TimeoutError, 1)])
def test_the_pauses_before_the_retries_of_a_workflow_are_skipped(
    hawser, monkeypatch, error, executions
):
    monkeypatch.setattr("hawserdb.durable._runner.resume.BODY", Policy(pause=HOUR.total_seconds()))
    began = []

    @durable.workflow
    def heartbeat(run):
        began.append(hawser.now())
        raise error("no heartbeat")

    hawser.worker(heartbeat)
    with pytest.raises(durable.RunFailed, match="no heartbeat"):
        hawser.result(heartbeat.start("r"))
    assert len(began) == executions
    assert all(later - earlier > HOUR / 2 for earlier, later in itertools.pairwise(began))


def test_a_timeout_in_a_library_is_retried_outside_of_steps(hawser):
    executions = []

    @durable.workflow
    def poll(run):
        executions.append(None)
        if len(executions) == 1:
            with socket.create_server(("127.0.0.1", 0)) as server:
                server.settimeout(0.001)
                server.accept()
        return "reached"

    hawser.worker(poll)
    assert (hawser.result(poll.start("r")), len(executions)) == ("reached", 2)


def test_receives_and_children_inside_a_step_are_skipped(hawser):
    child = durable.workflow(lambda run: run.sleep(14 * DAY) or "slept", name="child")

    @durable.workflow
    def agent(run):
        return run.step(
            "tool",
            lambda: [run.receive(timeout=DAY, default="late"), run.call(child), run.receive()],
        )

    began = hawser.now()
    hawser.worker(agent, child)
    run = agent.start("r")
    with pytest.raises(AssertionError, match="cannot end without"):
        hawser.result(run)
    run.send("paid")
    assert hawser.result(run) == ["late", "slept", "paid"]
    assert (hawser.now() - began).days == 15


def test_a_short_timeout_of_a_step_ends_a_receive_inside_it(hawser):
    agent = durable.workflow(
        lambda run: run.step("tool", lambda: run.receive(timeout=DAY), timeout=1, retries=0)
    )
    hawser.worker(agent)
    with pytest.raises(durable.RunFailed, match="timed out"):
        hawser.result(agent.start("r"))


@durable.workflow
def daily(run, period):
    pass


daily.every("daily", DAY, since=datetime.now(UTC))


@pytest.mark.parametrize("repetition", [1, 2])
def test_a_series_of_a_module_keeps_nothing_from_an_earlier_test(hawser, repetition):
    hawser.worker(daily)
    hawser.advance(3 * DAY)
    assert len(list(durable.list("daily", ended=True))) == 3


def test_a_cron_series_runs_through_both_changes_of_summer_time(hawser):
    periods, since = (
        [],
        datetime(hawser.now().year + 1, 1, 1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin")),
    )
    report = durable.workflow(
        lambda run, period: run.step("report", lambda: periods.append(f"{period:%m %H:%M%z}"))
    )
    report.every("last-sunday", "30 2 * 3,10,11 0L", since=since)
    hawser.worker(report)
    hawser.advance(since + 365 * DAY - hawser.now())
    assert periods == ["03 03:00+0200", "10 02:30+0200", "11 02:30+0100"]


@pytest.mark.parametrize(
    ("body", "difference"),
    [
        (lambda run, number: run.step("pay", int, number), "passes other arguments to 'pay'"),
        (
            lambda run, number: run.step("b", str) if number else run.step("a", int),
            "reaches 'b' instead of 'a'",
        ),
        (
            lambda run, number: number or run.step("a", int),
            "not come to 'a', and has reached the end",
        ),
        (
            lambda run, number: run.step("turn", lambda: run.step(f"s{number}", int)),
            "reaches 's1' instead of 's0'",
        ),
    ],
)
def test_forced_replays_reveal_code_that_is_not_deterministic(hawser, body, difference):
    numbers = itertools.count()
    order = durable.workflow(lambda run: body(run, next(numbers)))
    hawser.worker(order, replay_always=True)
    with pytest.raises(AssertionError, match=difference):
        hawser.result(order.start("r"))


@pytest.mark.filterwarnings("ignore::hawserdb.testing.ReplayWarning")  # it uses asyncio.wait
def test_forced_replays_repeat_no_call_and_keep_races_and_errors(hawser):
    calls, executions = [], []

    @durable.workflow
    async def order(run):
        executions.append(None)
        await asyncio.gather(
            *(run.step(key, lambda key: calls.append(key), key, once=True) for key in "ab")
        )
        racers = [
            asyncio.ensure_future(one)
            for one in (run.step("never", asyncio.sleep, 3600), run.step("fast", int))
        ]
        await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
        racers[0].cancel()
        await asyncio.wait(racers)
        try:
            await run.step("divide", lambda: calls.append("c") or 1 / 0)
        except ZeroDivisionError:
            return await run.step("handle", str, "handled")

    hawser.worker(order, replay_always=True)
    assert (hawser.result(order.start("r")), sorted(calls)) == ("handled", ["a", "b", "c"])
    assert len(executions) >= 3


@pytest.mark.parametrize(("once", "expected"), [(False, "turn a turn b turn"), (True, "turn a b")])
def test_forced_replays_repeat_an_outer_step_unless_it_runs_once(hawser, once, expected):
    calls = []

    @durable.workflow
    def chat(run):
        def turn():
            calls.append("turn")
            return [run.step(key, lambda key: calls.append(key) or key, key) for key in "ab"]

        return run.step("turn", turn, once=once, retries=0)

    hawser.worker(chat, replay_always=True)
    chat.start("r")
    assert (hawser.result("r"), " ".join(calls)) == (["a", "b"], expected)


def test_mistakes_are_named(hawser):
    with pytest.raises(Invalid, match="imported module"):
        hawser.worker("shop")
    with pytest.raises(Invalid, match="negative"):
        hawser.advance(-DAY)
    with pytest.raises(Invalid, match="timedelta"):
        hawser.advance("1d")
    with pytest.raises(AssertionError, match="no worker is executing it"):
        hawser.result(durable.workflow(lambda run: None).start("r"))


def test_the_guide_passes_in_a_project_of_its_own(tmp_path, nobody):
    [sample] = blocks("test-clock.md", "python")
    (tmp_path / "test_trial.py").write_text(sample)
    env = {
        **os.environ,
        "HAWSER_URL": nobody,
        "PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path)),
    }
    subprocess.run(
        [sys.executable, "-m", "pytest", "-W", "error"],
        cwd=tmp_path,
        env=env,
        check=True,
        timeout=180,
    )
