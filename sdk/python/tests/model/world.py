# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The outside world of the model test: it takes calls, answers questions as a person would, and judges what it has seen."""

from __future__ import annotations

import collections
import contextlib
import decimal
import itertools
import json
import random
import socketserver
import threading
import time
from dataclasses import dataclass, field
from typing import Any

import programs
from programs import Declined, show

ENDS = {"value": 70, "broken": 12, "declined": 10, "unkeepable": 3, "hang": 5}


@dataclass
class Call:
    receipt: int
    pid: int
    execution: str
    attempt: str
    time: float
    end: str
    value: int

    def outcome(self) -> str:
        """Return what the program has to see if this call is the outcome of its step."""
        errors = {
            "declined": Declined(self.receipt, key="[hidden]"),
            "broken": ConnectionResetError(f"receipt {self.receipt}"),
        }
        return show(errors.get(self.end, [self.receipt, programs.VALUES[self.value]]))


@dataclass
class History:
    """What has happened to one step or question."""

    node: dict[str, Any] = field(default_factory=dict)
    calls: list[Call] = field(default_factory=list)
    seen: list[str] = field(default_factory=list)
    answers: list[str] = field(default_factory=list)  # results that a person gave
    agains: set[object] = field(default_factory=set)  # the attempts and errors to which a person said "again"


class World(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 128

    def __init__(self, seed: int) -> None:
        self.seed, self.lock = seed, threading.Lock()
        self.runs: dict[str, dict[str, History]] = collections.defaultdict(lambda: collections.defaultdict(History))
        self.receipts, self.caller = 0, 0
        self.called = threading.Event()
        world = self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(ConnectionError, json.JSONDecodeError):  # the caller was killed
                    self.wfile.write(json.dumps(world.hear(json.loads(self.rfile.readline()))).encode() + b"\n")

        super().__init__(("127.0.0.1", 0), Handler)

    def hear(self, message: dict[str, Any]) -> Any:
        with self.lock:
            history = self.runs[message["run"]][message.get("call") or message["saw"]]
            if "saw" in message:
                return history.seen.append(message["outcome"])
            chance = random.Random(f"{self.seed} {message['run']} {message['call']} {len(history.calls)}")
            [end] = chance.choices(list(ENDS), list(ENDS.values()))
            self.receipts, self.caller, history.node = self.receipts + 1, message["pid"], message["node"]
            receipt, value = self.receipts, chance.randrange(len(programs.VALUES))
            history.calls.append(
                Call(self.receipts, self.caller, message["execution"], message["attempt"], time.time(), end, value)
            )
        self.called.set()
        seconds = 3 * programs.TIMEOUT if end == "hang" else chance.uniform(0, 0.2)
        return {"end": end, "receipt": receipt, "value": value, "seconds": seconds}

    def reply(self, run: str, question: str, state: dict[str, Any], killed: set[int]) -> Any:
        """Return a person's answer, or None to wait because a living process has the receipt."""
        histories = self.runs[run]
        if question.startswith("Number for "):
            histories[question.split()[-1][:-1]].answers.append(show(answer := programs.Line(decimal.Decimal(7), (1,))))
            return answer
        if question.startswith("The run was set aside"):
            return "again"
        if question.startswith("The run has failed"):
            error = question.removeprefix("The run has failed: ").removesuffix(". Try it again?")
            guilty = [history for history in histories.values() if any(seen.split(" (")[0] == error for seen in history.seen)]
            assert len(guilty) == 1, f"{run}: no step has raised the error of: {question}"
            guilty[0].agains.add((error, json.dumps(state["steps"])))
            return "again"
        assert question.endswith("Answer with its result, or: again"), f"{run} asks without need: {question}"
        key = question.split("'")[1]
        history, attempt = histories[key], state["steps"][key].get("began")
        call = next((call for call in history.calls if call.attempt == attempt), None)
        if "has happened" in question:
            assert call, f"{run}: {question}"
            assert call.end == "unkeepable", f"{run}: {question}"
        elif call and call.pid not in killed and not (history.node["awaits"] and history.node["policy"]["timeout"]):
            return None
        if call and call.receipt % 2:
            history.answers.append(show(answer := [call.receipt, {"by a person"}]))
            return answer
        history.agains.add(attempt)
        return "again"

    def judge(self, run: str, program: list[dict[str, Any]], result: list[str], grants: list[tuple[float, int]]) -> None:
        """Compare a finished run with what was called and seen. ``grants`` says when which process got the run."""
        final = dict(item.split("=", 1) for item in result)
        assert list(final) == expected_keys(program, final), f"{run}: the result does not follow the program"
        assert self.runs[run].keys() == final.keys(), f"{run}: steps were called that the result lacks"
        for key, history in self.runs[run].items():
            try:
                judge_step(key, history, final[key], grants)
            except AssertionError as error:
                raise AssertionError(f"{run}, step {key}: {error}\n{history}\n{grants}") from None


def is_error(outcome: str) -> bool:
    return outcome.startswith(("Declined", "ConnectionResetError", "TimeoutError"))


def expected_keys(program: list[dict[str, Any]], final: dict[str, str]) -> list[str]:
    """Return the steps and questions to which a program comes with these outcomes."""
    keys: list[str] = []
    for node in program:
        keys += [key for branch in node.get("branches", ()) for key in expected_keys(branch, final)]
        keys += [node["question"]] if "question" in node else []
        for key in programs.keys_of(node) if "key" in node else ():
            keys += [key, *(expected_keys(node["handler"], final) if is_error(final.get(key, "")) else ())]
    return keys


def judge_so_far(history: History) -> set[str]:
    """Check what has to hold at every moment, and return the outcome that was seen and that no "again" has revoked."""
    revoked = {again[0] for again in history.agains if isinstance(again, tuple)}
    outcomes = {seen for seen in history.seen if seen.split(" (")[0] not in revoked}
    assert len(outcomes) <= 1, f"executions saw different outcomes: {history}"
    if history.calls and history.node["policy"]["once"]:
        assert len(history.calls) <= 1 + len(history.agains), f"a step with once was called again without an answer: {history}"
    return outcomes


def judge_step(key: str, history: History, final: str, grants: list[tuple[float, int]]) -> None:
    calls, policy = history.calls, history.node.get("policy", {})
    timed_out = f"TimeoutError: step {key!r} has not ended in {programs.TIMEOUT} s"
    possible = {*history.answers, *(call.outcome() for call in calls if call.end != "unkeepable"), timed_out}
    assert set(history.seen) <= possible, "the program saw what no call returned and no person answered"
    assert judge_so_far(history) <= {final}, "the result has another outcome than the program saw"
    assert len({call.attempt for call in calls} - {None}) == len(calls) or policy["timeout"], "a call was not recorded beforehand"
    if not calls or policy["once"]:
        return
    most = 1 + (5 if policy["retries"] is None else policy["retries"])
    assert max(collections.Counter(call.execution for call in calls).values()) <= most, "there were too many attempts"
    if policy["timeout"]:  # on a busy machine every attempt may time out, even before its call arrives
        return
    if final.startswith("ConnectionResetError"):
        assert len(calls) >= most, "the step gave up early"
    for first, second in itertools.pairwise(calls):
        if first.end in ("value", "hang") and first.pid == second.pid:
            since = max((at for at, pid in grants if pid == first.pid and at <= first.time), default=0)
            others = [pid for at, pid in grants if since <= at <= second.time and pid != first.pid]
            assert others, "a living process dropped a receipt, although no other process owned the run"
