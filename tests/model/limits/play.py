# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a plan in lockstep: after each event it waits for the starts that the reference expects."""

from __future__ import annotations

import runpy
import time
from typing import Any, TypeVar

from hawserdb import durable
from model.invariants import Invariant, Violation
from model.limits.program import HOUR, versions
from model.limits.reference import Host, Phase, Reference, Run
from model.plans import Plan
from model.stage import Stage

T = TypeVar("T")
Event = dict[str, Any]

PREFIX = "jobs"
# Seconds; only the plans that take claims from workers have to wait for a TTL.
SHORT_TTL, LONG_TTL = 2.0, 30.0
# The max seconds to wait for unexpected calls; a shorter wait only makes the checks more lenient.
REST = 3.0
PROTECTION = 25.0  # seconds after a restore in which the calls in progress surely keep their slots
RECONNECT = 30.0  # seconds for which a worker may back off after an outage
# Seconds of the node's clock for which a limit counts as deployed after its last worker has gone.
IN_USE = 2
MAX_ROUNDS = 30  # in which the remaining runs finish after the last event


def play(plan: Plan, stage: Stage) -> None:
    operator = Operator(plan, stage)
    try:
        for event in plan["events"]:
            getattr(operator, event["kind"])(event)
            operator.settle()
        operator.finish()
    except Violation:
        if not operator.has_lost_claims():
            raise
        stage.count("plans ended by a claim that expired without a fault")


def _pick(items: list[T], event: Event) -> list[T]:
    """Return the items that an event selects."""
    first = event.get("pick", 0) % max(len(items), 1)
    return (items[first:] + items[:first])[: event.get("count", 1)]


class Operator:
    """Has a method for each kind of event. A method does nothing if its event does not apply."""

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self.stage, self.reference, self.versions = (
            stage,
            Reference(plan["workflows"]),
            versions(plan),
        )
        self.current = 0  # the version of new workers and starters
        kinds = {event["kind"] for event in plan["events"]}
        self.ttl = (
            SHORT_TTL if kinds & {"cancel", "kill", "pause", "outage", "restore"} else LONG_TTL
        )
        self.is_at_rest = True  # the node has made no grant that the world has not observed
        self.extra = 0.0  # seconds that are added to each wait
        # The instances and agents whose claims the plan has made expire.
        self.victims: set[str] = set()
        self.modules: dict[int, dict[str, Any]] = {}
        self.violation: Violation | None = None  # the first one that a call has caused
        stage.listen(self.on_message)

    def on_message(self, message: dict[str, Any]) -> str:
        run = self.reference.runs[message["name"]]
        if "spawned" in message:
            if run.goal == "spawned" and run.step == message["spawned"]:
                self.reference.reach_goal(run)
            return "ok"
        host = next(
            host for host in reversed(self.reference.hosts) if host.process.pid == message["pid"]
        )
        self.stage.note(f"    {run.name} calls step {message['step']} in {host.name}")
        self.stage.count(f"calls ({run.charge or 'continued'})")
        try:
            run.id, call = message["run"], self.reference.admit(run, message["step"], host)
        except Violation as violation:  # play decides whether the violation counts
            self.violation = self.violation or violation
            self.stage.hold(lambda: False)
        self.stage.hold(lambda: call.outcome)
        return call.outcome

    # Waiting.

    def settle(self) -> None:
        """Wait for the starts that are owed, and briefly for calls that are not."""
        reference = self.reference
        while True:
            self.stage.until(self._stalled, self.extra)
            self.is_at_rest = self._await_rest()
            with self.stage.lock:
                before = reference.in_force
                if self.is_at_rest:
                    reference.in_force = [
                        host.version for host in reference.hosts if host.is_active
                    ]
                    reference.earliest, held = reference.now, reference.held()
                    for run in reference.runs.values():
                        run.inside = run.inside if run in held else None
                reference.doubt(filter(reference.may_hide_grant, reference.unfinished()))
            if any(version not in reference.in_force for version in before):
                self.stage.node.advance(IN_USE)
            elif not self._stalled():
                break
        with self.stage.lock:
            reference.check_turns()

    def _stalled(self) -> Violation | None:
        with self.stage.lock:
            goals = [
                (run, run.goal, run.step)
                for run in self.reference.runs.values()
                if run.goal not in ("", "spawned")
            ]
        for run, goal, step in goals:
            status = durable.status(run.id, hawser=self.stage.hawser)
            with self.stage.lock:
                if (status.state, run.goal, run.step) == (goal, goal, step) and (
                    goal == "done" or not status.owner
                ):
                    self.reference.reach_goal(run)
        with self.stage.lock:
            if self.violation:
                raise self.violation
            return self.reference.stalled()

    def _await_rest(self) -> bool:
        """Wait until the node's queues show only the calls that the world holds.

        Report whether no grant can be in flight.
        """
        reference, deadline = self.reference, time.monotonic() + REST
        while time.monotonic() < deadline and not self.violation:
            with self.stage.lock:
                scripts = [
                    run
                    for run in reference.runs.values()
                    if run.has_script and run.phase is Phase.JOINING
                ]
                expected = len(
                    {call.run for call in reference.calls if not call.run.is_cancelled}
                ) + len(scripts)
                markers = {
                    f"runs/{call.run.id}/.running"
                    for call in reference.calls
                    if call.run.is_cancelled
                }
                has_thread = reference.has_free_thread()
                is_exact = not (
                    reference.is_restored
                    or self._paused()
                    or any(call.is_lapsed for call in reference.calls)
                )
                is_exact &= not any(host.is_active and not host.threads for host in reference.hosts)
            if markers:  # they keep the slots of cancelled steps
                expected += sum(
                    one.name in markers and bool(one.owner and one.version)
                    for one in self.stage.hawser.agents("runs")
                )
            queues = self.stage.hawser.call("GET", "queues", query={"prefix": "runs"}).json()[
                "queues"
            ]
            if sum(queue["running"] for queue in queues) <= expected and not (
                has_thread and any(q["due"] for q in queues)
            ):
                return is_exact
            with self.stage.lock:
                self.stage.lock.wait(0.04)
        self.stage.count("waits for rest that timed out", not self.violation)
        return False

    def has_lost_claims(self) -> bool:
        """Report whether a claim has expired only because the machine is busy.

        The reference is wrong after that.
        """
        moments = self.stage.hawser.call(
            "GET", "cluster/history", query={"agent": "runs/", "limit": 1000}
        ).json()["moments"]
        lost = [
            moment
            for moment in moments
            if moment["kind"] == "CLAIM_LOST" and moment.get("reason") == "expired"
        ]
        return any(not self.victims & {moment["agent"], moment["instance"]} for moment in lost)

    def finish(self) -> None:
        """Let the remaining runs end, under the current version."""
        reference = self.reference
        for event in (self.resume, self.retire):
            event({})
            self.settle()
        if not self._workers():
            self.worker({"threads": 2})
            self.settle()
        for _ in range(MAX_ROUNDS):
            phases = {run.phase for run in self._runs()}
            if self._held():
                self.release({"count": len(reference.runs)})
            elif Phase.ASKING in phases:
                self.answer({"count": len(reference.runs)})
            elif Phase.FAILED in phases:
                self.retry({"prefix": True})
            elif phases - {Phase.ENDED}:
                self.advance(
                    {
                        "hours": max(
                            limit.hours or 1 for limit in self.versions[self.current].values()
                        )
                    }
                )
            else:
                self.stage.count("plans in which all runs ended")
                return
            self.settle()

    def _runs(self, *phases: Phase) -> list[Run]:
        with self.stage.lock:
            return [
                run for run in self.reference.runs.values() if not phases or run.phase in phases
            ]

    def _held(self) -> list[Run]:
        with self.stage.lock:
            return self.reference.held()

    def _workers(self) -> list[Host]:
        return [host for host in self.reference.hosts if host.threads and host.is_working]

    def _paused(self) -> list[Host]:
        return [host for host in self.reference.hosts if host.process.is_paused]

    def _note(self, kind: str, text: str) -> None:
        self.stage.note(f"{kind} {text}".rstrip())
        self.stage.count(f"events ({kind})")

    # Runs.

    def start(self, event: Event) -> None:
        """Start a burst of runs. A stale starter still has the previous version."""
        number = max(self.current - bool(event.get("stale")), 0)
        if number not in self.modules:
            self.modules[number] = runpy.run_path(
                str(self.stage.folder / f"v{number}" / "app.py"), run_name="app"
            )
        with self.stage.lock:
            runs = [self._add(event) for _ in range(event.get("count", 1))]
            self._note(
                "start",
                f"{' '.join(run.name for run in runs)} of {event['workflow']} with v{number}",
            )
        for run in runs:
            self.modules[number][event["workflow"]].start(
                run.id, run.tenant, run.name, hawser=self.stage.hawser
            )

    def script(self, event: Event) -> None:
        with self.stage.lock:
            run = self._add(event)
            run.script = self._host(
                "script", ["script.py", event["workflow"], run.id, run.tenant, run.name, self.ttl]
            )
            run.is_left_to_script = True
            self._note(
                "script",
                (
                    f"{run.script.name} executes {run.name} of {event['workflow']} "
                    f"with v{self.current}"
                ),
            )

    def _add(self, event: Event) -> Run:
        name = f"{event['tenant']}{sum(not run.parent for run in self._runs())}"
        return self.reference.add(name, event["workflow"], event["tenant"], id=f"{PREFIX}/{name}")

    def release(self, event: Event) -> None:
        with self.stage.lock:
            for run in _pick(self._held(), event):
                self._note(
                    "release",
                    f"{run.name}: {self.reference.release(run, event.get('outcome', 'ok'))}",
                )
            self.stage.lock.notify_all()

    def answer(self, event: Event) -> None:
        for run in _pick(self._runs(Phase.ASKING), event):
            with self.stage.lock:
                run.phase = Phase.DUE
                self._note("answer", run.name)
            durable.answer(run.id, "yes", hawser=self.stage.hawser)

    def retry(self, event: Event) -> None:
        with self.stage.lock:
            runs = (
                self._runs(Phase.FAILED)
                if event.get("prefix")
                else _pick(self._runs(Phase.FAILED), event)
            )
            for run in runs:
                run.phase, run.charge = Phase.DUE, "run-retry"
                self._note("retry", run.name + " by prefix" * bool(event.get("prefix")))
        if runs and event.get("prefix"):
            durable.retry_all(PREFIX, hawser=self.stage.hawser)
        elif runs:
            durable.retry(runs[0].id, hawser=self.stage.hawser)

    def cancel(self, event: Event) -> None:
        """Cancel a run with its children.

        With ``held``, choose a run that is in a call, or whose descendant is.
        """
        with self.stage.lock:
            busy = {run.name.partition(".")[0] for run in self._held()}
            roots = [
                run
                for run in self._runs()
                if not run.parent and run.phase is not Phase.ENDED and run.goal != "done"
            ]
            runs = _pick([run for run in roots if run.name in busy or not event["held"]], event)
            for run in runs:
                self.reference.cancel(run)
                self._note("cancel", run.name)
        for run in runs:
            durable.cancel(run.id, hawser=self.stage.hawser)

    def advance(self, event: Event) -> None:
        hours = event.get("hours", 1)
        with self.stage.lock:
            self.reference.advance(hours)
            self.reference.earliest += hours if self.is_at_rest else 0
            self._note("advance", f"to hour {self.reference.now}")
        self.stage.node.advance(hours * HOUR)

    # Workers.

    def worker(self, event: Event) -> None:
        command = [
            "-m",
            "hawserdb.durable",
            "work",
            "app",
            "--threads",
            event["threads"],
            "--ttl",
            self.ttl,
            "--grace",
            HOUR,
        ]
        with self.stage.lock:
            host = self._host("worker", command, event["threads"])
            self._note(
                "worker", f"{host.name} starts with v{self.current} and {host.threads} threads"
            )

    def _host(self, kind: str, arguments: list[Any], threads: int = 0) -> Host:
        name, version = f"{kind}-{len(self.reference.hosts)}", self.versions[self.current]
        process = self.stage.python(
            name, *arguments, cwd=f"v{self.current}", env={"HAWSER_INSTANCE": name}
        )
        self.reference.hosts.append(Host(name, process, version, threads))
        self.reference.in_force.append(version)
        return self.reference.hosts[-1]

    def deploy(self, event: Event) -> None:
        """Replace the workers by one of the next version.

        With ``overlap``, the old workers continue.
        """
        self.current, old = self.current + 1, self._workers()
        self._note(event["kind"], f"v{self.current}")
        if not event.get("overlap"):
            self._drain(old)
            self.settle()
        if old:
            self.worker({"threads": old[-1].threads})

    rollback = deploy

    def retire(self, _: Event) -> None:
        """Stop the workers of earlier versions."""
        self._drain(
            [host for host in self._workers() if host.version != self.versions[self.current]]
        )

    def terminate(self, event: Event) -> None:
        for host in _pick(self._workers(), event):
            self._drain([host])
            self.worker({"threads": host.threads})

    def _drain(self, hosts: list[Host]) -> None:
        """Send SIGTERM to workers, and wait until each has logged it or has exited.

        Their calls continue.
        """
        for host in hosts:
            with self.stage.lock:
                if not self.is_at_rest:  # a grant may be on its way to the host
                    self.reference.doubt(self.reference.unfinished())
                self._note("SIGTERM", f"to {host.name}")
                host.process.terminate()
            silent = Violation(
                Invariant.PROGRESS, "sigterm", f"{host.name} has neither logged SIGTERM nor exited"
            )
            self.stage.until(
                lambda p=host.process, v=silent: (
                    v if p.is_alive and "SIGTERM" not in p.output() else None
                )
            )

    def _interrupt(self, hosts: list[Host], kind: str, text: str) -> bool:
        """Record a fault that may take the claims of some hosts, and report whether it applies.

        A step is interrupted only once, because workers execute a run that has crashed twice apart
        from other runs.
        """
        with self.stage.lock:
            if not self.is_at_rest or any(
                run.step in run.repeatable and run.phase is not Phase.ENDED for run in self._runs()
            ):
                return False
            self.reference.interrupt(hosts)
            self._note(kind, text)
            return True

    def kill(self, event: Event) -> None:
        for host in _pick(self._workers(), event):
            with self.stage.lock:
                if not self._interrupt([host], "SIGKILL", f"to {host.name}"):
                    return
                self.victims.add(host.name)
                host.process.kill()
                self.reference.calls = [
                    call for call in self.reference.calls if call.host is not host
                ]

    def pause(self, event: Event) -> None:
        for host in _pick(self._workers(), event):
            with self.stage.lock:
                if self._interrupt([host], "SIGSTOP", f"to {host.name}"):
                    self.victims.add(host.name)
                    host.process.pause()

    def resume(self, _: Event) -> None:
        with self.stage.lock:
            for host in self._paused():
                self._note("SIGCONT", f"to {host.name}")
                host.process.resume()

    # The node.

    def outage(self, event: Event) -> None:
        """Kill or pause the node, and bring it back. A long outage outlasts the TTL."""
        node, seconds = self.stage.node, self.ttl if event.get("long") else 0
        if self._interrupt_all("outage", f"of the node ({event['how']}) for {seconds:g} s"):
            stop, start = (
                (node.kill, node.restart) if event["how"] == "kill" else (node.pause, node.resume)
            )
            stop()
            time.sleep(seconds)
            start()

    def restore(self, _: Event) -> None:
        """Back the cluster up, lose it, and restore it while the workers run."""
        if self.has_lost_claims() or not self._interrupt_all("restore", "a backup of this moment"):
            return  # the new cluster would not show that a claim has expired
        archive = self.stage.node.backup()
        with self.stage.lock:
            self.reference.is_restored, self.reference.restored_at = True, self.reference.now
            for call in self.reference.calls:
                call.protected_until = time.monotonic() + PROTECTION
        self.stage.node.restore(archive)

    def _interrupt_all(self, kind: str, text: str) -> bool:
        with self.stage.lock:
            if applies := self._interrupt(self.reference.hosts, kind, text):
                self.victims |= {f"runs/{call.run.id}" for call in self.reference.calls}
                # The response with any grant may be lost.
                self.reference.doubt(self.reference.unfinished())
                self.extra = RECONNECT
            return applies
