# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a plan with deploys.

Each run gives the result of plain LangGraph on a running version that can continue it. If there is
none, the run fails, names a missing part, and leaves its thread as it was.
"""

from __future__ import annotations

import contextlib
import datetime
import os
from dataclasses import dataclass, field

from model.graphs.grammar import Part
from model.graphs.kit import texts
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.server.conversation import CRON_DELAY
from model.server.deploys.fleet import TIMEOUT, Calls, Fleet
from model.server.deploys.grammar import VERSIONS, blocks_of, graphs_of
from model.server.deploys.oracle import Thread, answer_of, text_of
from model.server.deploys.project import Code
from model.server.remote import Remote
from model.server.states import messages_of, questions_of
from model.server.users import User
from model.stage import Stage


def play_deploys(plan: Plan, stage: Stage) -> None:
    """Play a plan."""
    os.environ["WORLD"] = str(stage.port)
    with stage.lock:  # the handler must know a server before its first message
        fleet = Fleet(plan, stage)
        stage.listen(fleet.handle)
    with contextlib.closing(fleet.deployment):
        fleet.deploy(["old"])
        codes = {version: Code(blocks_of(plan, version), version) for version in VERSIONS}
        chats: dict[str, Chat] = {}
        for number, event in enumerate(plan["events"]):
            if event["kind"] == "deploy":
                fleet.deploy(event["fleet"])
            elif fleet.route_to(graph := event["graph"]):
                if graph not in chats:
                    chats[graph] = Chat(plan, stage, fleet, codes, graph)
                chats[graph].run({"user": "ann", "text": f"about event{number}", **event})
            for chat in chats.values():
                chat.check()


@dataclass
class Ending:
    """A right end of a run."""

    kind: str
    status: str
    calls: list[str]
    thread: Thread | None
    """None after an ignored answer, because plain LangGraph does not stop there."""
    words: set[str] = field(default_factory=lambda: {""})
    """The run's error must contain one of these."""

    def fits(self, outcome: Part, calls: list[str]) -> bool:
        asked = " ".join(text_of(each["value"]) for each in outcome.get("interrupts", ()))
        if self.status == "success" and asked != self.thread.question:
            return False
        error = " ".join(outcome.get("error", {}).values())
        is_named = any(word in error for word in self.words)
        return is_named and (outcome["status"], calls) == (self.status, self.calls)

    def __str__(self) -> str:
        question = self.thread.question if self.thread else ""
        return f"{self.status} {sorted(self.words)} at {question!r} after {self.calls}"


class Chat:
    """Ann's thread with one graph, on the servers and in the oracle."""

    def __init__(
        self, plan: Plan, stage: Stage, fleet: Fleet, codes: dict[str, Code], graph: str
    ) -> None:
        self._plan, self._stage, self._fleet = plan, stage, fleet
        self._codes, self._graph, self._until = codes, graph, fleet.deployment.until
        self._users = {
            name: User(name, fleet.deployment, is_isolated=False) for name in ("ann", "admin")
        }
        self._begin_thread()

    def _begin_thread(self) -> None:
        self._remote = Remote(self._users["ann"], self._stage.hawser, self._graph)
        self._thread, self._status = Thread(), "idle"

    def run(self, request: Part) -> None:
        """Play a request, unless it has nothing to continue."""
        fleet, fault = self._fleet, request.get("fault", {})
        if request["kind"] == "continue" and not self._thread.needs:
            return
        self._stage.note(f"run {request}")
        endings = self._endings(self._thread, request, [])
        fleet.actual = Calls(fault.get("at"))
        body = self._body(request)
        run_id = self._start(request, body)
        self._until("the run does not end", lambda: fleet.actual.held or self._has_ended(endings))
        if fleet.actual.held and endings[0].kind != "missing-code":
            endings = self._interfere(request, run_id)
        fleet.release()
        self._until("the run does not continue", lambda: self._has_ended(endings))
        ending = self._match(run_id, endings)
        self._stage.count(f"deploy: {ending.kind}")
        if "command" in body and fleet.route_to(self._graph):
            self._check_closed(body, ending)
        if not ending.thread:
            self._check_retry()
            self._begin_thread()
            return
        self._thread = ending.thread
        self._status = "error" if ending.status == "error" else "idle"

    def _body(self, request: Part) -> Part:
        body: Part = {"assistant_id": self._graph}
        if request["kind"] == "message":
            body["input"] = {"messages": [["human", request["text"]]]}
        elif self._thread.question:
            ids = questions_of(self._remote.state())
            body["command"] = {"resume": dict.fromkeys(ids, answer_of(request))}
        return body

    def _start(self, request: Part, body: Part) -> str:
        if "cron" in request:
            return self._schedule(request, body)
        path = f"/threads/{self._remote.id}/runs"
        return self._users[request["user"]].call(path, body, check="refused")["run_id"]

    def _schedule(self, request: Part, body: Part) -> str:
        """Let Ann's cron start the run, after the administrator has edited it."""
        remote, node, admin = self._remote, self._stage.node, self._users["admin"]
        cron_id = remote.call("/runs/crons", {**body, "schedule": "0 0 29 2 *"})["cron_id"]
        path = f"/runs/crons/{cron_id}"
        if request["cron"] == "input":
            admin.call(path, {"input": {"messages": []}}, 403, method="PATCH", check="rights")
        due = datetime.datetime.fromtimestamp(node.now() + CRON_DELAY, datetime.UTC)
        schedule = f"{due.minute} {due.hour} {due.day} {due.month} *"
        admin.call(path, {"schedule": schedule}, method="PATCH")

        def runs() -> list[str]:
            found = remote.call("/runs?limit=100")
            return [run["run_id"] for run in found if run["metadata"].get("cron_id") == cron_id]

        node.advance(CRON_DELAY)
        self._until("the cron starts no run", runs)
        self._stage.count("deploy: edited cron")
        return runs()[0]

    def _has_ended(self, endings: list[Ending]) -> bool:
        if endings[0].kind == "missing-code":
            self._stage.node.advance(TIMEOUT)
        return self._remote.is_idle()

    def _missing(self, thread: Thread, request: Part, version: str) -> set[str]:
        if self._graph not in graphs_of(self._plan, version):
            return {repr(self._graph)}
        if request["kind"] != "continue":
            return set()
        code = self._codes[version]
        missing = {path[-1] for path in thread.needs - code.nodes}
        if code.calls.get(thread.asker, []) != thread.calls:
            missing.update(thread.calls)
        return set(map(repr, missing))

    def _endings(self, thread: Thread, request: Part, earlier: list[str]) -> list[Ending]:
        """Return the right ends of a run that has made the ``earlier`` calls."""
        fleet, endings = self._fleet, []
        missing = {version: self._missing(thread, request, version) for version in fleet.running}
        for code in (self._codes[version] for version in missing if not missing[version]):
            fleet.expected = Calls()
            after = thread.after(code, request)
            calls = [*earlier, *fleet.expected.made]
            if (
                request["kind"] == "continue"
                and thread.question
                and thread.asker not in code.askers
            ):
                own = [call for call in calls if call.startswith(f"{thread.asker} ")]
                endings.append(Ending("ignored-answer", "error", own, None, {"UnusedAnswer"}))
            else:
                kind = "other-process" if any(missing.values()) else "result"
                endings.append(Ending(kind, "success", calls, after))
        words = set().union(*missing.values())
        return endings or [Ending("missing-code", "error", earlier, thread, words)]

    def _interfere(self, request: Part, run_id: str) -> list[Ending]:
        """Inject the fault of a held run, and return the run's right ends."""
        fleet, fault, held = self._fleet, request["fault"], self._fleet.actual.held
        code = self._codes[held["name"].split()[1]]
        is_answer = request["kind"] == "continue" and self._thread.question
        is_ignored = is_answer and self._thread.asker not in code.askers
        if is_ignored or self._missing(self._thread, request, code.version):
            raise Violation(Invariant.TRANSPARENCY, "started", f"{held['name']} must not start")
        is_drain = fault["kind"] == "drain"
        fleet.expected = Calls(None if is_drain else fault["at"])
        thread = self._thread.after(code, request, held["task"] if is_drain else "")
        calls = fleet.expected.made
        self._stage.note(f"  {fault['kind']} during {held['name']}")
        if fault["kind"] == "stop":
            self._remote.call(f"/runs/{run_id}/cancel", {})
            self._until("the cancelled run does not end", self._remote.is_idle)
            return [Ending("stop", "interrupted", calls, thread)]
        fleet.replace(code.version, fault)
        fleet.route_to(self._graph)
        if thread.question or not thread.needs:
            return [Ending("result", "success", calls, thread)]
        return self._endings(thread, {**request, "kind": "continue"}, calls)

    def _match(self, run_id: str, endings: list[Ending]) -> Ending:
        outcome = self._stage.hawser.agent(f"server/runs/{self._remote.id}/{run_id}").load()[
            "outcome"
        ]
        calls = self._fleet.actual.made
        if ending := next((each for each in endings if each.fits(outcome, calls)), None):
            return ending
        right = "\n  ".join(map(str, endings))
        message = f"the run ends with\n  {outcome} after {calls}\ninstead of\n  {right}"
        raise Violation(Invariant.TRANSPARENCY, endings[0].kind, message)

    def _check_closed(self, body: Part, ending: Ending) -> None:
        """Check that a question accepts no second answer, unless its run has changed nothing."""
        if ending.thread is self._thread:
            return
        self._remote.call("/runs", body, 409, check="closed-question")
        if not ending.thread or not ending.thread.question:
            without_id = {**body, "command": {"resume": answer_of({})}}
            self._remote.call("/runs", without_id, 409, check="closed-question")

    def _check_retry(self) -> None:
        """Check that a run without input makes no call after an ignored answer."""
        self._fleet.actual = Calls()
        self._remote.call("/runs", {"assistant_id": self._graph})
        self._until("the retry does not end", self._remote.is_idle)
        if calls := self._fleet.actual.made:
            raise Violation(Invariant.TRANSPARENCY, "retry", f"{calls} follow an ignored answer")

    def check(self) -> None:
        """Compare the thread with the oracle, through each process that has its graph."""
        thread, fleet = self._thread, self._fleet
        status = "interrupted" if thread.question else self._status
        right = status, thread.question, sorted(thread.next.get((), ())), texts(thread.messages)
        for _ in fleet.running if fleet.route_to(self._graph) else ():
            status = self._remote.call("")["status"]
            for state in (self._remote.state(), *self._remote.call("/history", {"limit": 1})):
                asked = " ".join(map(text_of, questions_of(state).values()))
                tasks = sorted(
                    task["name"]
                    for task in state["tasks"]
                    if "node_error_handler" not in task["path"]
                )
                if (shown := (status, asked, tasks, messages_of(state["values"]))) != right:
                    message = f"the thread is\n  {shown}\ninstead of\n  {right}"
                    raise Violation(Invariant.TRANSPARENCY, "thread", message)
