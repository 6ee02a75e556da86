# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives each operation of a run in format 4 its record: rules 1 to 3 of docs/reference/replay.md."""

from __future__ import annotations

import math
from collections.abc import Container

from . import kinds
from .branches import Branches
from .calls import Calls
from .commands import Ask, ReadClock
from .events import Flow
from .journal import (
    KEEP_OR_AGAIN,
    Records,
    add_fields,
    has_outcome,
    only,
    recorded_with,
    short_digest,
    without,
)
from .keys import Keys
from .operation import Deadline, Kind, Program
from .scope import Scope, Step
from .waits import Identity, Waits, deadline_of, field_of, has_message, identity_of

LOCATION = (
    "anchor",
    "place",
    "wait",
    "since",
    "lent",
)  # the fields that a record keeps, whichever operation takes it


class Identities:
    """Matches operations with the records of one scope."""

    def __init__(self, scope: Scope, records: Records, dormant: Container[str]) -> None:
        self._scope, self._journal, self._last = scope, scope.journal, [*records][-1:]
        self.calls = Calls(
            scope, {key: record for key, record in records.items() if "fn" in record}, dormant
        )
        self._waits = Waits(scope, records, dormant)
        self.keys = Keys(scope, records, dormant)
        self.branches = Branches(scope, records, self.calls, self._waits)
        self._replaceable: dict[
            Step, list[str]
        ] = {}  # the records that each wait without one may replace
        self._borrowers: dict[Identity, list[Step]] = {}  # by the identity of the borrowed record

    def identify(self, step: Step) -> bool:
        """Give a step its own record or a new key. Return False if it may get a similar record when the program is idle."""
        self._describe(step)
        op = step.op
        if op.has_key:
            step.plain_key = self._named_key(step)
            key = self.keys.reach(step.plain_key, op)
        elif not self._last:
            key = ""
        elif op.is_wait:
            key = self._waits.own(op, identity_of(step.base)) or self._reclaim(step)
        else:
            key = self.calls.own(op, step.base.get("anchor", ""))
        if self._last and op.is_wait and not self._journal.step(key):
            point = self.branches.point(op.previous)
            anchors = self.branches.nearby(point.anchor, None, includes_free=True)
            if keys := self._waits.replaceable(op, anchors, point.place):
                self._replaceable[step] = keys
        if not key and self._last and (op.has_key or self.similar(step, None)):
            return False
        self.bind(step, key)
        return True

    def _describe(self, step: Step) -> None:
        op, base = step.op, step.base
        base |= self.branches.locate(op.previous, op.branch, is_side=op.is_side, is_wait=op.is_wait)
        if self._last:
            self.calls.note_reached(op)
        base |= {"line": op.line} if op.is_wait else {"fn": op.function}
        if op.portable and op.portable != op.spelling:
            base["portable"] = list(op.portable)
        if not op.has_key:
            base |= {"wait": field_of(op)} if op.is_wait else {"call": True}
        if op.once:
            base["once"] = True
        if len(op.origin.namesakes) > 1:
            base["others"] = [
                short_digest(name) for name in op.origin.namesakes if name != op.function
            ]
        if op.origin.state:
            base["state"] = [op.origin.owner, op.origin.state]
        if (
            op.is_side
            or op.kind is Kind.RECEIVE
            or op.kind is (Kind.SLEEP if op.has_key else Kind.STEP)
        ):
            base["code"] = self._scope.shared.code.digest

    def _named_key(self, step: Step) -> str:
        """Return the key for the program's name of a step. It differs if an operation without a key has got that name."""
        key = self._scope.prefix + step.op.name
        while (record := self._journal.step(key)) and (
            "wait" in record or ("call" in record and record["fn"] != step.op.function)
        ):
            key += "'"
        return key

    def similar(self, step: Step, program: Program | None) -> str:
        """Return the free record that a step without its own would take. Queued tasks keep the records that may be theirs."""
        op = step.op
        if op.has_key:
            return self.keys.choose(step.plain_key, op.branch).name
        if not op.is_wait:
            return self.calls.similar(op, step.base.get("anchor", ""), program)
        point, identity = self.branches.point(op.previous), identity_of(step.base)
        searches = (
            self.branches.nearby(point.anchor, program, includes_free=is_wide)
            for is_wide in (False, True)
        )
        return next(
            filter(
                None,
                (self._waits.lender(op, identity, anchors, point.place) for anchors in searches),
            ),
            "",
        )

    def is_certain(self, step: Step) -> bool:
        """Report whether no other branch will take the result of :meth:`similar`."""
        return step.op.has_key and self.keys.choose(step.plain_key, step.op.branch).is_certain

    def bind(self, step: Step, key: str) -> None:
        """Give a step a record, or else a new key."""
        self._scope.take(step, key or self._scope.new_key(step.op.name))
        if step.plain_key and key != step.plain_key:
            step.base["repeat"] = True
        if record := step.record:
            self.calls.take(key)
            self._waits.take(key)
            step.base = without(step.base, *LOCATION) | only(record, *LOCATION)
        self._scope.reach(step.key, step.base["lead"], is_handler=bool(step.op.handles))

    def lend(self, step: Step, key: str) -> None:
        """Give a step the result of :meth:`similar`."""
        self.bind(step, self.keys.take(step.plain_key, step.op, key) if step.op.has_key else key)
        if key and step.op.is_wait and not step.op.has_key:
            self._borrowers.setdefault(identity_of(step.record), []).append(step)

    def _identity_of(self, step: Step) -> Identity:
        return self.branches.point(step.op.previous).anchor, *field_of(step.op)

    def _reclaim(self, step: Step) -> str:
        """If an added wait has borrowed the record of a wait, leave it to the borrower, and return the key of a copy."""
        if not (borrowers := self._borrowers.get(identity_of(step.base))):
            return ""
        borrower, key = borrowers.pop(0), self._scope.new_key(step.op.name)
        record, (anchor, *wait) = borrower.record, self._identity_of(borrower)
        borrower.base = without(borrower.base, "lent") | {"anchor": anchor, "wait": wait}
        self._journal.put(borrower.key, without(record, "lent") | {"anchor": anchor, "wait": wait})
        if "lent" in record:  # its outcome is the borrower's
            self._journal.put(key, step.base | only(record, "place", "since"))
        else:
            self._journal.put(
                key,
                without(record, "after", "timers")
                | ({"shared": True} if has_message(record) else {}),
            )
        return key

    def replaced_by(self, step: Step) -> list[str]:
        """Return the free records that a new wait may replace."""
        return [key for key in self._replaceable.get(step, ()) if self._waits.is_binding(key)]

    def excuse(self, key: str) -> None:
        """Record that a person allows new operations to replace a record. It stays for the operation that it belongs to."""
        self.calls.excuse(key)
        self._waits.excuse(key)
        add_fields(self._journal, key, optional=True)

    def move_wait(self, key: str, step: Step) -> Flow[None]:
        """Make a free record the record of a new wait, because a person has decided that they are the same."""
        record = self._journal.step(key) or {}
        self._waits.take(key)
        kept = (
            only(record, "args", "lead", "in") | {"result": None} if "wait" in record else record
        )  # a rollback restores its key
        self._journal.put(key, kept | {"optional": True})
        self._journal.put(step.key, record)
        step.base |= only(record, "place", "since")
        if "wait" in step.base and "wait" in record and not has_message(record):
            yield from self._change_deadline(step)
        self._journal.put(
            step.key,
            without(step.record, *LOCATION, "line", "repeat", "side", "branch", "timers")
            | step.base,
        )

    def adjust(self, step: Step) -> Flow[None]:
        """Make the record of a wait fit the wait that has taken it."""
        record, journal = step.record, self._journal
        if "shared" in record:
            answer = yield Ask(
                kinds.MISMATCH,
                recorded_with(step.key, "a message that an added receive has got too"),
                KEEP_OR_AGAIN,
            )
            step.base.pop("since", None)
            journal.put(
                step.key, without(record, "shared") if answer.word == "keep" else dict(step.base)
            )
        elif identity_of(record) == self._identity_of(step):
            if "lent" in record and not has_outcome(record):
                del step.base["lent"]
                journal.put(step.key, without(record, "lent", "next"))
        elif has_message(record):
            if self._is_overtaken(step) and "reordered" not in record:
                yield Ask(
                    kinds.CHANGED,
                    f"The program has changed: step {step.key!r} gets an older message than the receive before it. Continue?",
                    ["continue"],
                )
                add_fields(journal, step.key, reordered=True)
        else:
            yield from self._change_deadline(step)
            if not has_outcome(step.record):
                step.base["lent"] = True
                add_fields(journal, step.key, lent=True)

    def _is_overtaken(self, step: Step) -> bool:
        """Report whether the previous operation of a receive's branch has got a newer message."""
        return bool(
            (self._journal.step(step.op.previous) or {}).get("sent", 0)
            > step.record.get("sent", math.inf)
        )

    def _change_deadline(self, step: Step) -> Flow[None]:
        """A longer wait counts from the recorded start, and a shorter wait ends by the recorded deadline."""
        record, new = step.record, step.op.deadline or Deadline(math.inf)
        old, since = deadline_of(record), record.get("since")
        if since is None or (
            new.is_time and old.is_time
        ):  # a time that the program computes from now would never come
            return
        is_passed = self._last != [step.key] or self.branches.last_question >= record["place"]
        if new(since) > old(since) and not (has_outcome(record) and is_passed):
            self._journal.put(step.key, dict(step.base))
        elif new(since) < old(since) and not has_outcome(record):
            now = (yield ReadClock()).now
            add_fields(self._journal, step.key, next=min(new(now), record.get("next", old(since))))
