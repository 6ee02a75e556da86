# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A replay takes the recorded path, or asks a person.

The tests cover asyncio's cancellations, and changed sleeps.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import random
import threading
from concurrent.futures import Future

import pytest
from runs import advance

from hawserdb import durable
from hawserdb.durable._driver import replay
from hawserdb.durable.run import Stopped

pytestmark = pytest.mark.usefixtures("each_format")

DAY = datetime.timedelta(1)


class Service:
    """Steps that end when the test allows it, and a log of what happened to them."""

    def __init__(self):
        self.log = []

    async def hang(self):
        self.log.append("began")
        try:
            await asyncio.Event().wait()
        finally:
            self.log.append("stopped")

    async def note(self, text):
        self.log.append(text)
        return text

    async def has_begun(self):
        while "began" not in self.log:
            await asyncio.sleep(0.01)


@pytest.fixture
def service():
    return Service()


def replayed(db, workflow):
    """Run a workflow until its question, answer it, and return the result of the replay."""
    assert [*advance(db, workflow, "a").questions] == ["Publish?"]
    durable.answer("a", "yes")
    return advance(db, workflow, "a")


@pytest.mark.parametrize("kind", ["coroutine", "thread", "once"])
def test_a_step_that_wait_for_cancelled_times_out_again(db, service, kind):
    fallback_began = threading.Event()

    async def slow_once():
        return await asyncio.to_thread(fallback_began.wait, 120)

    function = {
        "coroutine": service.hang,
        "thread": lambda: fallback_began.wait(120),
        "once": slow_once,
    }[kind]

    @durable.workflow
    async def translate(run):
        try:
            text = await asyncio.wait_for(run.step("large", function, once=kind == "once"), 0.5)
        except TimeoutError:
            text = await run.step("small", lambda: fallback_began.set() or "small")
        await run.ask("Publish?")
        return text

    assert replayed(db, translate) == "small"
    # On a busy machine the timeout precedes the call.
    assert service.log in ([], ["began", "stopped"])


def test_the_loser_of_a_race_is_stopped_and_loses_again(db, service):
    @durable.workflow
    async def offer(run):
        slow = asyncio.ensure_future(run.step("slow", service.hang))
        deadline = asyncio.ensure_future(run.sleep(DAY))
        fast = asyncio.ensure_future(run.step("fast", service.has_begun))
        done, pending = await asyncio.wait(
            [slow, deadline, fast], return_when=asyncio.FIRST_COMPLETED
        )
        for task in pending:
            task.cancel()
        await run.ask("Publish?")
        return done == {fast}

    assert replayed(db, offer) is True
    assert service.log == ["began", "stopped"]


def test_a_cancelled_sleep_does_not_put_the_run_to_sleep(db):
    @durable.workflow
    async def offer(run):
        deadline = asyncio.ensure_future(run.sleep(DAY))
        await run.step("quote", str)
        deadline.cancel()
        await asyncio.sleep(1)
        return await run.step("send", str, "sent")

    assert advance(db, offer, "a") == "sent"


def test_a_race_without_cancellation_has_the_same_winner_in_a_replay(db, service):
    winners = []

    @durable.workflow
    async def race(run):
        async def late():
            while not winners:
                await asyncio.sleep(0.01)

        tasks = {
            asyncio.ensure_future(run.step(key, call)): key
            for key, call in [("late", late), ("early", str)]
        }
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        winners.append([tasks[task] for task in done])
        await asyncio.gather(*tasks)
        await run.ask("Publish?")

    replayed(db, race)
    assert winners == [["early"], ["early"]]


def test_a_step_that_missed_a_timeout_without_cancellation_misses_it_again(db):
    paths = []

    @durable.workflow
    async def translate(run):
        async def slow():
            while not paths:
                await asyncio.sleep(0.01)

        done, _ = await asyncio.wait([asyncio.ensure_future(run.step("slow", slow))], timeout=0.5)
        paths.append(bool(done))
        await run.ask("Publish?")

    replayed(db, translate)
    assert paths == [False, False]


def test_a_timer_that_fires_early_in_a_replay_does_not_take_a_seen_outcome_away(db, service):
    timeout = [120]

    @durable.workflow
    async def both(run):
        cancelled = asyncio.Event()

        async def first():
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(run.step("first", service.hang), 0.5)
            cancelled.set()

        results = await asyncio.gather(
            first(), asyncio.wait_for(run.step("second", cancelled.wait), timeout[0])
        )
        timeout[0] = 0.01
        await run.ask("Publish?")
        return results

    assert replayed(db, both) == [None, True]


def test_a_program_that_no_longer_cancels_a_step_asks(db, service, monkeypatch):
    monkeypatch.setattr(replay, "GRACE", 0)
    plan = [service.hang, 0.1]

    @durable.workflow
    async def translate(run):
        text = "none"
        with contextlib.suppress(asyncio.TimeoutError):
            text = await asyncio.wait_for(run.step("large", plan[0]), plan[1])
        plan[:] = lambda: "large", None
        await run.ask("Publish?")
        return text

    assert [*replayed(db, translate).questions] == [
        "The program has changed: it no longer cancels step 'large'. Continue?"
    ]
    durable.answer("a", "continue")
    assert advance(db, translate, "a") == "large"


def test_a_retry_repeats_a_step_whose_timeout_failed_the_run(db, service):
    plan = [service.hang, 0.1]

    @durable.workflow
    async def translate(run):
        return await asyncio.wait_for(run.step("large", plan[0]), plan[1])

    with pytest.raises(asyncio.TimeoutError):
        advance(db, translate, "a")
    plan[:] = lambda: "large", 120
    durable.retry("a")
    assert advance(db, translate, "a") == "large"


def test_a_retry_repeats_the_steps_that_a_task_group_cancelled(db, service):
    async def fail():
        await service.has_begun()
        raise ValueError

    plan = [fail, service.hang]

    @durable.workflow
    async def both(run):
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(run.step(key, call)) for key, call in zip("ab", plan, strict=True)
            ]
        return [task.result() for task in tasks]

    with pytest.raises(Exception, match="TaskGroup"):
        advance(db, both, "a")
    plan[:] = int, str
    durable.retry("a")
    assert advance(db, both, "a") == [0, ""]


def test_a_loop_may_repeat_the_key_of_a_cancelled_step(db):
    never = threading.Event()

    @durable.workflow
    async def poll(run):
        for call, timeout in [
            (lambda: never.wait(120), 0.5),
            (lambda: never.set() or "second", 120),
        ]:
            with contextlib.suppress(asyncio.TimeoutError):
                result = await asyncio.wait_for(run.step("fetch", call), timeout)
        await run.ask("Publish?")
        return result

    assert replayed(db, poll) == "second"


@pytest.fixture
def impatient(monkeypatch):
    monkeypatch.setattr(replay, "GRACE", 0)
    monkeypatch.setattr(replay, "MAX_LEAD", 0)


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize("has_question", [True, False])
def test_a_removed_sleep_does_not_end_a_later_one(db, has_question):
    has_nap = [True]

    @durable.workflow
    def trial(run):
        if has_nap[0]:
            run.sleep(0.01)
        if has_question:
            run.ask("Begin?")
        run.sleep(14 * DAY)
        return run.step("charge", str, "charged")

    advance(db, trial, "a")
    has_nap[0] = False
    if has_question:
        durable.answer("a", "yes")
    assert [advance(db, trial, "a", days).state for days in (0, 13)] == ["sleeping"] * 2
    assert advance(db, trial, "a", 15) == "charged"


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize(("answer", "state"), [("keep", "done"), ("again", "sleeping")])
@pytest.mark.parametrize("each_format", [3], indirect=True)
def test_a_sleep_that_may_be_a_recorded_one_asks(db, answer, state):
    has_first = [True]

    @durable.workflow
    def trial(run):
        if has_first[0]:
            run.sleep(DAY)
        run.ask("Begin?")
        run.sleep(DAY)

    assert [advance(db, trial, "a", days).state for days in (0, 2)] == ["sleeping", "waiting"]
    has_first[0] = False
    durable.answer("a", "yes")
    [question] = advance(db, trial, "a", 2).questions
    assert question.startswith(
        "Sleep '(sleep 1)' was recorded with another duration or at another place"
    )
    durable.answer("a", answer)
    advance(db, trial, "a", 2)
    assert durable.status("a").state == state


def test_a_sleep_whose_duration_differs_in_each_replay_keeps_its_end(db):
    @durable.workflow
    def poll(run):
        for _ in range(2):
            run.sleep(DAY * random.uniform(1, 1.1))
            run.step("status", str)
        run.sleep(datetime.datetime.now() + 5 * DAY)
        return "ended"

    assert [[*advance(db, poll, "a", days).steps] for days in (0, 0, 2, 4, 4)] == [
        [f"(sleep {n})"] for n in (1, 1, 2, 3, 3)
    ]
    assert advance(db, poll, "a", 6) == "ended"


def test_sleeps_of_parallel_branches_need_no_keys(db, service):
    @durable.workflow
    async def both(run):
        async def branch(days):
            await run.step(f"before {days}", str)
            await run.sleep(days * DAY)
            await run.step(f"after {days}", service.note, days)

        await asyncio.gather(branch(4), branch(2))

    assert [(advance(db, both, "a", days).state, [*service.log]) for days in (0, 3)] == [
        ("sleeping", []),
        ("sleeping", [2]),
    ]
    assert (advance(db, both, "a", 5), service.log) == (None, [2, 4])


async def pending_until(event):
    while not event:
        await asyncio.sleep(0.01)


def test_a_timeout_that_cancels_no_step_expires_in_a_replay_too(db):
    timeouts = []

    @durable.workflow
    async def quote(run):
        task = asyncio.ensure_future(run.step("quote", lambda: pending_until(timeouts)))
        try:
            await asyncio.wait_for(asyncio.shield(task), 0.2)
        except TimeoutError:
            timeouts.append("late")
        await task
        await run.ask("Publish?")

    replayed(db, quote)
    assert timeouts == ["late", "late"]


def test_a_timeout_that_expired_between_steps_expires_at_the_same_place(db, service):
    @durable.workflow
    async def buy(run):
        async def attempt():
            await run.step("search", asyncio.sleep, 2)
            await asyncio.sleep(2)
            return await run.step("buy", service.note, "bought")

        try:
            return await asyncio.wait_for(attempt(), 3)
        except TimeoutError:
            return await run.ask("Publish?")

    assert (replayed(db, buy), service.log) == ("yes", [])


@pytest.mark.parametrize("skip_time", [False, True])
def test_a_timeout_around_long_sleeps_outlasts_the_process(db, service, skip_time):
    @durable.workflow
    async def wait(run):
        async def poll():
            while await run.step("poll", service.note, "polled"):
                await run.sleep(2 * DAY)

        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(poll(), 3 * DAY.total_seconds())
        return "timed out"

    if skip_time:
        assert wait.run("a", ttl=60, skip_time=True) == "timed out"
    else:
        first, second = (advance(db, wait, "a", days).wakes_at for days in (0, 2.001))
        assert (round((second - first) / DAY), advance(db, wait, "a", 3.01)) == (1, "timed out")
    assert service.log == ["polled"] * 2


def test_a_branch_that_polls_does_not_keep_a_run_awake(db):
    @durable.workflow
    async def nap(run):
        heartbeat = asyncio.ensure_future(pending_until([]))
        await run.sleep(DAY)
        heartbeat.cancel()

    status = advance(db, nap, "a")
    assert round((status.wakes_at - status.updated_at) / DAY) == 1


def test_the_wait_for_a_removed_sleep_does_not_count_against_a_timeout(db, monkeypatch):
    monkeypatch.setattr(replay, "MAX_LEAD", 4)
    has_nap = [True]

    @durable.workflow
    async def job(run):
        if has_nap[0]:
            await run.sleep(0.01)
        has_nap[0] = False
        await run.ask("Publish?")
        return await asyncio.wait_for(run.step("quick", str, "in time"), replay.GRACE)

    monkeypatch.setattr(
        "hawserdb.durable._driver.steps.Step._commit", lambda *_, **__: None
    )  # a slow save would use up the timeout
    assert replayed(db, job) == "in time"


def test_a_shutdown_does_not_make_a_step_time_out(db, service):
    draining, timeout = Future(), [0.01]

    async def slow():
        if not draining.done():
            draining.set_result(None)
        await asyncio.sleep(0.3)

    @durable.workflow
    async def both(run):
        async def other():
            await asyncio.to_thread(draining.result, 120)
            with contextlib.suppress(asyncio.TimeoutError):
                return await asyncio.wait_for(run.step("quick", str, "in time"), timeout[0])

        return await asyncio.gather(run.step("slow", slow), other())

    both.start("a")
    with pytest.raises(Stopped), db.agent("runs/a").claim(ttl=60) as own:
        both._continue(own, lambda execution: setattr(execution, "draining", draining))
    timeout[0] = 120
    assert advance(db, both, "a") == [None, "in time"]


def test_a_retry_keeps_a_timeout_that_the_workflow_has_handled(db, service):
    errors = [ValueError("no mail")]

    def notify():
        if errors:
            raise errors.pop()

    @durable.workflow
    async def trip(run):
        try:
            await asyncio.wait_for(run.step("book", service.hang if errors else str), 0.1)
        except TimeoutError:
            await run.step("notify", notify)
            return "refunded"
        return "booked"

    with pytest.raises(ValueError, match="no mail"):
        advance(db, trip, "a")
    durable.retry("a")
    assert advance(db, trip, "a") == "refunded"


def test_a_much_longer_sleep_from_the_same_line_does_not_end_with_a_removed_one(db):
    naps = [1, 14]

    @durable.workflow
    def trial(run):
        for days in naps:
            run.sleep(days * DAY)
        return "ended"

    advance(db, trial, "a")
    del naps[0]
    assert (advance(db, trial, "a", 13).state, advance(db, trial, "a", 15)) == ("sleeping", "ended")


def test_a_race_that_the_failure_of_another_branch_has_ended_is_run_again(db):
    is_broken, loser_cancelled = [True], threading.Event()

    async def check():
        if is_broken[0]:
            raise ValueError

    @durable.workflow
    async def both(run):
        async def race():
            step = asyncio.ensure_future(run.step("quote", loser_cancelled.wait, 120))
            deadline = asyncio.ensure_future(run.sleep(DAY))
            await asyncio.wait([step, deadline], return_when=asyncio.FIRST_COMPLETED)
            for task in (step, deadline):
                task.cancel()
            await asyncio.gather(step, deadline, return_exceptions=True)
            loser_cancelled.set()
            return step.result()

        return await asyncio.gather(race(), run.step("check", check))

    with pytest.raises(ValueError, match=r"^$"):
        advance(db, both, "a")
    is_broken[0] = False
    durable.retry("a")
    assert advance(db, both, "a") == [True, None]
