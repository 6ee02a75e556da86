# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the result and the stream of a finished run."""

from __future__ import annotations

import collections
import re
import threading
from typing import Any

from hawserdb import durable
from model.invariants import Invariant
from model.runs.reference import Run
from model.runs.session import Session

STREAM_TIMEOUT = 120  # seconds


def check_result(session: Session, run: Run) -> None:
    result, expected = (
        durable.result(run.id, timeout=60, hawser=session.hawser),
        run.executions[-1].seen,
    )
    wrong = {
        name: value
        for name, value in result["outcomes"].items()
        if run.records[name].outcomes != [value]
    }
    losers = {
        member["id"] for op in run.ops().values() if op["kind"] == "race" for member in op["body"]
    }
    if wrong or result["run"] != run.name or expected - losers - result["outcomes"].keys():
        raise run.violation(
            Invariant.STATE, "result", f"its result is {result}, but it has seen {sorted(expected)}"
        )


def read_stream(session: Session, run: Run) -> tuple[dict[str, list[Any]], bool]:
    """Return the values of each step after the resets, and whether no event has expired."""
    steps = collections.defaultdict(list)
    reader = session.hawser.agent(f"runs/{run.id}").follow_stream()
    (timer := threading.Timer(STREAM_TIMEOUT, reader.close)).start()
    events = list(reader)
    timer.cancel()
    if not events or events[-1].type != "end":
        raise run.violation(Invariant.STREAMS, "endless", "it is done, but its stream does not end")
    for event in events:
        if event.type == "chunk":
            steps[event.step].append(event.value)
        elif event.type == "reset":
            steps.pop(event.step, None)
    return steps, events[0].type != "expired"


def check_announcements(session: Session, run: Run) -> None:
    """Check that a reader has each question once, and no open question.

    Each question must be followed by the answer that the program got.
    """
    steps, is_whole = read_stream(session, run)
    shown = collections.defaultdict(list)
    for value in (
        value for values in steps.values() for value in values if isinstance(value, dict)
    ):
        shown[value["question"].removesuffix("?")].append(
            (value["type"], value.get("data", value.get("answer")))
        )
    asked = {
        name for name, op in run.ops().items() if op["kind"] == "ask" and run.records[name].outcomes
    }
    for name in sorted(asked | shown.keys()):
        record = run.records[name]
        expected = [
            ("question", name),
            ("answer", next(iter(record.outcomes or record.answers), None)),
        ]
        if shown[name] not in ([expected] if is_whole else [expected, expected[1:], []]):
            raise run.violation(
                Invariant.STREAMS,
                "announcement",
                f"a reader has {shown[name]} instead of {expected}",
            )
        if shown[name]:
            session.stage.count("announcements")


def check_stream(session: Session, run: Run) -> None:
    """Check that after the resets a reader has exactly the text of each step's recorded call.

    A part of that text is a violation.
    """
    if session.announces:
        check_announcements(session, run)
    calls = [
        (name, call)
        for name, op in run.ops().items()
        if op.get("stream")
        for call in run.records[name].calls
    ]
    recorded = {name: call for name, call in calls if run.records[name].outcomes == [call.receipt]}
    is_recent = (
        all(call.time == session.reference.now for _, call in calls) and "restore" not in run.events
    )
    if not recorded or not is_recent:  # streams expire, and an archive has none
        return
    steps, _ = read_stream(session, run)
    for name, call in recorded.items():
        shown = [
            value
            for values in steps.values()
            for value in values
            if isinstance(value, str) and re.match(rf"{name}[ #]", value)
        ]
        expected, op = [f"{name} begins", call.receipt], run.ops()[name]
        # A former owner records such an outcome, and resets its chunks.
        is_late = op.get("once") and call.is_interrupted
        if shown != expected and (shown or not is_late):
            raise run.violation(
                Invariant.STREAMS, "text", f"a reader has {shown} for {call.receipt}"
            )
    session.stage.count("streams")
