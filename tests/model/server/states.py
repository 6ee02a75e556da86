# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the states of a thread in the JSON form of the server.

The reference converts its own states to that form.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from model.graphs.application import View
from model.graphs.grammar import Part


@dataclass(frozen=True)
class ThreadView(View):
    """A view with the other values of the state."""

    values: Part


def text_of(message: Part) -> str:
    content = message["content"]
    return (
        content if isinstance(content, str) else "".join(block.get("text", "") for block in content)
    )


def messages_of(values: Part) -> list[str]:
    """Describe messages without their random ids."""
    return [f"{message['type']}: {text_of(message)}" for message in values.get("messages", [])]


def questions_of(state: Part) -> dict[str, Any]:
    """Return the open questions by their ids. A task that has finished still lists its question."""
    return {
        each["id"]: each["value"]
        for task in state["tasks"]
        if not task["result"]
        for each in task["interrupts"]
    }


def view_of(state: Part) -> ThreadView:
    values = state["values"] or {}
    return ThreadView(
        messages=messages_of(values),
        laps=values.get("laps", 0),
        step=state["metadata"].get("step"),
        next=sorted(state["next"]),
        questions=sorted(map(str, questions_of(state).values())),
        failed=sorted(task["name"] for task in state["tasks"] if task["error"]),
        values={
            key: value for key, value in values.items() if key in ("notes", "budget") and value
        },
    )


def origins_of(history: Iterable[Part]) -> dict[str, str]:
    """Describe the checkpoints from which a thread can run again, newest first.

    The values are their ids.
    """
    found: dict[str, str] = {}
    for age, state in enumerate(history):
        # LangGraph runs from a newest fork or update in place, so a crash would mix the writes of
        # two runs.
        if state["next"] and (age or state["metadata"]["source"] not in ("fork", "update")):
            view = view_of(state)
            found.setdefault(
                f"before {view.next} in lap {view.laps} with {view.messages}",
                state["checkpoint"]["checkpoint_id"],
            )
    return found


def answers_to(questions: dict[str, Any], request: Part) -> dict[str, Any]:
    """Return the answer of a request to each question."""
    return {key: _answer(question, request) for key, question in questions.items()}


def _answer(question: Any, request: Part) -> Any:
    if isinstance(question, str):
        return f"yes to {question} in event {request['number']}"
    if "review" in question:
        return {"event": request["number"]}
    if "form" in question:
        return {"amount": "five" if "wrong" in request else request["number"]}
    # For LangChain's middleware.
    return {"decisions": [{"type": "approve" if request["number"] % 3 else "reject"}]}
