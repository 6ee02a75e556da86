# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A workflow, served desks and two accounts, which interpret the orders of a plan."""

from __future__ import annotations

import threading
import time
import traceback
from typing import Any

from hawserdb import Hawser, Turn, TxnRequest, durable
from hawserdb.durable.__main__ import work
from model.clients import send
from model.repeats.grammar import Event
from model.repeats.orders import ACCOUNTS, DELAY, other, transfer
from model.server.leases import POLL, RENEWAL, TTL

THREADS = 32


def report(kind: str, agent: str, name: str = "", **details: object) -> None:
    send({"type": kind, "agent": agent, "id": name, **details})


@durable.workflow(name="job")
def job(run: durable.Run, steps: list[Event]) -> None:
    agent = f"runs/{run.id}"
    report("step", agent)
    children = []
    for step in steps:
        name = step["id"]
        match step["kind"]:
            case "pay":
                run.step(
                    name, lambda each: report("payment", agent, each), name, once="once" in step
                )
            case "sleep":
                run.sleep(DELAY)
            case "ask":
                run.ask(f"Continue at {name}?")
            case "receive":
                run.receive()
            case "child" if "spawn" in step:
                children.append(run.spawn(job, step["steps"]))
            case "child":
                run.call(job, step["steps"])
    for child in children:
        child.result()


def desk(turn: Any) -> None:
    report("step", turn.agent.name)
    if turn.woke:
        for order in turn.state["delayed"]:
            _fulfil(turn, order)
        turn.state["delayed"] = []
        return
    order = turn.receive().json()
    turn.state["booked"].append(order["id"])
    if "delayed" in order:
        turn.state["delayed"].append(order)
        turn.sleep_until(order["due"])
    else:
        _fulfil(turn, order)


def _fulfil(turn: Turn[Any], order: Event) -> None:
    agent, name = turn.agent.name, order["id"]
    if "plain" in order:
        report("payment", agent, name)
    else:
        turn.effect(name, lambda: report("payment", agent, name, effect=True), on_unknown="retry")
    if "forward" in order:
        report("send", agent, f"{name}-forwarded")
        turn.send(f"desk/{other(order['to'])}", {"id": f"{name}-forwarded"}, create=True)


def account(turn: Turn[Any]) -> None:
    turn.agent._poll = RENEWAL  # otherwise the wait notices a forced rollback only after the TTL
    order = turn.receive().json()
    report("step", turn.agent.name)
    report(transfer(turn, order), turn.agent.name, order["id"])
    turn.state["booked"].append(order["id"])


def prepare(state: Any, request: TxnRequest) -> None:
    state["credits"] += request.json()


def _own(hawser: Hawser, name: str) -> None:
    """Run an account again after each error, as a supervisor would."""
    while True:
        try:
            hawser.run(name, account, start={}, prepare=prepare, ttl=TTL)
        except Exception:
            traceback.print_exc()
        time.sleep(POLL)


def main(*, has_accounts: bool) -> None:
    hawser = Hawser()
    options = {"start": {"booked": [], "delayed": []}, "ttl": TTL}
    threading.Thread(target=hawser.serve, args=("desk", desk), kwargs=options).start()
    for name in ACCOUNTS if has_accounts else ():
        threading.Thread(target=_own, args=(hawser, name)).start()
    work(__name__, THREADS, TTL)
