# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the history that the world has recorded with the contract of durable runs."""

from __future__ import annotations

import collections
import itertools
import json
import math
from dataclasses import dataclass
from typing import Any

from model.cluster.history import SUCCESSES, Call, History
from model.cluster.programs import LONG_SLEEP, TIMEOUT, Node, keys_of


@dataclass
class Owners:
    """The processes that owned a run."""

    grants: list[tuple[float, int]]  # when each process got the claim
    killed: set[int]
    exits: dict[int, float]

    def may_lose(self, call: Call, repeat: Call | None) -> bool:
        """Report whether the result of a call may be lost.

        It may be lost if its process was killed, or lost the run while it was alive.
        """
        if call.pid in self.killed and not (repeat and repeat.pid == call.pid):
            return True
        start = max(
            (at for at, pid in self.grants if pid == call.pid and at <= call.time), default=0
        )
        end = min(repeat.time if repeat else math.inf, self.exits.get(call.pid, math.inf))
        return any(start <= at <= end and pid != call.pid for at, pid in self.grants)


def check_run(
    run: str,
    program: list[Node],
    final: dict[str, str],
    histories: dict[str, History],
    owners: Owners,
) -> None:
    """Check a finished run. ``final`` contains the outcomes that its result lists."""
    assert list(final) == expected_keys(program, final), (
        f"{run}: the result does not follow the program"
    )
    assert final.keys() <= histories.keys(), f"{run}: the result lists steps that no execution saw"
    for key, history in histories.items():
        try:
            check_invariants(history)
            if key in final:
                check_outcome(key, history, final[key])
                check_attempts(history, final[key])
                check_no_result_is_lost(history, final[key], owners)
                check_path(key, histories)
            elif history.calls:
                # Steps without a listed outcome: a race's competitors, and the step before a sleep.
                assert key.split()[0] in final, "a step was called that the result lacks"
                assert history.node["kind"] != "step", "a step was called that the result lacks"
        except AssertionError as error:
            raise AssertionError(f"{run}, step {key}: {error}\n{history}\n{owners}") from None


def expected_keys(program: list[Node], final: dict[str, str]) -> list[str]:
    """Return the steps and questions that a program reaches with these outcomes."""
    keys: list[str] = []
    for node in program:
        if node["kind"] == "branches":
            keys += [key for branch in node["branches"] for key in expected_keys(branch, final)]
        elif node["kind"] in ("step", "question"):
            for key in keys_of(node):
                has_failed = final.get(key, "").startswith(
                    ("Declined", "ConnectionResetError", "TimeoutError")
                )
                keys += [key, *(expected_keys(node["handler"], final) if has_failed else ())]
        elif node["kind"] != "block":
            keys.append(node["key"])
    return keys


def valid_outcomes(history: History) -> set[str]:
    """Return the outcomes that executions saw, except errors that a person has had retried."""
    retried = {retry[0] for retry in history.retries if isinstance(retry, tuple)}
    return {seen for seen in history.seen if seen.split(" (")[0] not in retried}


def check_invariants(history: History) -> None:
    """Check the conditions that hold at every moment."""
    calls = history.calls
    assert len(valid_outcomes(history)) <= 1, f"executions saw different outcomes: {history}"
    assert len({*history.paths, *(call.item for call in calls)}) <= 1, (
        f"an execution left a path that was acted on: {history}"
    )
    if history.node.get("policy", {}).get("once"):
        assert len(calls) <= 1 + len(history.retries), (
            f"a step with once was repeated without an answer: {history}"
        )
    if history.sleeps and calls:
        assert calls[0].time >= min(history.sleeps) + LONG_SLEEP, f"a sleep ended early: {history}"


def check_outcome(key: str, history: History, final: str) -> None:
    assert valid_outcomes(history) <= {final}, (
        "the result has a different outcome than the program saw"
    )
    if history.node.get("kind") == "twins":
        receipts = set(json.loads(final)) & {call.receipt for call in history.calls}
        assert len(receipts) == history.node["times"], (
            "identical calls did not each get a result of their own"
        )
        return
    possible = {
        *history.answers,
        *(
            call.outcome()
            for call in history.calls
            if call.end not in ("unrecordable", "interrupted")
        ),
    }
    possible.add(f"TimeoutError: step {key!r} timed out after {TIMEOUT} s")
    assert set(history.seen) <= possible, (
        "the program saw an outcome that no call returned and no person gave for it"
    )


def check_attempts(history: History, final: str) -> None:
    if history.node.get("kind") != "step":
        return
    calls, policy = history.calls, history.node["policy"]
    assert len({call.attempt for call in calls} - {None}) == len(calls) or policy["timeout"], (
        "a call was not recorded beforehand"
    )
    if policy["once"]:
        return
    max_attempts = 1 + (5 if policy["retries"] is None else policy["retries"])
    assert max(collections.Counter(call.execution for call in calls).values()) <= max_attempts, (
        "there were too many attempts"
    )
    # An attempt may time out before its call arrives.
    if final.startswith("ConnectionResetError") and not policy["timeout"]:
        assert len(calls) >= max_attempts, "the step gave up early"


def check_failures(
    run: str, records: dict[str, dict[str, Any]], histories: dict[str, History]
) -> None:
    """Check that no attempt that a shutdown interrupted has used up a retry."""
    for key, history in histories.items():
        if history.node.get("kind") == "step" and not history.node["policy"]["timeout"]:
            failures = sum(call.end in ("broken", "declined") for call in history.calls)
            assert records[key].get("failures", 0) <= failures, (
                f"{run}, step {key}: an interruption counts as a failure: {history}"
            )


def check_no_result_is_lost(history: History, final: str, owners: Owners) -> None:
    """Check that no successful call was needlessly repeated or left to a person.

    That must also hold after SIGTERM.
    """
    if history.node.get("policy", {}).get("timeout"):  # on a busy machine any attempt may time out
        return
    lost: list[tuple[Call, Call | None]] = [(call, None) for call in history.doubts]
    if history.node.get("kind") == "twins":
        lost += [(call, None) for call in history.calls if call.receipt not in json.loads(final)]
    else:
        lost += itertools.pairwise(history.calls)
    for call, repeat in lost:
        assert call.end not in SUCCESSES or owners.may_lose(call, repeat), (
            f"the result of call {call.receipt} was dropped"
        )


def check_path(key: str, histories: dict[str, History]) -> None:
    """Check that the winner of a race is a call of one of its competitors."""
    calls = [
        call
        for name in (f"{key} first", f"{key} second")
        if name in histories
        for call in histories[name].calls
    ]
    possible = {
        "timeout",
        "sleep",
        *(f"step {call.receipt}" for call in calls if call.end in SUCCESSES),
    }
    assert set(histories[key].paths) <= possible, "a race was won by a result that no call returned"
