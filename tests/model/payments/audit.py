# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the books of a crew at rest."""

from __future__ import annotations

import collections
import re
from typing import Any

from model.invariants import Invariant, Violation

State = dict[str, Any]

TOO_MUCH = 1_000_000  # the only amount that a member cannot afford
MAX_NAMED = 5  # commits in the doctor's finding
FINDING = "txn-partly-undone"
START: State = {
    # Only prepare writes these fields, and the account "moved".
    "credits": 10_000,
    "last_paid": 0,
    "receipts": [],
    "latest": [{"txn": "", "order": "", "change": 0}],
    # Only steps write these fields.
    "orders": 0,
    "open": None,
    "ledger": [],
    "mark": 0,
    "spoiled": False,
    "accounts": {"spent": {"sum": 0}, "moved": {"sum": 0}},
    "pages": [{"sum": 0}],
    "total": {"sum": 0},
}


def require(condition: object, check: str, message: str) -> None:
    if not condition:
        raise Violation(Invariant.BOOKS, check, message)


def check_books(name: str, state: State) -> None:
    """Compare what a member's steps have booked with what its votes have committed."""
    ledger, receipts = state["ledger"], state["receipts"]
    booked = [(entry["name"], entry["amount"]) for entry in ledger if entry["paid"]]
    paid = [(receipt["order"], -receipt["change"]) for receipt in receipts if receipt["order"]]
    require(booked == paid, "ledger", f"{name} has booked {booked}, but paid {paid}")
    affordable = {entry["name"]: entry["amount"] for entry in ledger if entry["amount"] < TOO_MUCH}
    require(paid == list(affordable.items()), "ledger", f"{name} has paid {paid} for {affordable}")

    moved = sum(receipt["change"] for receipt in receipts)
    for total in (state["credits"] - START["credits"], state["accounts"]["moved"]["sum"]):
        require(total == moved, "ledger", f"{name} has gained {total}, and its commits add {moved}")

    spent = sum(affordable.values())
    sums = [part["sum"] for part in (state["accounts"]["spent"], state["pages"][0], state["total"])]
    message = f"{name} has added {spent} to three parts that its steps held, but they have {sums}"
    require(sums == [spent] * 3, "reference", message)


def check_growth(name: str, before: State, after: State) -> None:
    """Check a member that was not rolled back."""
    for key in ("ledger", "receipts"):
        is_kept = after[key][: len(before[key])] == before[key]
        require(is_kept, "lost", f"the {key} of {name}: {before[key]} has become {after[key]}")


def halves(states: dict[str, State]) -> set[str]:
    """Return the transactions that only one of their two participants has."""
    ids = collections.Counter(
        each["txn"] for state in states.values() for each in state["receipts"]
    )
    return {txn for txn, count in ids.items() if count != 2}


def check_findings(undone: set[str], known: set[str], findings: list[dict[str, Any]]) -> None:
    """Check that the doctor names the ``undone`` transactions among the ``known`` ones."""
    named = known & set(re.findall(r"[\w-]+", str(findings)))
    message = f"{sorted(undone)} are undone for one participant; the doctor names {sorted(named)}"
    require(named <= undone, "undone", message)
    require(len(named) >= min(len(undone), MAX_NAMED), "undone", message)
    require(undone or FINDING not in str(findings), "undone", f"the doctor finds {findings}")


def warnings_in(log: str) -> list[str]:
    """Return the warnings about commits that a repeated step has skipped."""
    return re.findall(r"a repeated step.*", log)
