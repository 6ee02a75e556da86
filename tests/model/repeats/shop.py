# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The application as its customers see it: they place orders, answer questions, and wait."""

from __future__ import annotations

import json
from typing import Any

from hawserdb import durable
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.repeats.grammar import Event, has
from model.repeats.ledger import Ledger, Messages
from model.repeats.oracle import Oracle, family, is_below
from model.repeats.orders import ACCOUNTS, DELAY, transfer
from model.repeats.workers import Workers
from model.stage import Stage

Record = dict[str, Any]

MAX_PASSES = 40  # of one drain; each pass ends one wait of every agent


def thread_id(suffix: str) -> str:
    return f"00000000-0000-4000-8000-{suffix:0>12}"


class Shop:
    def __init__(self, plan: Plan, stage: Stage, workers: Workers) -> None:
        self._plan, self._stage, self._workers = plan, stage, workers
        self.oracle = Oracle()
        self.ledger = Ledger()
        self._transfers: dict[str, Event] = {}
        self._holds_next = False
        self._held: Record | None = None  # the payment that is in flight

    def handle(self, call: Record) -> Any:
        """Respond to a call of a program."""
        if call["type"] == "next":
            return self._workers.settings(call["pid"])
        agent, order = call["agent"], call["id"]
        match call["type"]:
            case "step":
                self.oracle.note_activity(agent)
            case "send":
                self.ledger.senders.setdefault(order, set()).add(agent)
            case "payment":
                self._pay(call)
            case outcome:
                self.ledger.transfer(self.oracle, outcome, order)
        return None

    def _pay(self, call: Record) -> None:
        agent, order = call["agent"], call["id"]
        self._stage.note(f"  {agent} pays {order}{', slowly' if self._holds_next else ''}")
        self.oracle.note_activity(agent)
        self.ledger.pay(self.oracle, agent, order)
        if self._holds_next:
            self._holds_next = False
            self._held = call
            self._stage.hold(lambda: self._held is not call)
        if "interrupted" not in call:
            self.ledger.paid.add(order)
            if "effect" in call:
                self.ledger.journals.setdefault(agent, set()).add(order)

    def hold(self) -> None:
        """Keep the next payment in flight."""
        with self._stage.lock:
            self._holds_next = self._held is None

    def interrupt(self) -> None:
        """Allow one repeat of the payment in flight, because its worker may lose the claim."""
        with self._stage.lock:
            self._holds_next = False
            if self._held:
                self._held["interrupted"] = True
                self._stage.count("interrupted payments")

    def release(self) -> None:
        with self._stage.lock:
            self._holds_next = False
            self._held = None
            self._stage.lock.notify_all()

    def _list(self, route: str) -> list[Record]:
        kind = route.partition("/")[0]
        query = {"limit": 1000} if kind in ("agents", "waiting") else {}
        return self._stage.hawser.call("GET", route, query=query).json()[kind]

    def agents(self) -> dict[str, Record]:
        return {each["agent"]: each for each in self._list("agents")}

    def pending(self, agent: str) -> Messages:
        if family(agent) not in ("desk", "bank"):
            return Messages()
        inbox = self._list(f"messages/{agent}")
        return Messages(json.loads(each["payload"])["id"] for each in inbox)

    def booked(self) -> dict[str, Messages]:
        """Return the messages in the state of each desk and account."""
        booked = {}
        for name in self.agents():
            if family(name) in ("desk", "bank"):
                state = self._stage.hawser.agent(name).load()
                booked[name] = Messages(state["booked"] if state else [])
        return booked

    def expect_messages(self) -> None:
        for agent, booked in self.booked().items():
            messages = booked + self.pending(agent)
            with self._stage.lock:
                self.ledger.expect(agent, messages)

    def start(self) -> None:
        """Start the processes unless they run, and create missing accounts."""
        if has(self._plan, "transfer"):
            self._open_accounts()
        self._workers.start()

    def _open_accounts(self) -> None:
        missing = set(ACCOUNTS) - self.agents().keys()
        for name in missing:
            self._stage.hawser.agent(name).save({"credits": 100, "booked": []})
        if len(missing) == len(ACCOUNTS):  # a new bank has no transfers to repeat
            self.ledger.committed.clear()

    def order(self, order: Event) -> None:
        hawser = self._stage.hawser
        match order["kind"]:
            case "run":
                from model.repeats.programs import job  # its decorator patches this process

                job.start(order["id"], order["steps"], hawser=hawser)
                self.oracle.note_activity(f"runs/{order['id']}")
            case "desk":
                due = self._stage.node.now() + DELAY
                hawser.agent(f"desk/{order['to']}").send(order | {"due": due}, create=True)
                self.oracle.note_activity("desk")
            case "transfer":
                self._open_accounts()
                self._transfers[order["id"]] = order
                hawser.agent(f"bank/{order['to']}").send(order)
                self.oracle.note_activity("bank")
            case "note":
                hawser.agent(f"notes/{order['to']}").save(order["id"], overwrite=True)
            case "thread":
                self.start()
                body = {"input": {"order": order}, "if_not_exists": "create"}
                if "delayed" in order:
                    body["after_seconds"] = DELAY
                self._start_run(thread_id(order["to"]), body)

    def _start_run(self, thread: str, body: Record) -> None:
        self.oracle.note_activity(thread)
        self._workers.user.call(f"/threads/{thread}/runs", {"assistant_id": "shop", **body})

    def answer(self) -> bool:
        """End each wait for a customer, and report whether there was one."""
        has_answered = False
        for name in self.agents():
            is_held = self._held is not None and family(name) == family(self._held["agent"])
            if is_below(name, "runs") and not is_held:
                has_answered |= self._answer_run(name.removeprefix("runs/"))
        if has(self._plan, "thread") and self._workers.running:
            for thread in self._workers.user.call("/threads/search", {"limit": 100}):
                if self._has_question(thread):
                    self._start_run(thread["thread_id"], {"command": {"resume": "yes"}})
                    has_answered = True
        return has_answered

    def _has_question(self, thread: Record) -> bool:
        if thread["status"] != "idle":
            return thread["status"] == "interrupted" and bool(thread["interrupts"])
        # A cut without the server's records reopens a question, and leaves the thread's status.
        state = self._workers.user.call(f"/threads/{thread['thread_id']}/state")
        return bool(state["interrupts"])

    def _answer_run(self, run: str) -> bool:
        hawser = self._stage.hawser
        status = durable.status(run, hawser=hawser)
        if status.state == "waiting":
            question, choices = next(iter(status.questions.items()))
            durable.answer(run, choices[0] if choices else "yes", question=question, hawser=hawser)
            return True
        if status.state == "sleeping" and "message" in str(status.steps):
            durable.send(run, "continue", hawser=hawser)
            return True
        return False

    def settle(self) -> None:
        """Wait until the workers can do nothing more."""
        self._stage.until(self._unsettled)

    def _unsettled(self) -> Violation | None:
        if not self._workers.running:
            return self._workers.end_leases()
        queues = [each for each in self._list("queues") if each["prefix"] != "langgraph"]
        busy = [each["prefix"] for each in queues for _ in range(each["due"] + each["running"])]
        if self._held and len(busy) == 1:
            busy = []
        if not any(each["prefix"] == "desk" and each["served"] for each in queues):
            busy.append("desk")  # the worker is still starting
        if has(self._plan, "transfer"):
            agents = self.agents()
            busy += [name for name in ACCOUNTS if not agents[name]["owner"] or self.pending(name)]
        if busy:
            self._workers.end_leases()
        return Violation(Invariant.PROGRESS, "busy", f"{busy} stay busy") if busy else None

    def advance(self) -> None:
        self._stage.node.advance(DELAY + 1)

    def drain(self) -> None:
        """Let all work end, deliver every transfer again, and end the oracle's round."""
        self.release()
        self.start()
        self._finish_work()
        for order in sorted(self.ledger.committed):
            outcome = transfer(self._stage.hawser, self._transfers[order])
            with self._stage.lock:
                self.ledger.transfer(self.oracle, outcome, order)
        booked = self.booked()
        with self._stage.lock:
            for agent, messages in booked.items():
                self.ledger.compare(self.oracle, agent, messages)
            self.ledger.payers.clear()
            self.oracle.end_round()

    def _finish_work(self) -> None:
        for _ in range(MAX_PASSES):
            self.settle()
            if self.answer():
                continue
            before = self._contents()
            self.advance()
            self.settle()
            if self._contents() == before:
                return
        raise Violation(Invariant.PROGRESS, "endless", "the work does not end")

    def _contents(self) -> dict[str, str]:
        return {name: agent["version"]["sha256"] for name, agent in self.agents().items()}
