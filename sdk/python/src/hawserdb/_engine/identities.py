# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the record of each operation of a run in format 4.

These are rules 1 to 3 of docs/reference/replay.md.
"""

from __future__ import annotations

import math
from collections.abc import Container

from .agents import Agents
from .branches import Branches, set_follows
from .calls import Calls, Doubt
from .commands import ReadClock
from .events import Flow, Time
from .expected import Expected
from .journal import add_fields, recorded_with, short_digest
from .keys import Keys
from .operation import AgentStep, Deadline, Kind, Operation
from .program import TaskView
from .records import (
    Field,
    Records,
    StepRecord,
    has_message,
    has_outcome,
    is_keyless_call,
    is_keyless_wait,
    is_lent,
    only,
    was_cancelled,
    without,
)
from .scope import Scope, StepState, ask_to_continue, ask_to_keep
from .waits import Identity, Waits, deadline_of, field_of, identity_of

# When a replay matches an operation with a record, these fields keep their recorded values instead
# of being computed again.
LOCATION: tuple[Field, ...] = ("anchor", "place", "wait", "since", "lent", "follows")


class Identities:
    """Matches the operations of a workflow, or those nested in one step, with their records."""

    def __init__(self, scope: Scope, records: Records, stale_handlers: Container[str]) -> None:
        self._scope = scope
        self._journal = scope.journal
        self._is_replay = bool(records)
        self._last_key = [*records][-1] if records else None
        calls = {key: record for key, record in records.items() if "fn" in record}
        self.calls = Calls(scope, calls, stale_handlers)
        self._waits = Waits(scope, records, stale_handlers)
        messages = [key for key, record in records.items() if has_message(record)]
        effects = [*self.calls.binding(), *filter(self._waits.is_binding, messages)]
        expected = (
            key for key in effects if not (key in stale_handlers or was_cancelled(records[key]))
        )
        self.expected = Expected(scope, records, expected)
        self.agents = Agents(scope, records, scope.recorded_entries())
        self.keys = Keys(scope, records, stale_handlers)
        self.branches = Branches(scope, records, self.calls, self._waits)
        # For each new sleep or receive, the keys of the recorded sleeps or receives that a deploy
        # may have changed into it.
        self._replaceable: dict[StepState, list[str]] = {}
        # The sleeps and receives that use a similar record because no record matched exactly, by
        # that record's identity.
        self._borrowers: dict[Identity, list[StepState]] = {}

    def identify(self, step: StepState) -> bool:
        """Give a step its exactly matching record or a new key, and report whether that worked.

        If not, the step may get a similar record once the workflow is idle.
        """
        self._describe(step)
        op = step.op
        if op.agent:
            return self._identify_in_agent(step, op.agent)
        if op.has_key:
            step.plain_key = self._named_key(step)
            key = self.keys.reach(step.plain_key, op)
        elif not self._is_replay:
            key = ""
        elif op.is_wait:
            key = self._waits.own(op, identity_of(step.base)) or self._reclaim(step)
        else:
            key = self.calls.own(op, step.base.get("anchor", ""))
        if self._is_replay:
            if op.is_wait and not self._journal.step(key):
                self._note_replaceable(step)
            if not key and (op.has_key or self.similar(step, None)):
                return False
        self.bind(step, key)
        return True

    def _identify_in_agent(self, step: StepState, agent: AgentStep) -> bool:
        step.plain_key = self._scope.prefix + agent.key
        if self.agents.has_own_records(agent, step.op):
            self._bind_in_agent(step, agent, self.agents.next_key(agent))
        elif self.agents.similar(agent, step.op):
            return False
        else:
            self._bind_in_agent(step, agent, "")
        return True

    def _bind_in_agent(self, step: StepState, agent: AgentStep, match: str) -> None:
        scope = self._scope
        key, step.base["agent"] = self.agents.take(agent, match)
        if key in scope.shared.running:  # an earlier attempt of the outer step has left it running
            raise scope.key_conflict(key)
        uses, _ = scope.seen.get(step.plain_key, (0, ""))
        self.bind(step, key or scope.new_key(agent.key))
        scope.seen[step.plain_key] = uses + 1, step.op.args

    def _note_replaceable(self, step: StepState) -> None:
        point = self.branches.point(step.op.previous)
        anchors = self.branches.nearby(point.anchor, None, includes_free=True)
        if keys := self._waits.replaceable(step.op, anchors, point.place):
            self._replaceable[step] = keys

    def _describe(self, step: StepState) -> None:
        """Add the fields that identify and locate an operation in format 4 to ``step.base``."""
        op, base = step.op, step.base
        base["lead"] = self.branches.locate(
            base, op.previous, op.branch, is_side=op.is_side, is_wait=op.is_wait
        )
        set_follows(base, op.branch.follows)
        owner = op.agent.call.branch if op.agent else op.branch
        if owner.input:
            base["input"] = owner.input
        if self._is_replay:
            self.calls.note_reached(op)
        if op.is_wait:
            base["line"] = op.line
        else:
            base["fn"] = op.function
        if op.portable and op.portable != op.spelling:
            base["portable"] = list(op.portable)
        if not op.has_key and op.is_wait:
            base["wait"] = field_of(op)
        elif not op.has_key:
            base["call"] = True
        if op.once:
            base["once"] = True
        if len(op.origin.namesakes) > 1:
            others = (name for name in op.origin.namesakes if name != op.function)
            base["others"] = [short_digest(name) for name in others]
        if op.origin.state:
            base["state"] = [op.origin.owner, op.origin.state]
        if _needs_code_digest(op):
            base["code"] = self._scope.shared.program.digest

    def _named_key(self, step: StepState) -> str:
        """Return the key for the name that the workflow gives a step.

        Apostrophes are appended if the engine has already used that name for a keyless operation.
        """
        key = self._scope.prefix + step.op.name
        while record := self._journal.step(key):
            is_other_call = is_keyless_call(record) and record["fn"] != step.op.function
            if not (is_keyless_wait(record) or is_other_call):
                break
            key += "'"
        return key

    def similar(self, step: StepState, tasks: TaskView | None) -> str:
        """Return the key of an unused record that resembles a step, or an empty string.

        Records that may belong to queued tasks, such as those behind a semaphore, are left out.
        """
        op = step.op
        if op.agent:
            return self.agents.similar(op.agent, op)
        if op.has_key:
            return self.keys.choose(step.plain_key, op.branch).name
        if not op.is_wait:
            return self.calls.similar(op, step.base.get("anchor", ""), tasks)
        point = self.branches.point(op.previous)
        identity = identity_of(step.base)
        for includes_free in (False, True):
            anchors = self.branches.nearby(point.anchor, tasks, includes_free=includes_free)
            if key := self._waits.similar(op, identity, anchors, point.place):
                return key
        return ""

    def doubt(self, step: StepState) -> Doubt | None:
        """Return the unused records that a new step or child may replace, if there are any."""
        doubt = self.calls.doubt(step.op, step.base.get("anchor", ""))
        if not (doubt and step.op.agent and self.agents.has_begun(step.op.agent)):
            return doubt
        # With unchanged code, the equal tool calls of other agents are no reason to ask.
        keys = [
            key
            for key in doubt.keys
            if not (key in self.expected and "agent" in self._scope.records[key])
        ]
        return Doubt(keys) if keys else None

    def is_certain(self, step: StepState) -> bool:
        """Report whether no other task or thread will need the record from :meth:`similar`."""
        if step.op.agent:
            return self.agents.is_certain(step.op.agent)
        return step.op.has_key and self.keys.choose(step.plain_key, step.op.branch).is_certain

    def bind(self, step: StepState, key: str) -> None:
        """Give a step the record with a key. If ``key`` is empty, give the step a new key."""
        self._scope.take(step, key or self._scope.new_key(step.op.name))
        if step.plain_key and key != step.plain_key:
            step.base["repeat"] = True
        if record := step.record:
            self.calls.take(key)
            self._waits.take(key)
            self.expected.discard(key)
            step.base = without(step.base, *LOCATION) | only(record, *LOCATION)
        self._scope.reach(step.key, step.base["lead"], is_handler=bool(step.op.handles))

    def borrow(self, step: StepState, key: str) -> None:
        """Give a step the similar record ``key``, or a new key if ``key`` is empty."""
        op = step.op
        if op.agent:
            self._bind_in_agent(step, op.agent, key)
            return
        self.bind(step, self.keys.take(step.plain_key, op, key) if op.has_key else key)
        if key and op.is_wait and not op.has_key:
            self._borrowers.setdefault(identity_of(step.record), []).append(step)

    def _identity_of(self, step: StepState) -> Identity:
        return self.branches.point(step.op.previous).anchor, *field_of(step.op)

    def _reclaim(self, step: StepState) -> str:
        """Give a sleep or receive a copy of its own record, and return the copy's key.

        That is needed if a sleep or receive that a deploy has added was reached first, and took the
        record because it is similar. The added operation keeps the original. Return an empty string
        if no such operation is using the record.
        """
        borrowers = self._borrowers.get(identity_of(step.base))
        if not borrowers:
            return ""
        borrower = borrowers.pop(0)
        record = borrower.record
        key = self._scope.new_key(step.op.name)
        anchor = self.branches.point(borrower.op.previous).anchor
        own_identity: StepRecord = {"anchor": anchor, "wait": field_of(borrower.op)}
        borrower.base = without(borrower.base, "lent") | own_identity
        self._journal.put(borrower.key, without(record, "lent") | own_identity)
        if is_lent(record):  # the end is the added operation's, so copy only the start
            copy = step.base | only(record, "place", "since")
        else:
            copy = without(record, "after", "timers")
            if has_message(record):
                copy["shared"] = True
        self._journal.put(key, copy)
        return key

    def replaced_by(self, step: StepState) -> list[str]:
        """Return the keys of the unused records that may be this sleep or receive in older code."""
        return [key for key in self._replaceable.get(step, ()) if self._waits.is_binding(key)]

    def excuse(self, key: str) -> None:
        """Record that a person lets new operations run although a recorded one was not reached.

        If the workflow reaches the recorded operation later, that operation still gets its record.
        """
        self.calls.excuse(key)
        self._waits.excuse(key)
        self.expected.discard(key)
        add_fields(self._journal, key, {"optional": True})

    def move_wait(self, key: str, step: StepState) -> Flow[None]:
        """Move the record ``key`` to a new sleep or receive that a person has declared the same."""
        record = self._journal.step(key) or {}
        self._waits.take(key)
        self.expected.discard(key)
        # If the workflow gave the recorded sleep or receive a key, keep the whole record under that
        # key too, in case a rollback of the code uses the key again.
        remainder = record
        if is_keyless_wait(record):
            remainder = only(record, "args", "lead", "in") | {"result": None}
        self._journal.put(key, remainder | {"optional": True})
        self._journal.put(step.key, record)
        step.base |= only(record, "place", "since")
        if is_keyless_wait(step.base) and is_keyless_wait(record) and not has_message(record):
            yield from self._change_deadline(step)
        moved = without(step.record, *LOCATION, "line", "repeat", "side", "branch", "timers")
        self._journal.put(step.key, moved | step.base)

    def adjust(self, step: StepState) -> Flow[None]:
        """Adapt a keyless sleep's or receive's record to the call that a replay matched with it.

        After a deploy, the call may have another duration or position than the record.
        """
        record, journal = step.record, self._journal
        if "shared" in record:
            question = recorded_with(step.key, "a message that an added receive has got too")
            is_kept = yield from ask_to_keep(question)
            step.base.pop("since", None)
            journal.put(step.key, without(record, "shared") if is_kept else step.base.copy())
        elif identity_of(record) == self._identity_of(step):
            if is_lent(record) and not has_outcome(record):
                del step.base["lent"]
                journal.put(step.key, without(record, "lent", "next"))
        elif has_message(record):
            if self._is_overtaken(step) and "reordered" not in record:
                yield ask_to_continue(
                    f"The program has changed: step {step.key!r} gets an older message "
                    "than the receive before it. Continue?"
                )
                add_fields(journal, step.key, {"reordered": True})
        else:
            yield from self._change_deadline(step)
            if not has_outcome(step.record):
                step.base["lent"] = True
                add_fields(journal, step.key, {"lent": True})

    def _is_overtaken(self, step: StepState) -> bool:
        """Report whether the previous operation in a receive's task has got a newer message."""
        previous = self._journal.step(step.op.previous) or {}
        return previous.get("sent", 0) > step.record.get("sent", math.inf)

    def _change_deadline(self, step: StepState) -> Flow[None]:
        """Apply a wait's changed duration to its record.

        A longer wait counts from the recorded start. A shorter wait ends by the recorded deadline.
        """
        record = step.record
        old = deadline_of(record)
        new = step.op.deadline or Deadline(math.inf)
        since = record.get("since")
        # An absolute time stays as recorded. If the workflow computes it from the current time,
        # every replay would postpone it.
        if since is None or (new.is_time and old.is_time):
            return
        is_followed = self._last_key != step.key or self.branches.last_question >= record["place"]
        is_final = has_outcome(record) and is_followed
        if new(since) > old(since) and not is_final:
            self._journal.put(step.key, step.base.copy())
        elif new(since) < old(since) and not has_outcome(record):
            time: Time = yield ReadClock()
            due = min(new(time.now), record.get("next", old(since)))
            add_fields(self._journal, step.key, {"next": due})


def _needs_code_digest(op: Operation) -> bool:
    """Report whether a replay rule depends on the source file that has recorded an operation."""
    if op.is_side or op.kind is Kind.RECEIVE:
        return True
    return op.kind is (Kind.SLEEP if op.has_key else Kind.STEP)
