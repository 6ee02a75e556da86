# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The Python member of a crew that pays: main.py AGENT REJECTED_TXN MODE. See ../README.md."""

from __future__ import annotations

import copy
import sys
from typing import Any

from hawserdb import Aborted, Hawser, Turn, TxnRequest, VoteNo
from model.clients import send
from model.deltas import send_deltas

TTL = 60  # seconds
LONG = 300  # seconds; no step or transfer may expire on a busy machine


def report(kind: str, value: object) -> dict[str, Any]:
    job = send({"agent": sys.argv[1], "kind": kind, "value": value})
    if job["kind"] == "fail":
        raise ConnectionError("the world fails this call")
    return job


def step(turn: Turn[Any]) -> None:
    if sys.argv[3] == "serve":
        turn.receive()
    state = turn.state
    held = [state["accounts"]["spent"], state["pages"][0], state["total"]]
    job = report("begin", state)
    if job["kind"] == "return":
        return
    if not state["open"]:
        job = turn.wait(report, "idle", copy.deepcopy(state))
        if "order" not in job:
            state["mark"] = job["mark"]
            state["spoiled"] |= job["kind"] == "spoil"
            return
        state["orders"] += 1
        state["open"] = {**job["order"], "number": state["orders"], "paid": False}
        report("decided", state["open"]["name"])
        turn.save()

    order, latest = state["open"], state["latest"][0]
    pay(turn, order)
    if order["name"].startswith("careless"):
        latest["order"] = "seen"
    order["paid"] = state["last_paid"] == order["number"]
    for part in held if order["paid"] else []:
        part["sum"] += order["amount"]
    state["ledger"].append(order)
    state["open"] = None
    report("booked", order["name"])


def pay(turn: Turn[Any], order: dict[str, Any]) -> None:
    report("saved", order["name"])
    if turn.state["last_paid"] != order["number"]:
        changes = {
            turn.agent.name: {"change": -order["amount"], "order": order},
            order["to"]: {"change": order["amount"], "reason": order["name"]},
        }
        try:
            turn.transact(changes, timeout=LONG)
        except Aborted as error:
            if not error.agent:
                raise
    report("paid", order["name"])


def prepare(state: Any, request: TxnRequest) -> None:
    asked = request.json()
    receipt = {"txn": request.id, "order": "", "change": asked["change"]}
    if "reason" in asked:
        report("asked", asked["reason"])
    if order := asked.get("order"):
        if order != state["open"] or order["number"] == state["last_paid"]:
            raise VoteNo("the order is not open")
        state["last_paid"] = order["number"]
        receipt["order"] = order["name"]
    state["credits"] += asked["change"]
    if state["credits"] < 0:
        raise VoteNo("no funds")
    state["accounts"]["moved"]["sum"] += asked["change"]
    state["receipts"].append(receipt)
    state["latest"] = [receipt]


def check(state: Any) -> bool:
    return not state["spoiled"] and all(each["txn"] != sys.argv[2] for each in state["receipts"])


if __name__ == "__main__":
    send_deltas()
    start = getattr(Hawser(), sys.argv[3])
    votes = {"stored_votes": True} if sys.argv[4] == "stored" else {}
    start(
        sys.argv[1], step, start={}, prepare=prepare, check=check, ttl=TTL, step_limit=LONG, **votes
    )
