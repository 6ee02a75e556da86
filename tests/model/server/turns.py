# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A run on the servers and in the reference, with the responses to its calls and their checks."""

from __future__ import annotations

import collections
import itertools
import math
from dataclasses import dataclass, field

from model.graphs.grammar import Part
from model.graphs.runs import Key, Run, key_of
from model.graphs.server import Server
from model.invariants import Invariant, Violation
from model.server.kit import UNUSUAL
from model.server.reader import Reader


@dataclass
class Turn:
    """A request that may start a run."""

    request: Part
    expected: Run = field(default_factory=Run)
    actual: Run = field(default_factory=Run)
    run_id: str = ""
    reader: Reader | None = None
    cancel: str = ""  # "interrupt" or "rollback"
    last_call: Key | None = None  # at which the run was cancelled
    # The workers that were paused during the run.
    former: list[Server] = field(default_factory=list)
    # The state rejects the spoiled result, so the reference must not return that result.
    is_rejected: bool = False

    @property
    def name(self) -> str:
        return f"run {self.request['number']}"

    @property
    def fails(self) -> bool:
        """Whether the run must end with an error.

        A waived question leaves the run's answer unused.
        """
        return bool(self.expected.outcome["error"] or self.request.get("waived"))

    def respond_to_reference(self, call: Part) -> Part:
        """Record a call of the reference.

        The reference halts where the servers must end a run that LangGraph would not end.
        """
        self.expected.calls.append(call)
        is_fatal = call["name"] == self.request.get("exit") or (
            self.is_rejected and call["name"] == self.request["spoil"]
        )
        return (
            {"failure": "halt"}
            if is_fatal or key_of(call) == self.last_call
            else self._respond(self.expected, call)
        )

    def respond_to_server(self, call: Part) -> Part:
        return (
            {"failure": "exit"}
            if call["name"] == self.request.get("exit")
            else self._respond(self.actual, call)
        )

    def _respond(self, run: Run, call: Part) -> Part:
        is_unusual = call["name"] in (self.request.get("spoil"), self.request.get("waived"))
        return run.respond(self.request, call) | ({"number": UNUSUAL} if is_unusual else {})


def check_order(turns: list[Turn]) -> None:
    """Check that the runs of a thread, in the order of their admission, have not overlapped."""
    for earlier, later in itertools.combinations([turn for turn in turns if not turn.cancel], 2):
        began = min((call["began"] for call in later.actual.calls), default=math.inf)
        ended = {
            key_of(call) for call in earlier.actual.calls if call.get("ended", math.inf) < began
        }
        if late := [call["name"] for call in earlier.actual.calls if key_of(call) not in ended]:
            raise Violation(
                Invariant.TURNS,
                "order",
                f"{later.name} has begun before {earlier.name} has finished {late}",
            )
    if any(turn.cancel and turn.actual.calls for turn in turns[1:]):
        raise Violation(
            Invariant.TURNS, "order", "a run has begun although it was cancelled in the queue"
        )


def check_repeats(turn: Turn, takeovers: int) -> None:
    """Allow each takeover, planned or not, to repeat one step of each graph and subgraph.

    A takeover excuses nothing else.
    """
    if turn.request["durability"] != "sync":  # the other modes may lose finished steps
        return
    made, wanted = (
        collections.Counter(map(key_of, run.calls)) for run in (turn.actual, turn.expected)
    )
    # The steps of the reference, by the namespace of their graph.
    repeated = collections.defaultdict[str, set[str]](set)
    for call in turn.expected.calls:
        # A key that a loop or a retry uses again identifies no step.
        if made[key_of(call)] > wanted[key_of(call)] == 1:
            repeated[""].add(call["checkpoint"])
            repeated[call["graph"]].add(call["step"])
    for graph, steps in repeated.items():
        if len(steps) > takeovers:
            message = (
                f"{turn.name} has repeated {len(steps)} steps of {graph or 'the root graph'} in "
                f"{takeovers} takeovers"
            )
            raise Violation(Invariant.ONCE, "repeated", message)
