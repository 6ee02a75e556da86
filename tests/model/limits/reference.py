# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The reference: which calls the limits allow, and which runs the workers owe a start.

It does no I/O. The reference predicts no order of starts. Where it cannot know a state, it uses two
bounds: a start is forbidden only by the slots and starts that are *surely* taken, and is owed only
if none is *possibly* taken. While workers with different limits run together, a start is forbidden
or owed only if all their limits agree.

Time is the number of hours by which the plan has advanced the clock. A plan lasts much less than a
real hour.
"""

from __future__ import annotations

import collections
import enum
import itertools
import math
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from model.invariants import Invariant, Violation
from model.limits.program import Limit, Version
from model.process import Process

MAX_TURNS = 3  # grants to any one other key, while a key with a free slot waits for a thread

Key = tuple[str, str]  # the name of a limit, and the tenant or ""
# A run in a call is DUE.
Phase = enum.Enum("Phase", "UNBORN DUE SLEEPING ASKING JOINING FAILED ENDED")


@dataclass(eq=False)
class Host:
    """A worker, or a script that executes one run with ``run()``.

    A script has no threads for other runs.
    """

    name: str
    process: Process
    version: Version
    threads: int = 0

    @property
    def is_active(self) -> bool:
        return not self.process.was_signalled and self.process.is_alive

    @property
    def is_working(self) -> bool:
        return self.is_active and not self.process.is_paused


@dataclass(eq=False)
class Run:
    name: str
    workflow: dict[str, Any]
    tenant: str
    created: int  # the position in the order of all calls and runs
    id: str = ""  # the id of a child is unknown until its first call
    parent: Run | None = None
    script: Host | None = None  # the script that has started this run or its ancestor
    is_left_to_script: bool = False  # the script executes the run if no worker does
    phase: Phase = Phase.DUE
    step: int = 0  # the next step, or the step in progress
    furthest: int = -1  # the last step that has had a call
    # The state that the run reaches before its next call: a state of its status, or "spawned".
    goal: str = ""
    wake: int = 0
    charge: str = "start"  # why the next call counts against the rate; after a "crash" it may count
    inside: Host | None = None  # the host in which the run continues without another grant
    keys: frozenset[Key] = frozenset()  # the keys under which the last grant may have been made
    # The hosts that may execute the run without a slot.
    lapsed_in: set[Host] = field(default_factory=set)
    repeatable: set[int] = field(default_factory=set)  # the steps that a crash has interrupted
    children: list[Run] = field(default_factory=list)  # of the last operation that spawned any
    is_cancelled: bool = False

    def key(self, limit: Limit) -> Key:
        if limit == Limit():
            # A run that was granted without a limit has no slot of a limit that a deploy adds.
            return "", ""
        return limit.shared or self.workflow["name"], self.tenant if limit.keyed else ""

    @property
    def follows_step(self) -> bool:
        """Whether no wait precedes the next step."""
        return self.step > 0 and self.workflow["body"][self.step - 1]["kind"] == "step"

    @property
    def has_script(self) -> bool:
        return bool(self.script and self.script.is_active)


@dataclass(eq=False)
class Call:
    """A call that the world holds."""

    run: Run
    host: Host
    order: int
    keys: frozenset[Key]
    is_lapsed: bool = False  # the host may have lost its claim, and no product can stop the call
    protected_until: float = 0  # the monotonic time until which a lapsed call keeps its slot
    outcome: str = ""

    @property
    def is_exempt(self) -> bool:
        """Whether the call belongs to the run of ``run()``, which waits for no limit."""
        return not self.host.threads and not self.run.parent


class Reference:
    def __init__(self, workflows: list[dict[str, Any]]) -> None:
        self.workflows = {workflow["name"]: workflow for workflow in workflows}
        self.runs: dict[str, Run] = {}
        self.calls: list[Call] = []
        self.hosts: list[Host] = []
        # The versions under which the next observed grant may have been made.
        self.in_force: list[Version] = []
        self.now = 0
        self.earliest = 0  # the earliest time of a grant that the world has not observed yet
        self.is_restored = False  # a restore holds back the runs that have a limit
        self.restored_at = -math.inf  # a restore counts as a start under every rate and key
        self._order = itertools.count()
        self._spent: dict[Key, int] = {}  # the last possible start
        # The last time at which a rate may have granted a start that led to no call.
        self._doubted: dict[Key, int] = {}
        # The last sure start, and the interval at that time.
        self._started: dict[Key, tuple[int, int]] = {}
        self._grants: list[Run] = []  # since the last check of the turns
        # For each workflow and key that waits for a thread.
        self._passed: dict[tuple[str, Key], collections.Counter[Key]] = {}

    def add(self, name: str, workflow: str, tenant: str, **fields: Any) -> Run:
        run = self.runs.setdefault(
            name, Run(name, self.workflows[workflow], tenant, next(self._order), **fields)
        )
        if self.may_hide_grant(run):
            self.doubt([run])
        return run

    def limits_of(self, run: Run) -> set[Limit]:
        return {version[run.workflow["limit"]] for version in self.in_force}

    def held(self) -> list[Run]:
        """Return the runs that are in a call, except in paused workers."""
        return [
            run
            for run in self.runs.values()
            if any(c.run is run and not c.host.process.is_paused for c in self.calls)
        ]

    def has_free_thread(self) -> bool:
        return any(
            host.is_working and host.threads > sum(call.host is host for call in self.calls)
            for host in self.hosts
        )

    def unfinished(self) -> list[Run]:
        return [run for run in self.runs.values() if run.phase is not Phase.ENDED]

    def has_paused_host(self) -> bool:
        return any(host.process.is_paused for host in self.hosts)

    def may_hide_grant(self, run: Run) -> bool:
        """Report whether a run's grant may lead to no call.

        The grant may go to a paused worker, or to a worker with another limit.
        """
        return self.has_paused_host() or len(self.limits_of(run)) > 1

    def doubt(self, runs: Iterable[Run]) -> None:
        """Record that the rates of some runs may have granted a start now that led to no call."""
        for run in runs:
            keys = run.keys | {run.key(limit) for limit in self.limits_of(run)}
            self._doubted |= dict.fromkeys(keys, self.now)

    # What the world and the operator observe.

    def admit(self, run: Run, step: int, host: Host) -> Call:
        """Check a call that has arrived, and record it."""
        limits = self.limits_of(run) | {host.version[run.workflow["limit"]]}
        keys = frozenset(run.key(limit) for limit in limits)
        call = Call(
            run,
            host,
            next(self._order),
            run.keys if run.inside is host else keys,
            is_lapsed=host in run.lapsed_in,
        )
        self._check_once(run, step)
        # An interrupted host has repeated a step that another host has passed.
        if step < run.furthest:
            call.outcome = "ok"
            return call
        if call.is_lapsed:
            call.keys |= run.keys
            run.repeatable.add(step)
        elif not call.is_exempt:
            if run.inside is not host:
                self._check_concurrency(call, limits)
                self._grants.append(run)
            if run.charge not in ("", "crash"):
                self._check_rate(call, limits)
        if run.charge:
            self._spent |= dict.fromkeys(keys, self.now)
        run.step = run.furthest = step
        run.goal, run.charge, run.keys, run.inside = (
            "",
            "",
            call.keys,
            None if call.is_lapsed else host,
        )
        run.phase = Phase.ENDED if run.is_cancelled else Phase.DUE
        self.calls.append(call)
        return call

    def release(self, run: Run, outcome: str) -> str:
        """Respond to the calls of a run, and return the outcome.

        A call succeeds if the effect of its failure is not certain.
        """
        calls = [call for call in self.calls if call.run is run]
        # It would retry the run.
        is_script_waiting = (
            run.has_script and not run.parent and any(call.host.threads for call in calls)
        )
        is_child_failure = outcome == "fatal" and run.parent  # the subject "runs" covers that
        if (
            is_script_waiting
            or is_child_failure
            or any(call.is_lapsed or not call.host.is_active for call in calls)
        ):
            outcome = "ok"
        for call in calls:
            call.outcome = outcome
            self.calls.remove(call)
        if run.is_cancelled:
            return outcome
        if outcome == "ok":
            self._pass_step(run, in_script=any(not call.host.threads for call in calls))
        elif outcome == "fatal":
            run.goal = "failed"
        else:
            run.charge, run.goal = "step-retry", "sleeping" if run.workflow.get("backoff") else ""
            run.is_left_to_script &= not any(limit.hours for limit in self.limits_of(run))
        if any(call.is_lapsed for call in calls) and not run.inside:
            run.charge = "crash"
        return outcome

    def _pass_step(self, run: Run, *, in_script: bool) -> None:
        run.step += 1
        operation = [*run.workflow["body"], {"kind": "end"}][run.step - 1]
        run.goal = {
            "step": "",
            "sleep": "sleeping",
            "ask": "waiting",
            "children": "spawned",
            "end": "done",
        }[operation["kind"]]
        if run.goal == "spawned":
            fields = {
                "parent": run,
                "phase": Phase.UNBORN,
                "script": run.script,
                "is_left_to_script": in_script,
            }
            names = [
                f"{run.name}.{run.step}.{number}" for number in range(operation.get("count", 1))
            ]
            run.children = [
                self.add(name, operation["workflow"], run.tenant, **fields) for name in names
            ]

    def reach_goal(self, run: Run) -> None:
        phases = {
            "sleeping": Phase.SLEEPING,
            "waiting": Phase.ASKING,
            "spawned": Phase.JOINING,
            "failed": Phase.FAILED,
        }
        run.phase, run.goal, run.wake = phases.get(run.goal, Phase.ENDED), "", self.now + 1
        run.charge = "" if run.charge == "crash" else run.charge
        if run.phase is Phase.JOINING:
            for child in run.children:
                child.phase = Phase.DUE if child.phase is Phase.UNBORN else child.phase
        else:  # the run has left its host
            run.inside, run.lapsed_in, run.is_left_to_script = None, set(), False
        for parent in (run, run.parent):
            if (
                parent
                and parent.phase is Phase.JOINING
                and all(child.phase is Phase.ENDED for child in parent.children)
            ):
                parent.phase = Phase.DUE

    def advance(self, hours: int) -> None:
        self.now, self.is_restored = self.now + hours, False
        for run in self.runs.values():
            run.phase = (
                Phase.DUE if run.phase is Phase.SLEEPING and run.wake <= self.now else run.phase
            )
        for call in self.calls:
            call.protected_until = 0
        # A start may go to the waiting call of a paused worker, or to a run whose own start a fault
        # has lost.
        self.doubt(
            self.unfinished()
            if self.has_paused_host()
            else [call.run for call in self.calls if call.is_lapsed]
        )

    def cancel(self, run: Run) -> None:
        if run.phase is not Phase.ENDED:
            run.phase, run.goal, run.is_cancelled = Phase.ENDED, "", True
            self.doubt([run])
            for child in run.children:
                self.cancel(child)

    def interrupt(self, hosts: list[Host]) -> None:
        """Record that some hosts may lose their claims."""
        for call in self.calls:
            if call.host in hosts:
                self.doubt([call.run])
                call.is_lapsed, call.run.inside, call.run.charge = True, None, "crash"
                call.run.lapsed_in.add(call.host)
                call.run.repeatable.add(call.run.step)

    # The invariants.

    def _check_once(self, run: Run, step: int) -> None:
        is_running = any(call.run is run and not call.is_lapsed for call in self.calls)
        if (
            is_running
            or (step != run.step and step not in run.repeatable)
            or run.phase is Phase.FAILED
            or run.goal == "failed"
        ):
            state = (
                "is in a call"
                if is_running
                else f"is {run.goal or run.phase.name.lower()} at step {run.step}"
            )
            raise Violation(
                Invariant.ONCE, "call", f"run {run.name} called step {step}, but the run {state}"
            )

    def _check_concurrency(self, call: Call, limits: set[Limit]) -> None:
        run = call.run

        def rivals(limit: Limit) -> list[Call]:
            return [
                other
                for other in self.calls
                if other.keys == {run.key(limit)} and _surely_has_slot(other, run)
            ]

        if all(limit.concurrency and len(rivals(limit)) >= limit.concurrency for limit in limits):
            limit = call.host.version[run.workflow["limit"]]
            names = ", ".join(
                other.run.name + " (cancelled)" * other.run.is_cancelled for other in rivals(limit)
            )
            message = (
                f"run {run.name} began a call under {limit}, "
                f"while calls of {names} were in progress"
            )
            raise Violation(Invariant.LIMITS, "concurrency", message)

    def _check_rate(self, call: Call, limits: set[Limit]) -> None:
        run = call.run

        def is_early(limit: Limit) -> bool:
            last, interval = self._started.get(run.key(limit), (0, 0))
            # A lowered rate counts from its first start.
            return self.now < last + min(interval, limit.hours or 0)

        if all(map(is_early, limits)):
            limit = call.host.version[run.workflow["limit"]]
            message = (
                f"run {run.name} began a call ({run.charge}) under {limit} at hour {self.now}, "
            )
            message += f"after a start at hour {self._started[run.key(limit)][0]}"
            raise Violation(Invariant.LIMITS, "rate", message)
        if len(keys := {run.key(limit) for limit in limits}) == 1:
            self._started[keys.pop()] = self.earliest, min(limit.hours or 0 for limit in limits)

    def stalled(self) -> Violation | None:
        """Return the violation that remains if nothing more happens.

        It names a run that is owed a start or its next state.
        """
        has_thread = self.has_free_thread()
        for run in self._due():
            is_in_script = run.is_left_to_script and run.has_script
            is_continuing = (
                run.inside
                and run.inside.is_working
                and (run.goal or (run.follows_step and not run.charge))
            )
            is_exempt = is_in_script and not run.parent and run.furthest < 0
            if is_continuing or is_exempt or ((has_thread or is_in_script) and self._has_slot(run)):
                limits = " or ".join(sorted(map(str, self.limits_of(run))))
                expected = f"the state {run.goal!r}" if run.goal else f"step {run.step}"
                message = (
                    f"run {run.name} has not reached {expected} at hour {self.now}, "
                    f"although {limits} allows it"
                )
                return Violation(Invariant.PROGRESS, "start", message)
        return None

    def _due(self) -> list[Run]:
        held = self.held()
        return [run for run in self.runs.values() if run.phase is Phase.DUE and run not in held]

    def _has_slot(self, run: Run) -> bool:
        return not self.is_restored and all(
            not self._is_full(run, limit) and not self._waits_for_rate(run, limit)
            for limit in self.limits_of(run)
        )

    def _is_full(self, run: Run, limit: Limit) -> bool:
        """Report whether other runs possibly have all slots.

        A run may keep its slot while it waits in a script.
        """
        taken = [
            call.run for call in self.calls if run.key(limit) in call.keys and call.run is not run
        ]
        for other in self.runs.values():
            is_waiting = (
                other.has_script
                and other.phase is not Phase.ENDED
                and (other.furthest >= 0 or not other.parent)
            )
            if (
                is_waiting
                and other is not run
                and other not in taken
                and run.key(limit) in map(other.key, self.limits_of(other))
            ):
                taken.append(other)
        return len(taken) >= (limit.concurrency or math.inf)

    def _waits_for_rate(self, run: Run, limit: Limit) -> bool:
        key = run.key(limit)
        last = max(
            self._spent.get(key, -math.inf), self._doubted.get(key, -math.inf), self.restored_at
        )
        return bool(run.charge and limit.hours) and self.now < last + (limit.hours or 0)

    def check_turns(self) -> None:
        """Count the grants that have passed the keys which waited for a thread.

        Call it when no start is owed.
        """
        grants, self._grants, waiting = self._grants, [], {}
        for run in self._due():
            if (
                len(limits := self.limits_of(run)) == 1
                and (limit := next(iter(limits))).keyed
                and self._has_slot(run)
            ):
                waiting.setdefault((run.workflow["name"], run.key(limit)), (run, limit))
        passed, self._passed = self._passed, {}
        for (workflow, key), (run, limit) in waiting.items():
            family = [
                other
                for other in self.runs.values()
                if other.key(limit) == key and other.phase is not Phase.ENDED
            ]
            # A replay takes a turn and makes no call.
            if any(other.goal or other.phase is Phase.JOINING for other in family):
                continue
            turns = self._passed[workflow, key] = collections.Counter[Key]()
            if (workflow, key) in passed and key not in (other.key(limit) for other in grants):
                turns += passed[workflow, key]
                turns.update(other.key(limit) for other in grants if other.workflow is run.workflow)
            for (_, tenant), count in turns.items():
                if count > MAX_TURNS:
                    message = (
                        f"run {run.name} has a free slot under {limit} and waits for a thread, "
                    )
                    message += (
                        f"while tenant {tenant} got {count} grants and tenant {run.tenant} none"
                    )
                    raise Violation(Invariant.PROGRESS, "turns", message)


def _surely_has_slot(call: Call, rival: Run) -> bool:
    """Report whether a call in progress has had a slot at the time of a grant to ``rival``."""
    is_stoppable = call.run.is_cancelled and call.run.workflow.get("style") == "coroutine"
    is_lost = call.is_lapsed and time.monotonic() >= call.protected_until
    return call.run is not rival and not (
        is_stoppable or is_lost or (call.is_exempt and call.order > rival.created)
    )
