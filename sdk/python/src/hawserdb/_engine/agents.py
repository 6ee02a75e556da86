# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the records of the steps of agents, in format 4.

This is the second invariant of docs/reference/replay.md. The first step of an agent's call selects
a recorded call, and all later steps get only the records of that call. Keys play no part in this.
Stored records that name no call go to the steps with their keys in the order of arrival.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Mapping
from dataclasses import dataclass, field

from .journal import add_fields, drop_fields
from .labels import ANY, MAIN, UNNUMBERED, Branch
from .operation import AgentCall, AgentStep, Operation
from .records import AgentPlace, Records, is_keyless_call
from .scope import Scope, numbered
from .state import AskedEntry


@dataclass(eq=False)
class _Call:
    """A recorded or new call of an agent."""

    name: str
    number: int
    branch: str
    keys: dict[str, str] = field(default_factory=dict)  # the keys of its records, by step name
    questions: list[str] = field(default_factory=list)  # the short names of its approvals
    uses: collections.Counter[str] = field(default_factory=collections.Counter)  # by step name
    is_free: bool = True
    is_disowned: bool = False
    first_step: AgentStep | None = None  # in this execution

    @property
    def label(self) -> str:
        return Branch(self.branch).label

    def next_name(self, step: AgentStep) -> str:
        return numbered(step.name, self.uses[step.name] + 1)

    def place(self, step: str) -> AgentPlace:
        return {"name": self.name, "call": self.number, "branch": self.branch, "step": step}


class Agents:
    """Matches the calls of agents in one scope with the recorded calls."""

    def __init__(self, scope: Scope, records: Records, entries: Mapping[str, AskedEntry]) -> None:
        self._scope = scope
        self._records = records
        self._recorded: dict[int, _Call] = {}
        # The recorded calls by agent, step name and digest of that step's arguments.
        self._by_request: dict[tuple[str, ...], list[_Call]] = collections.defaultdict(list)
        for key, record in records.items():
            if place := record.get("agent"):
                call = self._call_at(place)
                call.keys[place["step"]] = key
                self._by_request[call.name, place["step"], _first(record["args"])].append(call)
        for name, entry in entries.items():
            if place := entry.get("agent"):
                self._call_at(place).questions.append(name)
        # The free calls in their order, by agent, and by agent and label.
        self._free: dict[tuple[str, ...], dict[_Call, None]] = collections.defaultdict(dict)
        for _, call in sorted(self._recorded.items()):
            self._free[call.name,][call] = self._free[call.name, call.label][call] = None
        self._numbers = itertools.count(max(self._recorded, default=0) + 1)
        # For each label, the number of its recorded calls minus the calls that it has begun.
        self._remaining = collections.Counter(call.label for call in self._recorded.values())
        # For each call that has begun, whether its branch has recorded a call at that position.
        self._has_position: dict[AgentCall, bool] = {}
        # The labels of the branches of those calls, by their first steps.
        self._requested: dict[tuple[str, ...], set[str]] = {}
        self._bound: dict[AgentCall, _Call] = {}
        self._ownerless: dict[str, list[str]] | None = None

    def _call_at(self, place: AgentPlace) -> _Call:
        number = place["call"]
        if number not in self._recorded:
            self._recorded[number] = _Call(place["name"], number, place["branch"])
        return self._recorded[number]

    def _branch_of(self, call: AgentCall) -> Branch:
        """Return the caller's branch. Inside of the agent's own steps, that is the main branch."""
        return call.branch if call.outer == self._scope.outer else Branch()

    def _ownerless_keys(self, step: AgentStep) -> list[str]:
        """Return the free records under a step's key that name no call of an agent."""
        if self._ownerless is None:
            self._ownerless = collections.defaultdict(list)
            for key in sorted(self._records, key=self._scope.parse_key):
                if not ("agent" in self._records[key] or is_keyless_call(self._records[key])):
                    self._ownerless[self._scope.parse_key(key)[1]].append(key)
        return self._ownerless.get(step.key, [])

    def _own(self, call: AgentCall) -> _Call | None:
        """Return the call's match, or else the next free call of that agent in its branch."""
        free = self._free.get((call.name, self._branch_of(call).label), ())
        return self._bound.get(call) or next(iter(free), None)

    def next_key(self, step: AgentStep) -> str:
        """Return the key of the record that a step will get, or an empty string."""
        call = self._own(step.call)
        key = call.keys.get(call.next_name(step)) if call else None
        return key or next(iter(self._ownerless_keys(step)), "")

    def has_own_records(self, step: AgentStep, op: Operation) -> bool:
        """Note that a step is reached, and report whether its call's records are certain."""
        if step.call in self._bound:
            return True
        self._begin(step.call)
        self._requested.setdefault(_request_of(step, op), set()).add(step.call.branch.name)
        own = self._own(step.call)
        if own and step.name in own.keys:
            return op.has_args_of(self._records[own.keys[step.name]], self._scope.shared.program)
        return False

    def _begin(self, call: AgentCall) -> None:
        if call not in self._has_position:
            label = self._branch_of(call).label
            self._has_position[call] = self._remaining[label] > 0
            self._remaining[label] -= 1

    def similar(self, step: AgentStep, op: Operation) -> str:
        """Return the key of a record of the call that a first step should select, or else "".

        A call with an equal first step is best. After it come the next call of the same branch,
        and calls of older code; a person is then asked about the differing arguments.
        """
        if step.call in self._bound or self._ownerless_keys(step):
            return ""
        label = self._branch_of(step.call).label
        equal = self._by_request.get(_request_of(step, op), [])
        for call in sorted(equal, key=lambda call: (call.label != label, call.number)):
            if call.is_free and not self._is_reserved(call, step.call):
                return call.keys[step.name]
        own = self._free.get((step.call.name, label), {}) if label != UNNUMBERED else {}
        for call in itertools.chain(own, self._free.get((step.call.name,), ())):
            key = call.keys.get(step.name) or next(iter(call.keys.values()), "")
            if (
                not key
                or (call.name, step.name, _first(self._records[key]["args"])) in self._requested
            ):
                continue
            if call in own or not (self._has_same_code(call) or self._is_reserved(call, step.call)):
                return key
        return ""

    def _has_same_code(self, call: _Call) -> bool:
        revision = self._scope.shared.revision
        return any(revision.has_reached(self._records[key]) for key in call.keys.values())

    def _is_reserved(self, call: _Call, caller: AgentCall) -> bool:
        """Report whether a call without a record has overtaken the writer of a recorded call."""
        branch = self._branch_of(caller)
        if self._has_position[caller] or call.label in (branch.label, ANY):
            return False
        if call.label in branch.ended or self._remaining[call.label] <= 0:
            return False
        is_parallel = call.label in branch.running and call.label not in branch.lineage
        return is_parallel or self._has_same_code(call)

    def is_certain(self, step: AgentStep) -> bool:
        """Report whether no other branch will need the call from :meth:`similar`."""
        calls = self._free.get((step.call.name,), ())
        return self._branch_of(step.call).label == MAIN and all(
            call.label == MAIN for call in calls
        )

    def take(self, step: AgentStep, match: str) -> tuple[str, AgentPlace]:
        """Return the key of a step's record, or "" if the step is new, and the field "agent".

        A first step selects the call of the record ``match``, or a new call if that is empty.
        """
        if step.call not in self._bound:
            self._bind(step.call, self._call_at(self._records[match]["agent"]) if match else None)
        call = self._bound[step.call]
        call.first_step = call.first_step or step
        name = call.next_name(step)
        call.uses[step.name] += 1
        key = call.keys.get(name, "")
        if not key and (ownerless := self._ownerless_keys(step)):
            key = ownerless.pop(0)
        return key, call.place(name)

    def _bind(self, caller: AgentCall, call: _Call | None) -> None:
        if call:
            del self._free[call.name,][call], self._free[call.name, call.label][call]
            call.is_free = False
        branch = self._branch_of(caller)
        self._bound[caller] = call or _Call(caller.name, next(self._numbers), branch.name)

    def place_of_approval(self, step: AgentStep) -> AgentPlace:
        """Return the field "agent" for the question whether a tool call may run."""
        if step.call not in self._bound:  # a resumed agent can begin with a tool call
            self._begin(step.call)
            self._bind(step.call, self._own(step.call))
        return self._bound[step.call].place(step.name)

    def has_begun(self, step: AgentStep) -> bool:
        """Report whether a step's call has reached another step before it."""
        return self._bound[step.call].first_step is not step

    def rivals(self, step: AgentStep, op: Operation) -> list[int]:
        """Return the numbers of the calls that a first step may have mixed up with its own."""
        call = self._bound[step.call]
        is_new = call.number not in self._recorded
        if is_new or call.label == ANY or self.has_begun(step):
            return []
        equal = self._by_request.get(_request_of(step, op), [])
        if call.label == self._branch_of(step.call).label != UNNUMBERED:
            own = self._records.get(call.keys.get(step.name, ""), {})
            firsts = (self._records[each.keys[step.name]] for each in equal)
            if call.is_disowned or not step.call.branch.is_displaced(own, firsts):
                return []
        writers = {each.branch for each in equal}
        takers = self._requested.get(_request_of(step, op), ())
        return [each.number for each in equal] if len(writers) > 1 or len(takers) > 1 else []

    def disown(self, numbers: list[int]) -> None:
        """Record that a person lets any branch take the calls with these numbers."""
        for call in map(self._recorded.__getitem__, numbers):
            if call.is_free:
                del self._free[call.name, call.label][call]
                self._free[call.name, ANY][call] = None
            self._relabel(call, ANY)
            call.is_disowned = True
            for key in call.keys.values():
                drop_fields(self._scope.journal, key, "input")

    def settle(self, step: AgentStep) -> str:
        """Give a step's call the label of its present branch, and return the call's label."""
        call = self._bound[step.call]
        label = self._branch_of(step.call).label
        if label not in (UNNUMBERED, call.label):
            self._relabel(call, label)
        return call.branch

    def _relabel(self, call: _Call, label: str) -> None:
        journal = self._scope.journal
        call.branch = label
        for name, key in call.keys.items():
            add_fields(journal, key, {"agent": call.place(name)})
        for name in call.questions:
            place = call.place(journal.about["asked"][name]["agent"]["step"])
            journal.note_asked(name, {"agent": place})


def _first(digests: str) -> str:
    return digests.partition(" ")[0]


def _request_of(step: AgentStep, op: Operation) -> tuple[str, ...]:
    return step.call.name, step.name, _first(op.args)
