# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a plan in lockstep.

After each event, and after each period, the runs must equal those of the reference.
"""

from __future__ import annotations

import copy
import datetime
import json
import os
import pathlib
import subprocess
from typing import Any

from hawserdb import dev, durable
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.process import Process
from model.series.program import BEGINNINGS, versions, zone_of
from model.series.reference import Series, time_of
from model.stage import Stage

Event = dict[str, Any]

TTL = 8  # seconds for which a killed worker keeps its claims
LOCK_TTL = 10  # seconds for which a killed worker still announces its series
MAX_CRASH_DISTANCE = 48  # hours to the period at which a worker crashes


def play(plan: Plan, stage: Stage) -> None:
    operator = Operator(plan, stage)
    operator.start_worker()
    for event in plan["events"]:
        stage.count(f"events ({event['kind']})")
        getattr(operator, event["kind"])(event)


def _run_id(series: Series, period: int) -> str:
    return f"{series.name}/{time_of(period):%Y-%m-%dT%H:%M:%SZ}"


class Operator:
    """Has a method for each kind of event.

    Between two events, at least one worker is running and idle.
    """

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self.stage, self.versions, self.current = stage, versions(plan), 0
        self.series = [
            Series(**{key: value for key, value in one.items() if key != "schedule"})
            for one in plan["series"]
        ]
        self.now = int(BEGINNINGS[zone_of(plan)].timestamp()) // 3600
        self.workers: list[Process] = []
        # A backup, its hour, and the reference at that hour.
        self.saved: tuple[pathlib.Path, int, list[Series]] | None = None
        self._move_clock()

    # Time.

    def advance(self, event: Event) -> None:
        self._note(f"advance by {event['hours']} hours")
        for _ in range(event["hours"]):
            if self._tick():
                self._move_clock()
                self.settle()
        self._move_clock()
        self.settle()

    def _tick(self) -> bool:
        """Let an hour pass in the reference, and report whether a period begins."""
        self.now += 1
        periods = [series.tick(self.now) for series in self.series]
        return any(periods)

    def _move_clock(self) -> None:
        self.stage.node.advance(max(self.now * 3600 + 1800 - self.stage.node.now(), 0))

    def _note(self, text: str) -> None:
        self.stage.note(f"{time_of(self.now):%a %d %H}:30 UTC  {text}")

    # Workers.

    def start_worker(self) -> None:
        self._note(f"a worker starts with v{self.current}")
        for series in self.series:
            series.deploy(self.versions[self.current].get(series.name))
        self.workers.append(self._start(f"v{self.current}"))
        self.settle()

    def _start(self, folder: str) -> Process:
        name = f"worker-{len(self.stage.processes)}"
        command = ["-m", "hawserdb.durable", "work", "app", "--ttl", TTL]
        process = self.stage.python(name, *command, cwd=folder, env={"HAWSER_INSTANCE": name})
        timer = self.stage.hawser.agent(f"runs/.series/{name}")
        late = Violation(Invariant.PROGRESS, "worker-start", f"{name} has not started its series")
        self.stage.until(lambda: None if timer.load(default=None) else late)
        return process

    def _stop(self, workers: list[Process], *, kill: bool) -> None:
        self._note(
            f"{'SIGKILL' if kill else 'SIGTERM'} to {len(workers)} of {len(self.workers)} workers"
        )
        for process in workers:
            (process.kill if kill else process.terminate)()
        late = Violation(Invariant.PROGRESS, "worker-stop", "a worker ignores SIGTERM")
        self.stage.until(lambda: late if any(process.is_alive for process in workers) else None)
        self.workers = [process for process in self.workers if process not in workers]

    def twin(self, _: Event) -> None:
        self.start_worker()

    def restart(self, event: Event) -> None:
        """Replace the workers by one of the current version.

        A deploy that removes a series does not roll.
        """
        old = self.workers.copy()
        removed = [
            series
            for series in self.series
            if series.schedule and series.name not in self.versions[self.current]
        ]
        if event.get("rolling") and not removed:
            self.start_worker()
            self._stop(old, kill=event.get("kill", False))
            return
        self._stop(old, kill=event.get("kill", False))
        for _ in range(event.get("downtime", 0)):
            self._tick()
        self._move_clock()
        self._start_alone()

    def _start_alone(self) -> None:
        """Start a worker.

        If it lacks a series, first wait until the cluster has noticed that the series' workers are
        gone.
        """
        for series in self.series:
            if series.schedule and series.name not in self.versions[self.current]:
                late = Violation(
                    Invariant.PROGRESS, "lock", f"a stopped worker still announces {series.name}"
                )
                self.stage.until(
                    lambda name=series.name, late=late: late if self._locks(name) else None,
                    LOCK_TTL,
                )
        self.start_worker()

    def _locks(self, name: str) -> list[object]:
        return self.stage.hawser.call(
            "GET", "locks", query={"prefix": f"runs/series/{name}"}
        ).json()["holdings"]

    def deploy(self, event: Event) -> None:
        self.current += 1
        self.restart(event)

    rollback = deploy

    def crash(self, _: Event) -> None:
        """Kill the workers just after the next period has begun.

        The kill then races with the start of that period's run.
        """
        for _hour in range(MAX_CRASH_DISTANCE):
            if self._tick():
                break
        self._move_clock()
        self._runs()  # takes about as long as a worker needs for its first saves
        self._stop(self.workers, kill=True)
        self.start_worker()

    # People.

    def answer(self, event: Event) -> None:
        for run_id in self._end_waiting_runs(event, "done"):
            durable.answer(run_id, "yes", hawser=self.stage.hawser)
        self.settle()

    def cancel(self, event: Event) -> None:
        for run_id in self._end_waiting_runs(event, "cancelled"):
            durable.cancel(run_id, hawser=self.stage.hawser)
        self.settle()

    def _end_waiting_runs(self, event: Event, state: str) -> list[str]:
        """End one waiting run of each series in the reference, and return their ids."""
        ids = []
        for series in self.series:
            waiting = [period for period, run in series.runs.items() if run.state == "waiting"]
            if waiting:
                period = waiting[event.get("pick", 0) % len(waiting)]
                series.runs[period].state = state
                ids.append(_run_id(series, period))
                self._note(f"{event['kind']} {ids[-1]}")
        return ids

    # The cluster.

    def backup(self, _: Event) -> None:
        self._note("backup")
        self.saved = self.stage.node.backup(), self.now, copy.deepcopy(self.series)

    def restore(self, _: Event) -> None:
        """Lose the cluster and its workers.

        For the restored cluster, the time since the backup was downtime.
        """
        if not self.saved:
            return
        archive, hour, series = self.saved
        self._stop(self.workers, kill=True)
        self._note("restore")
        self.stage.node.restore(archive)
        hours, self.now, self.series = self.now - hour, hour, copy.deepcopy(series)
        for _hour in range(hours):
            self._tick()
        self.start_worker()

    def rival(self, _: Event) -> None:
        """Start a second program with the same series names.

        The reference cannot follow it, so this is the last event.
        """
        self._await_conflicts(set())
        self._note("a second program starts")
        self._start("rival")
        self._await_conflicts({f"default/runs/{name}" for name in self.versions[self.current]})

    def _await_conflicts(self, expected: set[str]) -> None:
        def pending() -> Violation | None:
            env = {**os.environ, "HAWSER_ENDPOINTS": self.stage.node.endpoint}
            done = subprocess.run(
                [dev.binary(), "doctor", "-o", "json"],
                env=env,
                capture_output=True,
                timeout=120,
                check=False,
            )
            found = {
                one["about"]
                for one in json.loads(done.stdout)["findings"]
                if one["name"] == "series-conflict"
            }
            if found == expected and (done.returncode or not expected):
                return None
            text = (
                f"the doctor exits with {done.returncode}, "
                f"and reports conflicts of {sorted(found)}, not of {sorted(expected)}"
            )
            return Violation(Invariant.QUESTIONS, "conflict", text)

        self.stage.until(pending, LOCK_TTL)

    # The checks.

    def settle(self) -> None:
        """Wait until the workers have set their timers, and the runs equal the reference's."""
        for series in self.series:
            for situation in series.work(self.now):
                self.stage.count(situation)
        self.stage.until(self._difference, TTL)

    def _difference(self) -> Violation | None:
        """Raise a difference that cannot go away, and return any other."""
        for agent in self.stage.hawser.agents("runs/.series"):
            wake = int(agent.version.labels.get("hawser.wake", 0)) if agent.version else 0
            if agent.owner or 0 < wake <= self.now * 3_600_000:
                return Violation(
                    Invariant.PROGRESS, "timer", f"the timer {agent.name} is still due"
                )
        # Before the runs, which precede it.
        handled = {series.name: self._last_handled(series) for series in self.series}
        found = self._runs()
        expected = {
            _run_id(series, period): (series, period, run)
            for series in self.series
            for period, run in series.runs.items()
        }
        if unowed := sorted(found.keys() - expected.keys()):
            raise Violation(
                Invariant.ONCE, "unowed-period", f"{', '.join(unowed)} must not have been started"
            )
        for run_id, (series, period, run) in expected.items():
            if run_id not in found and handled[series.name] >= time_of(period):
                raise Violation(
                    Invariant.PROGRESS,
                    "lost-period",
                    f"the series has passed {run_id} without a run",
                )
            if found.get(run_id) != run.state:
                return Violation(
                    Invariant.PROGRESS,
                    "period",
                    f"{run_id} is {found.get(run_id, 'missing')}, not {run.state}",
                )
        for series in self.series:
            if series.last and handled[series.name] < time_of(series.last[0]):
                return Violation(
                    Invariant.PROGRESS,
                    "period",
                    f"{series.name} has not handled {time_of(series.last[0])}",
                )
        return None

    def _last_handled(self, series: Series) -> datetime.datetime:
        state = self.stage.hawser.agent(f"runs/{series.name}").load(default=None)
        return datetime.datetime.fromisoformat(state["started_until"]) if state else time_of(0)

    def _runs(self) -> dict[str, str]:
        """Return the state of each run. A run that a worker still owns is "open"."""
        found = {}
        for agent in self.stage.hawser.agents("runs"):
            if agent.version and "run" in agent.version.labels:
                found[agent.name.removeprefix("runs/")] = (
                    "open" if agent.owner else agent.version.labels["run"]
                )
        return found
