# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The reference: the books of a serial order in which each step runs once.

All operations commute, so every serial order gives the same books.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import dataclass
from typing import Any

from model.invariants import Invariant, Violation

State = dict[str, Any]
Job = dict[str, Any]
Op = dict[str, Any]


def _card(name: str) -> State:
    return {"name": name, "uses": 0, "notes": []}


START: State = {
    "credits": 10_000_000,  # steps and prepare write this field
    "commits": 0,
    "current": _card("red"),
    "cards": [_card("green"), _card("blue")],
    "pages": [_card("left"), _card("right")],
    "open": None,
    "done": [],
    "asked": {},  # the operation of each question that is sent and not answered, by its id
}


@dataclass
class Account:
    """The parts of a state that do not depend on the order of the steps."""

    credits: int
    commits: int
    notes: list[int]  # the ids of the operations that have written through a reference
    # The ids of the jobs, and of the operations whose questions it has answered, or whose answers
    # it has received as messages. An answer that matches no question adds a 0.
    done: list[int]

    @classmethod
    def of(cls, state: State) -> Account:
        notes = [note["op"] for card in _cards(state) for note in card["notes"]]
        return cls(state["credits"], state["commits"], sorted(notes), sorted(state["done"]))


def walk(ops: list[Op]) -> Iterator[Op]:
    """Yield operations, and those inside them."""
    for op in ops:
        yield op
        yield from walk(op.get("ops", []))


def payments(job: Job) -> int:
    """Return the number of transactions that a job commits."""
    return sum(op.get("copies", 1) for op in walk(job["ops"]) if op["kind"] == "pay")


class Books:
    """The expected account of each agent."""

    def __init__(self) -> None:
        self.accounts: dict[str, Account] = {}

    def open(self, name: str, state: State) -> None:
        self.accounts[name] = Account.of(state)

    def book(self, job: Job, inherited: Container[str] = ()) -> None:
        """Run a job once, without the payments in the effects that a fork has inherited."""
        own = self.accounts[job["by"]]
        own.done.append(job["id"])
        for op in walk(job["ops"]):
            own.credits -= op.get("fee", 0)
            if op["kind"] == "hold":
                own.notes.append(op["id"])
            elif op["kind"] == "ask":
                self.accounts[op["to"]].done += [op["id"]] * op.get("copies", 1)
            elif op["kind"] == "request":
                self.accounts[op["to"]].done.append(op["id"])
                if not op.get("withdraw"):
                    own.done.append(op["id"])
            elif op["kind"] == "pay" and str(op["id"]) not in inherited:
                for _ in range(op.get("copies", 1)):
                    self.commit(op.get("from", job["by"]), -op["amount"])
                    self.commit(op["to"], op["amount"])

    def commit(self, name: str, change: int) -> None:
        self.accounts[name].credits += change
        self.accounts[name].commits += 1

    def violations(self, states: dict[str, State]) -> list[Violation]:
        """Compare the stored states with the books. A cause precedes its consequences."""
        found: dict[str, list[str]] = {"steps": [], "payments": [], "balance": [], "reference": []}
        for name, state in states.items():
            got, want = Account.of(state), self.accounts[name]
            if got.done != sorted(want.done):
                found["steps"].append(f"{name} has finished {got.done}, not {want.done}")
            if got.commits != want.commits:
                found["payments"].append(f"{name} has {got.commits} commits, not {want.commits}")
            if got.credits != want.credits:
                found["balance"].append(f"{name} is {got.credits - want.credits:+} credits off")
            if got.notes != sorted(want.notes):
                message = f"{name} has {len(got.notes)} notes, not {len(want.notes)}"
                found["reference"].append(message)
            if count := misplaced_notes(state):
                found["reference"].append(f"{name} has {count} notes on another card")
        return [
            Violation(Invariant.BOOKS, check, "; ".join(messages))
            for check, messages in found.items()
            if messages
        ]


def misplaced_notes(state: State) -> int:
    """Return the number of notes that have reached another card than the one that a step held."""
    return sum(note["card"] != card["name"] for card in _cards(state) for note in card["notes"])


def _cards(state: State) -> list[State]:
    return [state["current"], *state["cards"], *state["pages"]]
