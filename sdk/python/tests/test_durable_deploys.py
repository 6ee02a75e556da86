# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Old and new code take turns with one run, as in a rolling deploy."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools

import pytest

from hawserdb import durable
from hawserdb._codec.values import Values
from hawserdb.durable._driver import replay
from hawserdb.durable._driver.clock import Clock
from hawserdb.durable.stopped import Stopped

pytestmark = pytest.mark.usefixtures("each_format")

DAY = 86_400
OLD = dataclasses.make_dataclass("Order", ["item"])
NEW = dataclasses.make_dataclass(
    "Order",
    ["item", ("currency", str, "EUR"), ("tags", list, dataclasses.field(default_factory=list))],
)


@pytest.fixture
def execute(db, monkeypatch):
    """Return a function that executes a run with the given code until the run stops.

    The function returns the run's status.
    """
    monkeypatch.setattr(replay, "GRACE", 0.1)

    def execute(function, *, skip_time=False):
        workflow = durable.workflow(function, name="order")
        workflow.start("r")
        with db.agent("runs/r").claim(ttl=60) as own, contextlib.suppress(Stopped):
            workflow._continue(
                own,
                lambda execution: setattr(execution, "clock", Clock(db._clock, skips=skip_time)),
            )
        return durable.status("r")

    return execute


def paying(order, receipts):
    def workflow(run):
        receipt = run.step("pay", lambda _: next(receipts), order)
        run.ask("Ship?")
        return receipt

    return workflow


def test_old_code_continues_a_step_that_new_code_recorded(execute):
    receipts = itertools.count()
    execute(paying(NEW("rope"), receipts))
    durable.answer("r", "yes")
    assert execute(paying(OLD("rope"), receipts)).state == "done"
    assert durable.result("r") == 0


@pytest.mark.parametrize("order", [NEW("rope", "USD"), NEW("rope", tags=["gift"]), NEW("chain")])
def test_old_code_asks_if_more_than_default_values_differ(execute, order):
    execute(paying(order, itertools.count()))
    durable.answer("r", "yes")
    assert "other arguments" in str(execute(paying(OLD("rope"), itertools.count())))


def test_a_fingerprint_calls_no_default_factory():
    numbers = itertools.count()
    ticket = dataclasses.make_dataclass(
        "Ticket", [("number", int, dataclasses.field(default_factory=numbers.__next__))]
    )
    Values(keep_subclasses=True).fingerprint([ticket()])
    assert next(numbers) == 1


@pytest.mark.parametrize("versions", [(OLD, NEW, OLD, NEW), (NEW, OLD, NEW, OLD)])
def test_identical_calls_keep_their_order_when_both_versions_recorded_some(execute, versions):
    receipts = itertools.count()
    pay = durable.step(name="pay")(lambda _: next(receipts))
    for version, question in zip(versions, ["More?", "More? #2", "More? #3", ""], strict=True):

        def workflow(run, version=version):
            return [(pay(version("rope")), run.ask("More?"))[0] for _ in range(3)]

        assert execute(workflow).state == ("waiting" if question else "done")
        if question:
            durable.answer("r", "yes", question=question)
    assert durable.result("r") == [0, 1, 2]


def trial(short, long):
    def workflow(run):
        if short:
            run.sleep(short)
        run.sleep(long)
        run.step("charge", int)
        run.ask("Renew?")

    return workflow


def test_a_short_sleep_is_removed_before_the_run_has_reached_the_long_one(execute):
    def interrupted(run):
        run.sleep(0.01)
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        execute(interrupted)
    assert execute(trial(0, DAY)).state == "sleeping"


def test_a_short_sleep_is_added_before_a_sleep_in_progress(execute):
    before = execute(trial(0, DAY))
    after = execute(trial(0.01, DAY))
    assert (after.state, after.wakes_at) == ("sleeping", before.wakes_at)


def test_a_short_sleep_is_added_before_a_sleep_that_has_ended(execute):
    execute(trial(0, DAY), skip_time=True)
    durable.answer("r", "yes")
    assert execute(trial(30, DAY)).state == "done"


@pytest.mark.parametrize("each_format", [3], indirect=True)
def test_a_long_sleep_that_has_become_short_needs_a_person(execute, tmp_path):
    def load(name, seconds):
        (file := tmp_path / name).write_text(f"def workflow(run):\n    run.sleep({seconds})\n")
        exec(compile(file.read_text(), str(file), "exec"), names := {"__name__": name})
        return names["workflow"]

    execute(load("old", DAY))
    assert "another duration" in str(execute(load("new", 1)))


def test_a_long_sleep_does_not_take_the_record_of_a_removed_sleep_from_the_same_line(execute):
    def sleeping(*durations):
        def workflow(run):
            for seconds in durations:
                run.sleep(seconds)
            raise KeyboardInterrupt

        return workflow

    with pytest.raises(KeyboardInterrupt):
        execute(sleeping(0.01))
    with contextlib.suppress(KeyboardInterrupt):
        execute(sleeping(DAY))
    assert durable.status("r").state == "sleeping"
