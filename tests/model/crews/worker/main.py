# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The Python worker of a crew: main.py TTL PREFIX [AGENT...]. See ../README.md."""

from __future__ import annotations

import sys
import threading
import traceback
from typing import Any

from hawserdb import Done, Hawser, NotFound
from model.clients import send
from model.deltas import send_deltas

STEP_LIMIT = 3600  # seconds; the world may hold a step for a whole plan


def report(agent: str, epoch: int, kind: str, value: object = None) -> dict[str, Any]:
    order = send({"agent": agent, "epoch": epoch, "kind": kind, "value": value})
    if order["kind"] == "fail":
        raise RuntimeError("the world fails this step")
    return order


def step(turn: Any) -> None:
    claim = turn.agent.name, int(turn.agent.hold.fence) & 0xFFFFFFFF
    message = None if getattr(turn, "woke", False) else turn.receive()
    order = report(*claim, "begin", {"log": turn.state, "number": message.number if message else 0})
    while order["kind"] in ("effect", "ask"):
        order = report(*claim, *execute(turn, claim, order))
    turn.state.append(order["text"])
    for each in order["sends"]:
        turn.send(each["to"], each["text"], create=True)
    if order["answer"]:
        turn.answer(message, order["answer"])
    if order["wake"]:
        turn.sleep_until(order["wake"])
    if order["kind"] == "finish":
        raise Done


def execute(turn: Any, claim: tuple[str, int], order: dict[str, Any]) -> tuple[str, str]:
    """Make an effect or ask a question, and return the kind and the value of the next report."""
    if order["kind"] == "effect":
        return "result", turn.effect(
            order["text"], lambda: report(*claim, "call")["text"], on_unknown="retry"
        )
    try:
        return "result", turn.ask(order["to"], order["text"]).json()
    except NotFound as error:
        return "unanswered", str(error)


def run(hawser: Hawser, agent: str, options: dict[str, Any]) -> None:
    while True:
        report(agent, 0, "returned")
        try:
            hawser.run(agent, step, once=True, **options)
        except Exception:
            traceback.print_exc()


def main(ttl: str, prefix: str, *agents: str) -> None:
    send_deltas()
    hawser = Hawser()
    options = {"start": [], "ttl": int(ttl), "step_limit": STEP_LIMIT}
    for agent in agents:
        threading.Thread(target=run, args=(hawser, agent, options), daemon=True).start()
    hawser.serve(prefix, step, **options)


if __name__ == "__main__":
    main(*sys.argv[1:])
