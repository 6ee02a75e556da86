# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The model, the tools and the rules that the agents of all frameworks share.

They report to the world. The user's prompt is a conversation as JSON: its name and its turns. An
agent without a run is the plain framework, and its rule is the list of the calls about which the
durable run has asked.
"""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from model import clients

DENIED = "denied"  # stands for each framework's own text


class Call(NamedTuple):
    id: str
    tool: str
    arguments: dict[str, Any]


def prompts(script: dict[str, Any]) -> dict[str, str]:
    """Return the prompt of each conversation of a run, by its name."""
    names = ["first", "second"] if script.get("twice") else ["first"]
    return {name: json.dumps({"name": name, "turns": script["turns"]}) for name in names}


def respond(prompt: str, results: dict[str, str]) -> list[Call] | str:
    """Return the model's next calls, or its final text.

    ``results`` are those of the earlier calls, in the model's order.
    """
    conversation = json.loads(prompt)
    ids = {call["id"] for calls in conversation["turns"] for call in calls}
    results = {call_id: _normalized(text) for call_id, text in results.items() if call_id in ids}
    unfinished = (
        n
        for n, calls in enumerate(conversation["turns"])
        if any(call["id"] not in results for call in calls)
    )
    turn = next(unfinished, len(conversation["turns"]))
    clients.send(
        {"kind": "model", "name": conversation["name"], "turn": turn, "results": [*results.items()]}
    )
    if turn == len(conversation["turns"]):
        return "ok: " + ", ".join(f"{call_id} {text}" for call_id, text in sorted(results.items()))
    return [
        Call(call["id"], call["tool"], _arguments(call)) for call in conversation["turns"][turn]
    ]


def _arguments(call: dict[str, Any]) -> dict[str, Any]:
    if call["tool"] == "delegate":
        return {"input": json.dumps({"name": call["id"], "turns": call["turns"]})}
    return {"amount": call["amount"]}


def _normalized(text: str) -> str:
    """Return a result without the framework's wrapping.

    The test fails on any other text, because the plain agent's differs.
    """
    if text.startswith("ok: "):
        return f"({text})"
    if "paid" in text:
        return "paid"
    return (
        DENIED
        if any(word in text for word in ("denied", "rejected", "refused", "not approved"))
        else text
    )


def pay(amount: int) -> str:
    clients.send({"kind": "tool", "amount": int(amount)})
    return "paid"


def exceeds_budget(amount: int) -> bool:
    return bool(int(amount) > clients.send({"kind": "budget"}))


def was_asked(call_id: str) -> bool:
    return answer_to(call_id) is not None


def answer_to(call_id: str) -> str | None:
    """Return the person's answer about a call of the current conversation.

    Return None if the durable run has not asked.
    """
    answer: str | None = clients.send({"kind": "answer", "id": call_id})
    return answer


def begin() -> None:
    """Report that an execution of the workflow has begun."""
    clients.send({"kind": "begin"})
