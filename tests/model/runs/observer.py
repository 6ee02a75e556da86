# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The world's handler for generated runs, and the check of their statuses against the reference."""

from __future__ import annotations

import itertools
import math
import re
import time
from typing import Any

from hawserdb import durable
from hawserdb.durable import RunStatus
from model.invariants import Invariant, Violation
from model.runs.programs import Op
from model.runs.reference import Call, Execution, Reference, Run
from model.stage import Stage

CONNECT_SECONDS = 1.5  # a first connection takes at least this long
DOUBT = "or: again"  # the end of the question about a step with once whose outcome is unknown


class Observer:
    def __init__(self, stage: Stage, reference: Reference, threads: int) -> None:
        self.stage, self.reference, self.threads = stage, reference, threads
        self.receipts = itertools.count(1)
        self.gone: set[int] = set()  # the processes whose reports no longer count
        # The processes that were paused, and may begin a run that they have lost.
        self.resumed: set[int] = set()
        self._ignored: set[str] = set()  # such executions
        stage.listen(self.handle)

    def handle(self, message: dict[str, Any]) -> Any:
        """Pass a report to the reference, and hold a call until the plan releases it."""
        reference, kind = self.reference, message["kind"]
        if message["pid"] in self.gone:
            self.stage.hold(lambda: False)
        if kind == "begin" and message["pid"] in self.resumed and not self._is_owner(message):
            self._ignored.add(message["execution"])
        if message["execution"] in self._ignored:
            return {"receipt": "ignored", "failure": None}
        reference.changes += 1
        run = reference.runs[message["run"]]
        if kind == "begin":
            self.stage.note(
                f"  {run.name} {'replays' if run.executions else 'begins'} in version "
                f"{message['version']}"
            )
            reference.begin(
                run.name,
                message["id"],
                Execution(message["execution"], message["version"], message["pid"]),
            )
            self.stage.count(
                "replays after a deploy"
                if run.has_crossed
                else "replays"
                if run.executions[1:]
                else "runs"
            )
            return None
        execution = next(each for each in run.executions if each.id == message["execution"])
        op = run.ops(execution.version)[message["op"]]
        record = run.records[op["id"]]
        if kind == "reach":
            reference.reach(run, execution, op)
        elif kind == "saw":
            if record.outcomes != [message["outcome"]]:
                self.stage.note(f"  {run.name} {op['id']} = {message['outcome']!r}")
                self.stage.count(op.get("host") or op["kind"])
            reference.saw(run, execution, op, message["outcome"])
        elif kind == "broken":
            raise run.violation(
                Invariant.ISOLATION, message["check"], f"{op['id']}: {message['text']}"
            )
        elif kind == "call" or not any(not call.is_held for call in record.calls):
            # Only the first connection is slow.
            call = Call(
                f"{op['id']}#{next(self.receipts)}", message["pid"], execution.id, reference.now
            )
            if kind == "call":
                self.stage.note(f"  {run.name} calls {call.receipt}")
                reference.call(run, op, call)
            else:
                record.calls.append(call)
            end = time.monotonic() + CONNECT_SECONDS * (kind == "connect")
            self.stage.hold(lambda: not call.is_held)
            self.stage.lock.wait_for(lambda: False, max(end - time.monotonic(), 0))
            return {"receipt": call.receipt, "failure": call.failure}
        return None

    def _is_owner(self, message: dict[str, Any]) -> bool:
        self.stage.lock.release()
        try:
            return (
                f"-{message['pid']}-"
                in durable.status(message["id"], hawser=self.stage.hawser).owner
            )
        finally:
            self.stage.lock.acquire()

    def compare(self, run: Run, status: RunStatus | None) -> Violation | None:
        """Return what a run has yet to do before it waits for the next event.

        Raise if it has done something wrong.
        """
        if run.is_cancelled:
            is_over = not status or status.state in ("cancelled", "done", "failed")
            return (
                None
                if is_over
                else run.violation(Invariant.PROGRESS, "not-cancelled", f"it is {status}")
            )
        busy = [
            each
            for each in self.reference.runs.values()
            if each is not run and _has_calls_in_flight(each)
        ]
        if not status or not run.executions or run.retry == "due":
            # A parent answers for the start of its child.
            is_due = len(busy) < self.threads and (run.retry or "/" not in run.name)
            return (
                run.violation(Invariant.PROGRESS, "not-started", "no worker executes it")
                if is_due
                else None
            )
        if self._is_regained(run, status):
            return None
        if status.state == "failed" and not re.search("Declined|RunFailed", status.reason):
            raise run.violation(Invariant.PROGRESS, "failed", f"it has failed: {status.reason}")
        if status.state == "waiting" and not status.owner:
            return self._compare_questions(run, status)
        stuck = self._stuck(run, status)
        return None if len(busy) >= self.threads and not status.owner else stuck

    def _is_regained(self, run: Run, status: RunStatus) -> bool:
        """Report whether a worker still waits for its earlier calls in a run.

        The worker has claimed that run again after a pause.
        """
        last = run.executions[-1]
        calls = [
            call
            for record in run.records.values()
            for call in record.calls
            if call.execution == last.id
        ]
        is_waiting = any(call.is_held and call.is_interrupted for call in calls)
        return is_waiting and last.pid in self.resumed and f"-{last.pid}-" in status.owner

    def _stuck(self, run: Run, status: RunStatus) -> Violation | None:
        pending, held = run.pending(), run.held()
        if not pending or run.culprit:
            if held or (status.state == ("failed" if pending else "done") and not status.owner):
                return None
            return run.violation(
                Invariant.PROGRESS, "not-ended", f"its code has ended, but {status}"
            )
        # A question stops all branches, and appears when their steps have ended.
        if held and self._may_be_asking(run):
            return None
        ready = [
            op
            for op in pending
            if not (self.reference.is_blocked(run, op) or self._lacks_thread(run, op))
        ]
        has_threads = not run.workflow.get("async") and any(
            op["kind"] == "gather" for op in run.ops().values()
        )
        if has_threads and status.state == "sleeping" and len(ready) < len(pending):
            return None  # the manual allows a thread that is between two steps to stop with its run
        if ready:
            return run.violation(
                Invariant.PROGRESS, "stuck", f"{ready[0]['id']} is due, but {status}"
            )
        if held:
            return None
        if status.state != "sleeping" or status.owner:
            return run.violation(
                Invariant.PROGRESS, "not-suspended", f"it only waits, but {status}"
            )
        self._confirm(run, [] if has_threads else [op["id"] for op in pending])
        return None

    def _lacks_thread(self, run: Run, op: Op) -> bool:
        """Report whether an operation waits for a due child while held calls occupy all threads.

        The held calls include those of the parent.
        """
        child = self.reference.runs.get(f"{run.name}/{op['id']}")
        is_due = bool(child and (child.retry or not child.executions))
        return (
            is_due and sum(map(_has_calls_in_flight, self.reference.runs.values())) >= self.threads
        )

    def _may_be_asking(self, run: Run) -> bool:
        for op in run.pending():
            if (op["kind"] == "ask" and self.reference.is_blocked(run, op)) or (
                op.get("once") and run.executions[1:]
            ):
                return True
        return run.has_crossed

    def _compare_questions(self, run: Run, status: RunStatus) -> Violation | None:
        """Check the questions of a run that has left its worker.

        It must wait for one that its code has reached.
        """
        for text in status.questions:
            if text.removesuffix("?") not in run.ops() and not self.is_expected(run, text):
                raise run.violation(Invariant.QUESTIONS, "needless", f"it asks: {text}")
        own = [run.ops()[text[:-1]] for text in status.questions if text[:-1] in run.ops()]
        reached = [op for op in own if op["id"] in run.executions[-1].reached]
        self._confirm(run, [op["id"] for op in reached])
        stale = [op for op in reached if not self.reference.is_blocked(run, op)]
        if stale or (not reached and len(own) == len(status.questions)):
            return run.violation(
                Invariant.QUESTIONS, "stale", f"{(stale or own)[0]['id']} is still open"
            )
        return None

    def is_expected(self, run: Run, question: str) -> bool:
        """Report whether the rules allow a question that is not the program's own."""
        if question.endswith(DOUBT):
            has_fault = self.reference.has_short_claims or "terminate" in run.events
            return has_fault and any(
                op.get("once") and not run.records[name].outcomes for name, op in run.ops().items()
            )
        return run.may_ask_about_replay()

    def _confirm(self, run: Run, names: list[str]) -> None:
        """Note that waits are recorded, because their run has left its worker."""
        for record in (run.records[name] for name in names):
            if record.latest == math.inf:
                record.latest = self.reference.now


def _has_calls_in_flight(run: Run) -> bool:
    return any(
        call.is_held and not call.is_dead
        for record in run.records.values()
        for call in record.calls
    )
