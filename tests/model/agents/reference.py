# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the calls and questions of one run while they happen.

At the end, it compares the run with the plain agent.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Iterator
from typing import Any

from model.agents.grammar import LIST_AMOUNT
from model.invariants import Invariant, Violation


@dataclasses.dataclass
class Rules:
    """The approval rules that the worker evaluates."""

    version: dict[str, Any]
    budget: int
    automatic_tools: tuple[str, ...]
    """The tools whose calls are approved by code in a version with "auto"."""

    def demand_approval(self, call: dict[str, Any]) -> bool:
        rule = self.version.get(call["tool"])
        if rule is None or (self.version.get("auto") and call["tool"] in self.automatic_tools):
            return False
        return rule == "always" or (LIST_AMOUNT if rule == "list" else call["amount"]) > self.budget


@dataclasses.dataclass
class CallState:
    """One call in one conversation."""

    spec: dict[str, Any]
    owner: str  # the name of the conversation that makes the call
    turn: int
    planned_answer: str
    may_ask: bool = False  # a rule has demanded an approval since the model made the call
    is_requested: bool = False
    is_asked: bool = False
    answer: str | None = None
    executions: int = 0  # without those whose result a kill may have lost
    lost_executions: int = 0
    # The call ran in this execution, and the model has not seen its result.
    is_unsaved: bool = False


# The results that the model gets, by conversation, owner and turn.
Prompts = dict[tuple[str, str, int], list[list[str]]]


def calls_of(
    turns: list[list[dict[str, Any]]], owner: str
) -> Iterator[tuple[dict[str, Any], str, int]]:
    """Yield each call with the name of its conversation and its turn.

    A delegated conversation has the id of its call.
    """
    for turn, calls in enumerate(turns):
        for call in calls:
            yield call, owner, turn
            yield from calls_of(call.get("turns", []), call["id"])


class Transcript:
    """The model requests and tool calls of the conversations of a run."""

    def __init__(self, script: dict[str, Any]) -> None:
        self.names = ["first", "second"] if script.get("twice") else ["first"]
        self.conversation = "first"
        self.prompts: Prompts = {}
        self.calls = {
            (name, call["id"]): CallState(
                call, owner, turn, call["answers"][n] if n < len(call["answers"]) else "yes"
            )
            for n, name in enumerate(self.names)
            for call, owner, turn in calls_of(script["turns"], name)
        }

    def current(self) -> list[CallState]:
        return [call for (name, _), call in self.calls.items() if name == self.conversation]

    def on_model(self, name: str, turn: int, results: list[list[str]]) -> None:
        if name in self.names:
            self.conversation = name
        self.prompts[self.conversation, name, turn] = results

    def on_tool(self, amount: int) -> CallState:
        [call] = [call for call in self.current() if call.spec.get("amount") == amount]
        call.executions += 1
        return call


class Reference(Transcript):
    """The transcript of a durable run.

    Each method raises a violation for an event that must not happen.
    """

    def __init__(self, script: dict[str, Any], rules: Rules) -> None:
        super().__init__(script)
        self._rules = rules
        self._requests = collections.Counter[tuple[str, int]]()

    def on_begin(self) -> None:
        """Note a new execution.

        The previous one has saved its results, unless :meth:`on_kill` was called.
        """
        for call in self.current():
            call.is_unsaved = False
            call.may_ask |= call.is_requested and self._rules.demand_approval(call.spec)

    def on_model(self, name: str, turn: int, results: list[list[str]]) -> None:
        super().on_model(name, turn, results)
        self._requests[name, turn] += 1
        # A question may cancel the request of a delegated agent.
        if name in self.names and self._requests[name, turn] > 1:
            raise Violation(
                Invariant.ONCE, "repeated_request", f"the model got turn {turn} of {name!r} again"
            )
        for call in self.current():
            if call.owner == name and call.turn == turn:
                call.is_requested, call.may_ask = (
                    True,
                    call.may_ask or self._rules.demand_approval(call.spec),
                )
            elif call.owner == name and call.turn < turn:
                call.is_unsaved = False
        for call in self.current():
            if call.spec["id"] == name and call.answer != "yes" and (call.is_asked or call.answer):
                raise Violation(
                    Invariant.QUESTIONS,
                    "call_without_consent",
                    f"{_name(call)} ran, and its answer is {call.answer}",
                )

    def on_tool(self, amount: int) -> CallState:
        call = super().on_tool(amount)
        call.is_unsaved = True
        if call.answer != "yes" and (call.is_asked or call.answer):
            raise Violation(
                Invariant.QUESTIONS,
                "call_without_consent",
                f"{_name(call)} ran, and its answer is {call.answer}",
            )
        if call.answer is None and self._rules.demand_approval(call.spec):
            raise Violation(
                Invariant.QUESTIONS,
                "call_without_question",
                f"{_name(call)} ran, and its rule demands a question",
            )
        if call.executions > 1:
            raise Violation(Invariant.ONCE, "repeated_call", f"{_name(call)} ran again")
        return call

    def on_kill(self, request: tuple[str, int] | None) -> None:
        """Allow the work in progress to be repeated.

        ``request`` is the model request that the kill has interrupted.
        """
        if request:
            self._requests[request] -= 1
        for call in self.current():
            if call.is_unsaved:
                call.executions, call.lost_executions = 0, call.lost_executions + 1

    def on_question(self, text: str) -> CallState:
        """Return the call that a new question is about."""
        call = next(
            (call for call in self.current() if f" ({call.spec['id']}). Allow it?" in text), None
        )
        if call is None or call.is_asked or call.answer or not call.may_ask:
            raise Violation(Invariant.QUESTIONS, "needless_question", f"the run asks: {text}")
        if call.executions:
            raise Violation(
                Invariant.QUESTIONS,
                "finished_call",
                f"the run asks about {_name(call)}, which has run",
            )
        call.is_asked = True
        return call

    def compare(self, plain: Transcript, *, is_ordered: bool) -> None:
        """Check that the plain agent has made the same calls and sent the same prompts.

        The plain agent got the same answers.
        """
        for key, call in self.calls.items():
            if call.is_asked and call.answer is None:
                raise Violation(
                    Invariant.QUESTIONS,
                    "withdrawn_question",
                    f"the run has ended without an answer for {_name(call)}",
                )
            expected = plain.calls[key].executions
            if call.executions > expected or call.executions + call.lost_executions < expected:
                raise Violation(
                    Invariant.TRANSPARENCY,
                    "calls",
                    f"{_name(call)} ran {call.executions} times, not {expected}",
                )
        for key, expected_results in plain.prompts.items():
            results = self.prompts.get(key, [["no request"]])
            if (
                results != expected_results
                if is_ordered
                else sorted(results) != sorted(expected_results)
            ):
                raise Violation(
                    Invariant.TRANSPARENCY,
                    "prompts",
                    f"request {key} has {results}, not {expected_results}",
                )


def _name(call: CallState) -> str:
    return f"call {call.spec['id']} of {call.spec['tool']}"
