# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the runs of a plan on a worker, and answers their questions.

It then runs the plain agent with the same answers.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

from hawserdb import durable
from model.agents.reference import CallState, Reference, Rules, Transcript
from model.invariants import Invariant, Violation
from model.plans import Invalid, Plan
from model.stage import Stage

# Seconds; the test revokes the lease of a killed worker, so no claim expires on a busy machine.
TTL = 600
STARTUP = 60  # further seconds for the import of a framework
LAST_QUESTION = "Good?"


def play(plan: Plan, stage: Stage) -> None:
    if not plan["versions"] or any(
        not calls for run in plan["runs"] for calls in _all_turns(run["script"]["turns"])
    ):
        raise Invalid
    player = Player(plan, stage)
    for number, run in enumerate(plan["runs"]):
        player.play_run(f"run-{number}", run)


def _all_turns(turns: list[list[dict[str, Any]]]) -> Iterator[list[dict[str, Any]]]:
    for calls in turns:
        yield calls
        for call in calls:
            yield from _all_turns(call.get("turns", []))


class Player:
    """The world of the agents. The host has one child at a time: a worker, or the plain agent."""

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._plan, self._stage, self._framework = plan, stage, plan["framework"]
        is_native = plan.get("kinds", {}).get("transfer") in ("shell", "custom")
        automatic = {
            "pydantic_ai": ("refund", "transfer", "delegate"),
            "openai": ("transfer",) if is_native else (),
        }
        self._rules = Rules({}, 0, automatic.get(self._framework, ()))
        self._version = 0
        self._order: dict[str, Any] | None = None  # the next child of the host
        self._has_child, self._worker = False, 0
        self._executions = 0
        self._script: dict[str, Any] = {}
        self._reference = Reference({"turns": []}, self._rules)
        self._plain: Transcript | None = None
        self._plain_outputs: list[str] | None = None
        self._kills: set[object] = set()  # the calls and requests that have killed a worker
        self._is_kill_due = False
        self._held_request: tuple[str, int] | None = None
        stage.listen(self._handle)
        self._host = stage.python("host", "-m", "model.agents.host", self._framework)

    def play_run(self, run_id: str, run: dict[str, Any]) -> None:
        stage, script = self._stage, run["script"] | {"kinds": self._plan.get("kinds", {})}
        with stage.lock:
            self._script, self._kills, self._plain, self._plain_outputs = script, set(), None, None
            self._reference = Reference(script, self._rules)
        stage.note(f"start {run_id}")
        self._apply({"deploy": 0, "budget": 0} | run["start"])
        seen = self._executions
        _workflow(script).start(run_id, script, hawser=stage.hawser)
        self._answer_all(run_id, iter(run["stops"]), seen)
        outputs, _ = durable.result(run_id, hawser=stage.hawser)
        self._kill_worker()
        self._compare(outputs)

    def _answer_all(self, run_id: str, stops: Iterator[dict[str, int]], seen: int) -> None:
        """Make a change at each stop of a run, and answer one question, until the run is done."""
        asked: dict[str, CallState] = {}
        while True:
            status = self._await_stop(run_id, seen)
            seen, change = self._executions, next(stops, {})
            if status is None:
                self._stage.note("kill the worker")
                self._stage.count("kills")
                self._apply({"deploy": self._version} | change)
                continue
            if status.state == "done":
                return
            with self._stage.lock:
                asked |= {
                    text: self._reference.on_question(text)
                    for text in status.questions
                    if text not in {*asked, LAST_QUESTION}
                }
            self._apply(change)
            text, answer = min(status.questions), "yes"
            if call := asked.get(text):
                answer = call.answer = call.planned_answer
                is_overruled = not self._rules.demand_approval(call.spec)
                self._stage.count(
                    f"{self._framework} answers"
                    + (" after a removed approval" if is_overruled else "")
                )
            self._stage.note(f"answer {answer} to: {text[:100]}")
            durable.answer(run_id, answer, question=text, hawser=self._stage.hawser)

    def _await_stop(self, run_id: str, seen: int) -> durable.RunStatus | None:
        """Wait until an execution after the ``seen`` ones has ended, and return the status.

        Return None if a kill is due.
        """
        found: list[durable.RunStatus] = []

        def pending() -> Violation | None:
            self._check_host()
            if self._is_kill_due:
                return None
            has_begun, status = (
                self._executions > seen,
                durable.status(run_id, hawser=self._stage.hawser),
            )
            if status.owner and not self._is_current(status.owner):
                self._revoke_claim(run_id)
            if status.state == "failed":
                raise Violation(Invariant.TRANSPARENCY, "failed", str(status))
            if has_begun and status.state in ("waiting", "done") and not status.owner:
                found.append(status)
                return None
            return Violation(Invariant.PROGRESS, "stuck", str(status))

        self._stage.until(pending, STARTUP)
        return found[0] if found else None

    def _is_current(self, owner: str) -> bool:
        return f"-{self._worker}-" in owner

    def _revoke_claim(self, run_id: str) -> None:
        """End the claim of a killed worker, as the expiry of its lease would."""
        url = f"{self._stage.node.url}/v1"
        with contextlib.suppress(urllib.error.HTTPError):  # the claim may have ended meanwhile
            with urllib.request.urlopen(f"{url}/claims/runs/{run_id}") as response:
                holders = json.load(response).get("holders", [])
            for holder in holders:
                if not self._is_current(holder["instance"]):
                    urllib.request.urlopen(
                        urllib.request.Request(f"{url}/leases/{holder['lease']}", method="DELETE")
                    ).close()

    def _apply(self, change: dict[str, int]) -> None:
        """Change the budget, or replace the worker."""
        if change:
            self._stage.note(f"change {change}")
        if "deploy" in change:
            self._kill_worker()
            self._version = change["deploy"] % len(self._plan["versions"])
        with self._stage.lock:
            self._rules.version = self._plan["versions"][self._version]
            self._rules.budget = change.get("budget", self._rules.budget)
        if "deploy" in change:
            self._fork({"version": self._version, "ttl": TTL})
            self._await(lambda: self._worker, "the worker has not started")

    def _kill_worker(self) -> None:
        with self._stage.lock:
            worker, self._worker = self._worker, 0
        if not worker:
            return
        os.kill(worker, signal.SIGKILL)
        self._await(lambda: not self._has_child, "the worker has not exited")
        with self._stage.lock:
            if self._is_kill_due:
                self._reference.on_kill(self._held_request)
            self._is_kill_due, self._held_request = False, None
            self._stage.lock.notify_all()

    def _compare(self, outputs: list[str]) -> None:
        with self._stage.lock:
            self._plain = plain = Transcript(self._script)
        self._fork({"script": self._script})
        self._await(lambda: not self._has_child, "the plain agent has not ended")
        # The order of results depends on the kind of a rule in Pydantic AI, and on the approvals in
        # LangChain's middleware.
        self._reference.compare(plain, is_ordered=self._framework == "openai")
        if outputs != self._plain_outputs:
            raise Violation(
                Invariant.TRANSPARENCY,
                "outputs",
                f"the run returns {outputs}, not {self._plain_outputs}",
            )

    def _fork(self, order: dict[str, Any]) -> None:
        with self._stage.lock:
            self._order, self._has_child = order, True
            self._stage.lock.notify_all()

    def _await(self, condition: Callable[[], object], failure: str) -> None:
        def pending() -> Violation | None:
            self._check_host()
            return None if condition() else Violation(Invariant.PROGRESS, "process", failure)

        self._stage.until(pending, STARTUP)

    def _check_host(self) -> None:
        if not self._host.is_alive:
            raise RuntimeError(f"the host has exited:\n{self._host.output()}")

    def _handle(self, message: dict[str, Any]) -> Any:
        match message["kind"]:
            case "idle":
                self._stage.hold(lambda: self._order)
                order, self._order = self._order, None
                return order
            case "exited":
                self._has_child = False
                if self._worker or (self._plain and message["status"]):
                    raise RuntimeError(f"a child of the host has exited:\n{self._host.output()}")
            case "worker":
                self._worker = message["pid"]
            case "budget":
                return self._rules.budget
            case _ if self._plain:
                return self._handle_plain(self._plain, message)
            case _ if message["pid"] == self._worker:
                self._handle_worker(message)
        return None

    def _handle_plain(self, plain: Transcript, message: dict[str, Any]) -> Any:
        match message["kind"]:
            case "model":
                plain.on_model(message["name"], message["turn"], message["results"])
            case "tool":
                plain.on_tool(message["amount"])
            case "answer":
                return self._reference.calls[plain.conversation, message["id"]].answer
            case "outputs":
                self._plain_outputs = message["outputs"]
        return None

    def _handle_worker(self, message: dict[str, Any]) -> None:
        match message["kind"]:
            case "begin":
                self._executions += 1
                self._reference.on_begin()
            case "model":
                request = message["name"], message["turn"]
                self._reference.on_model(*request, message["results"])
                if (
                    request == ("first", self._script.get("kill_model"))
                    and request not in self._kills
                ):
                    self._held_request = request
                    self._hold_for_kill(request)
            case "tool":
                call = self._reference.on_tool(message["amount"])
                self._stage.note(f"call {call.spec['id']}")
                if call.spec.get("kill") and call.spec["id"] not in self._kills:
                    self._hold_for_kill(call.spec["id"])

    def _hold_for_kill(self, cause: object) -> None:
        self._kills.add(cause)
        self._is_kill_due = True
        self._stage.hold(lambda: not self._is_kill_due)


def _workflow(script: dict[str, Any]) -> Any:
    """Return a stand-in with the name of the worker's workflow.

    The test then need not import a framework.
    """
    return durable.workflow(name="app:shop_sync" if script.get("sync") else "app:shop")(
        lambda run, script: None
    )
