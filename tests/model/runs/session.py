# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The state of a plan in progress, and the wait until its runs match the reference."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, TypeVar

from hawserdb import durable
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.process import Process
from model.runs import hosts
from model.runs.observer import Observer
from model.runs.reference import Call, Reference, Run
from model.stage import Stage

T = TypeVar("T")
Event = dict[str, Any]

QUIET, MAX_QUIET_WAITS = 0.02, 200  # seconds without a report after which the statuses are read


def exited(worker: Process) -> Violation:
    return Violation(
        Invariant.PROGRESS,
        "worker-exited",
        f"a worker exited with {worker.code}: {worker.output()[-2000:]}",
    )


def pick(event: Event, items: Sequence[T]) -> list[T]:
    """Return the item that an event selects, or no item if there is none."""
    return [items[event.get("pick", 0) % len(items)]] if items else []


class Session:
    def __init__(self, plan: Plan, stage: Stage, has_crashes: bool) -> None:
        self.stage, self.hawser = stage, stage.hawser
        self.announces = bool(plan.get("announce"))
        self.observer = Observer(stage, Reference(has_crashes), plan.get("threads", 8))
        self.workers: list[Process] = []  # those that are running
        self.statuses: dict[str, durable.RunStatus] = {}
        self.extra = 0.0  # seconds by which the last events may delay progress

    @property
    def reference(self) -> Reference:
        return self.observer.reference

    def note(self, kind: str, text: str = "", runs: Sequence[Run] = ()) -> None:
        self.stage.note(f"{kind} {text}".strip())
        self.stage.count(kind)
        with self.stage.lock:
            for run in runs:
                run.events.add(kind)

    def runs(self) -> list[Run]:
        """Return the runs that have an id and are not cancelled."""
        with self.stage.lock:
            return [
                run
                for _, run in sorted(self.reference.runs.items())
                if run.id and not run.is_cancelled
            ]

    def in_state(self, *states: str) -> list[Run]:
        return [
            run
            for run in self.runs()
            if run.name in self.statuses and self.statuses[run.name].state in states
        ]

    def settle(self) -> None:
        self.stage.until(self.unsettled, extra=self.extra)
        self.extra = 0

    def unsettled(self) -> Violation | None:
        """Return the first difference between the runs and the reference."""
        for worker in self.workers:
            if not worker.is_alive:
                raise exited(worker)
        with self.stage.lock:
            # Reading the statuses costs CPU time, so let the reports end first.
            for _ in range(MAX_QUIET_WAITS):
                if not self.stage.lock.wait(QUIET):
                    break
            changes, ids = (
                self.reference.changes,
                {name: run.id for name, run in self.reference.runs.items() if run.id},
            )
        done = {
            name: status
            for name, status in self.statuses.items()
            if status.state == "done" and not status.owner
        }
        self.statuses = {
            name: done.get(name) or durable.status(run_id, hawser=self.hawser)
            for name, run_id in ids.items()
        }
        with self.stage.lock:
            if changes != self.reference.changes:
                return Violation(Invariant.PROGRESS, "restless", "the runs never come to rest")
            found = [
                self.observer.compare(run, self.statuses.get(name))
                for name, run in self.reference.runs.items()
            ]
        # A child comes after its parent, and is the likelier cause.
        return next(filter(None, reversed(found)), None)

    def held(self) -> list[tuple[Run, str, Call]]:
        with self.stage.lock:
            records = [
                (run, op, record)
                for _, run in sorted(self.reference.runs.items())
                for op, record in sorted(run.records.items())
            ]
            return [
                (run, op, call)
                for run, op, record in records
                for call in record.calls
                if call.is_held and not call.is_dead
            ]

    def release_calls(self, held: list[tuple[Run, str, Call]], is_draining: bool = False) -> None:
        with self.stage.lock:
            for run, op, call in held:
                record = run.records[op]
                call.is_held, call.failure = (
                    False,
                    None if record.has_failed else run.ops()[op].get("failure"),
                )
                record.has_failed |= bool(call.failure)
                # An error during a shutdown is not the step's outcome.
                call.is_interrupted |= bool(is_draining and call.failure)
                self.extra += hosts.MAX_BLOCK * (run.ops()[op].get("host") in hosts.BLOCKERS)
                self.note(
                    "release",
                    call.receipt + (f" with a {call.failure} error" if call.failure else ""),
                )
            self.stage.lock.notify_all()
