# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The naive agents in Python: main.py run|serve NAME... See ../README.md."""

from __future__ import annotations

import contextvars
import os
import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import Any

from hawserdb import Hawser, Message, Turn, TxnRequest
from model.clients import send

Op = dict[str, Any]

hawser = Hawser()


def report(agent: str, at: str, value: int) -> None:
    if send({"agent": agent, "at": at, "value": value})["fail"]:
        raise ConnectionError("the world fails this call")


def step(turn: Turn[Any]) -> None:
    job = turn.state["open"]
    if not job:
        message = turn.receive()
        if not message:
            return
        if question := message.labels.get("hawser.in-reply-to"):
            note_answer(turn.state, question, message)
            return
        job = message.json()
        turn.answer(message, job["id"])
    report(turn.agent.name, "begin", job["id"])
    for index, op in enumerate(job["ops"]):
        if op["kind"] == "save":
            turn.state["open"] = {"id": job["id"], "ops": job["ops"][index + 1 :]}
        perform(turn, op)
    turn.state["open"] = None
    turn.state["done"].append(job["id"])


def note_answer(state: Any, question: str, answer: Message) -> None:
    state["done"].append(answer.json())
    if not answer.answers(question) or state["asked"].pop(question, None) != answer.json():
        state["done"].append(0)


def perform(turn: Turn[Any], op: Op) -> None:
    match op["kind"]:
        case "pay":
            if op.get("effect"):
                turn.effect(str(op["id"]), pay_in_effect, turn, op, on_unknown="retry")
            else:
                pay(turn, op)
        case "think":
            turn.wait(report, turn.agent.name, "inside", op["id"])
        case "ask":
            question = {"id": op["id"], "ops": []}
            turn.wait(in_parallel, op.get("copies", 1), lambda: turn.ask(op["to"], question))
        case "request":
            sent = turn.send_question(op["to"], {"id": op["id"], "ops": []})
            turn.state["asked"][sent] = op["id"]
            if op.get("withdraw"):
                turn.withdraw_question(op["to"], sent)
        case "fee":
            turn.state["credits"] -= op["fee"]
        case "keep":
            before = turn.state["credits"]
            for inner in op["ops"]:
                perform(turn, inner)
            turn.state["credits"] = before - op["fee"]
        case "hold":
            part = turn.state[op["part"]]
            card = part if op["part"] == "current" else part[0]
            note = {"op": op["id"], "card": card["name"]}
            for inner in op["ops"]:
                perform(turn, inner)
            card["notes"].append(note)
        case "save":
            turn.save()
    report(turn.agent.name, "after", op["id"])


def pay_in_effect(turn: Turn[Any], op: Op) -> None:
    pay(turn, op)
    report(turn.agent.name, "inside", op["id"])


def pay(turn: Turn[Any], op: Op) -> None:
    cards = op.get("cards", "")
    changes = {
        op.get("from", turn.agent.name): {"change": -op["amount"], "cards": cards},
        op["to"]: {"change": op["amount"], "cards": cards},
    }
    if "copies" in op:
        turn.wait(in_parallel, op["copies"], lambda: hawser.transact(changes))
    elif op.get("client"):
        turn.wait(hawser.transact, changes)
    else:
        turn.transact(changes)


def in_parallel(count: int, call: Callable[[], object]) -> None:
    with ThreadPoolExecutor(count) as pool:
        calls = [pool.submit(contextvars.copy_context().run, call) for _ in range(count)]
    for each in calls:
        each.result()


def prepare(state: Any, request: TxnRequest) -> None:
    asked = request.json()
    report(request.agent, "vote", asked["change"])
    state["credits"] += asked["change"]
    state["commits"] += 1
    match asked["cards"]:
        case "edit":
            for card in (state["current"], state["cards"][0], state["pages"][0]):
                card["uses"] += 1
        case "copy":
            state["current"] = used_copy(state["current"])
            for key in ("cards", "pages"):
                state[key] = [used_copy(card) for card in state[key]]
        case "rotate":
            state["cards"].append(state["current"])
            state["current"] = state["cards"].pop(0)
            state["pages"].reverse()


def used_copy(card: dict[str, Any]) -> dict[str, Any]:
    return {**card, "uses": card["uses"] + 1, "notes": list(card["notes"])}


def main(mode: str, *names: str) -> None:
    """Run until a runner ends, which is a failure."""
    pool, start = ThreadPoolExecutor(len(names)), getattr(hawser, mode)
    runners = [pool.submit(start, name, step, start={}, prepare=prepare) for name in names]
    traceback.print_exception(next(as_completed(runners)).exception())
    os._exit(1)


if __name__ == "__main__":
    main(*sys.argv[1:])
