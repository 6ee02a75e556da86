# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs that 0.1.0 started can continue."""

from __future__ import annotations

import datetime
import json
from collections.abc import Iterator
from typing import Any

import aged
import old_shop
import pytest
from outside import working
from wait import until

from hawserdb import Hawser, durable, testing
from hawserdb.durable._driver import replay
from hawserdb.durable._worker import worker

DAY = "2026-01-02"
SHIP = ("Ship it?", "yes")
# run: the questions that need an answer, the calls that are made, the result
CASES: dict[str, tuple[list[tuple[str, Any]], list[str], Any]] = {
    "new": ([SHIP], ["pack", "pack", "pay", "ship"], [DAY, "receipt", 2, 3]),
    "asks": ([SHIP], ["ship"], [DAY, "receipt", 2, 3]),
    "in-doubt": ([("Step 'pay' began", "found"), SHIP], ["ship"], [DAY, "found", 2, 3]),
    "failed": (
        [("The run has failed", "again"), SHIP],
        ["pack", "pack", "pay", "ship"],
        [DAY, "receipt", 2, 3],
    ),
    "died": ([], ["ship"], [DAY, "receipt", 2, 3]),
    "done": ([], [], [DAY, "receipt", 2, 3]),
    "decimal": ([("The run has failed", "again")], ["price"], "9.90"),
    "loop": ([], ["status"], "done"),
    "comment": ([], ["ropes"], ["ropes", "knots"]),
    # The step's error was not recorded, so charging the old card again needs a person's answer.
    "caught": ([SHIP, ("The program has changed", "continue")], ["old card"], ["old", "yes"]),
}
RUNS = json.loads(old_shop.RUNS.read_text())


@pytest.fixture
def old(
    hawser: testing.Server, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Any]:
    monkeypatch.setattr(worker, "YIELD", 0)
    monkeypatch.setattr(replay, "GRACE", 0.2 if "caught" in request.node.name else 60)
    old_shop.calls.clear()
    with Hawser(hawser.url, namespace=aged.namespace()) as client:
        yield client


def restore(hawser: Hawser, run: str) -> None:
    found = RUNS[f"runs/{run}"]
    hawser.agent(f"runs/{run}")._save_encoded(
        found["state"].encode(), "application/json", labels=found["labels"]
    )


@pytest.mark.parametrize("run", CASES)
def test_an_old_run_goes_on(old: Any, run: str) -> None:
    answers, calls, result = CASES[run]
    restore(old, run)
    agent = old.agent(f"runs/{run}")
    with working(
        old, old_shop.order, old_shop.price, old_shop.poll, old_shop.report, old_shop.cards
    ):
        for question, answer in answers:
            until(
                lambda q=question: any(
                    text.startswith(q) and "answer" not in a
                    for text, a in agent.load()["questions"].items()
                )
            )
            durable.answer(run, answer, question=question, hawser=old)
        until(lambda: "result" in agent.load())
    assert (agent.load()["result"], old_shop.calls) == (result, calls)
    # The run stays in the queue of its format.
    assert agent.show().version.labels["workflow"] == RUNS[f"runs/{run}"]["labels"]["workflow"]


def test_an_old_run_can_be_started_again(old: Any) -> None:
    restore(old, "died")
    assert old_shop.order.run("died", datetime.date(2026, 1, 2), hawser=old) == [
        DAY,
        "receipt",
        2,
        3,
    ]


@pytest.mark.parametrize("name", ["book", "hotel:book"], ids=["format 1", "format 2"])
@pytest.mark.parametrize("is_cancelled", [False, True])
def test_an_old_run_has_cleanup_steps(old: Any, name: str, is_cancelled: bool) -> None:
    calls: list[str] = []

    def book(run: Any) -> Any:
        run.step("reserve", calls.append, "reserve")
        run.on_cancel("release", calls.append, "release")
        return run.ask("Book it?")

    book.__module__, book.__qualname__ = "hotel", "book"
    workflow = durable.workflow(book)
    state = {"workflow": name, "input": [], "questions": {}, "steps": {}}
    old.agent("runs/a").save(state, labels={"run": "open", "workflow": name})
    with working(old, workflow):
        until(lambda: durable.status("a", hawser=old).questions)
        if is_cancelled:
            durable.cancel("a", hawser=old)
        else:
            durable.answer("a", "yes", hawser=old)
        until(lambda: "hawser.finished" in old.agent("runs/a").show().version.labels)
    assert calls == (["reserve", "release"] if is_cancelled else ["reserve"])
