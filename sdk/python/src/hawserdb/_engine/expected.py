# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The finished operations and answered questions that a replay of unchanged code must reach.

This is the first invariant of docs/reference/replay.md. The *keeper* of a record is the branch
that wrote it or, while that branch is not running, its nearest running ancestor.
"""

from __future__ import annotations

import collections
import functools
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from . import kinds
from .commands import Ask
from .journal import MAX_SHOWN, JournalView, add_fields, name_of_question, short_digest
from .labels import ANY, MAIN, UNNUMBERED, Branch, label_of
from .operation import Operation
from .program import TaskView
from .records import AgentPlace, Location, Records
from .revision import NO_REVISION
from .scope import Scope, Shared, StepState
from .state import AskedEntry, has_answer


class Missed(NamedTuple):
    """An expected record or question that the replay has not reached."""

    name: str  # the record's key, or the question's text
    location: Location
    is_answer: bool = False

    def keeper(self, caller: Branch) -> str:
        """Return the label of the branch that can still reach the record."""
        lineage = self.location.get("branch", MAIN), *self.location.get("within", ())
        return next((label for label in lineage if label in caller.running), MAIN)


class Expected:
    """Tracks the expected records of one scope during a replay."""

    def __init__(self, scope: Scope, records: Records, keys: Iterable[str]) -> None:
        """``keys`` are the records whose effects a new operation may repeat."""
        self._scope = scope
        self._records = records
        self._positions = {key: position for position, key in enumerate(records)}
        self._answers = missed_answers(scope.shared, scope.outer)
        self._newcomers: set[StepState] = set()  # the new operations that have not started
        # For each label, the number of those operations in that branch and its descendants.
        self._astray: collections.Counter[str] = collections.Counter()
        self._steps: dict[str, Missed] = {}  # in the recorded order
        is_retry = (scope.journal.step(scope.outer) or {}).get("failures") if scope.outer else 0
        if is_retry or scope.journal.needs_cleanup:
            return
        for key in sorted(keys, key=self._positions.__getitem__):
            if scope.shared.revision.has_reached(records[key]):
                self._steps[key] = Missed(key, records[key])

    @functools.cached_property
    def _keys_by_digest(self) -> dict[str, str]:
        return {short_digest(key): key for key in self._records}

    def __bool__(self) -> bool:
        return bool(self._answers or self._steps)

    def __contains__(self, key: str) -> bool:
        return key in self._steps

    def __iter__(self) -> Iterator[Missed]:
        yield from self._answers.values()
        yield from self._steps.values()

    def discard(self, name: str) -> None:
        """Stop expecting the record with a key, or the question with a short name."""
        self._steps.pop(name, None)
        self._answers.pop(name, None)

    def note_new(self, step: StepState) -> None:
        """Record that the workflow has reached an operation without a record."""
        if self:
            self._newcomers.add(step)
            self._astray.update(step.op.branch.lineage)

    def note_released(self, step: StepState) -> None:
        """Record that an operation has started or ended."""
        if step in self._newcomers:
            self._newcomers.remove(step)
            self._astray.subtract(step.op.branch.lineage)

    def is_missed_by(self, branch: Branch) -> bool:
        """Report whether a branch is the keeper of a record that it has not reached."""
        return any(missed.keeper(branch) == branch.name for missed in self)

    def before(self, step: StepState, tasks: TaskView | None) -> Iterator[Missed]:
        """Yield the records that the replay must reach before a new operation may start."""
        for missed in self:
            if not (_is_in_same_agent(missed, step) or self._may_overtake(step.op, missed, tasks)):
                yield missed

    def _may_overtake(self, op: Operation, missed: Missed, tasks: TaskView | None) -> bool:
        """Report whether a record's branch may be delayed, for example by a semaphore."""
        if not tasks:
            return False
        if label_of(missed.location) in (UNNUMBERED, ANY):
            return bool(op.blocks) or (op.is_side and tasks.has_lock_waiters)
        keeper = missed.keeper(op.branch)
        if op.blocks:  # the other tasks cannot catch up while this call waits
            is_replaying = any(each.op.branch.name == keeper for each in self._scope.held)
            return is_replaying or keeper not in op.branch.lineage
        if self._astray[keeper] or keeper in op.branch.lineage:
            return False
        if tasks.has_lock_waiters:
            return True
        is_own_descendant = op.branch.name in (*missed.location.get("within", ()), MAIN)
        return not (tasks.is_blocked or is_own_descendant)

    def before_return(self) -> list[Missed]:
        """Return the records that the replay must reach before the workflow may succeed.

        A workflow may return while its background tasks have yet to replay their steps.
        """
        return [each for each in self if each.is_answer or label_of(each.location) == MAIN]

    def rejoin_at_record(self, key: str, caller: Branch) -> None:
        """Stop expecting the steps that a branch has skipped on its way to a record."""
        if not (self._steps and key in self._records):
            return
        record = self._records[key]
        self._rejoin(record.get("branch", MAIN), key, caller)
        parent = next(iter(record.get("within", ())), MAIN)
        self._rejoin_after(record, parent, caller)

    def rejoin_at_question(self, entry: AskedEntry, caller: Branch) -> None:
        """Stop expecting the steps that a branch has skipped on its way to a recorded question."""
        if self._steps:
            self._rejoin_after(entry, entry.get("branch", MAIN), caller)

    def _rejoin_after(self, location: Location, follower: str, caller: Branch) -> None:
        if anchor := self._keys_by_digest.get(location.get("anchor", "")):
            self._rejoin(self._records[anchor].get("branch", MAIN), anchor, caller)
        if followed := self._keys_by_digest.get(location.get("follows", "")):
            self._rejoin(follower, followed, caller)

    def _rejoin(self, label: str, last_key: str, caller: Branch) -> None:
        """Stop expecting the steps of the branch ``label``, up to the record ``last_key``."""
        skipped = []
        for key, missed in self._steps.items():
            if self._positions[key] > self._positions[last_key]:
                break
            if label in (missed.location.get("branch"), missed.keeper(caller)):
                skipped.append(key)
        for key in skipped:
            del self._steps[key]

    def supersede(self, place: AgentPlace) -> None:
        """Stop expecting the approvals of a tool call about which a person is asked again."""
        self.waive([each for each in self._answers.values() if each.location.get("agent") == place])

    def waive(self, missed: Iterable[Missed]) -> None:
        """Record that a person lets the run continue without reaching some records."""
        for each in missed:
            name = name_of_question(each.name) if each.is_answer else each.name
            self.discard(name)
            waive(self._scope.journal, name)


def _is_in_same_agent(missed: Missed, step: StepState) -> bool:
    """Report whether a record and a step belong to one call of an agent.

    The recorded responses determine that call's path, and approval rules may reorder its tools.
    """
    if "agent" not in step.base:
        return False
    if "agent" in missed.location:
        return missed.location["agent"]["call"] == step.base["agent"]["call"]
    return missed.is_answer and "call" in missed.location  # an approval that 0.5.0 has recorded


def waive(journal: JournalView, name: str) -> None:
    """Let replays skip a record or a question, until one of them reaches it again."""
    if journal.step(name):
        add_fields(journal, name, {"revision": NO_REVISION})
    elif name in journal.about.get("asked", ()):
        journal.note_asked(name, {"revision": NO_REVISION})


def missed_answers(shared: Shared, outer: str) -> dict[str, Missed]:
    """Return the expected answers in the step ``outer`` that the execution has not reached."""
    journal = shared.journal
    found: dict[str, Missed] = {}
    for name, text in shared.recorded_questions.get(outer, {}).items():
        entry = journal.about["asked"][name]
        is_missed = text not in shared.asked and has_answer(journal.questions.get(text, {}))
        if is_missed and shared.revision.has_reached(entry) and not journal.needs_cleanup:
            found[name] = Missed(text, entry, is_answer=True)
    return found


def divergence_question(journal: JournalView, reached: str, names: Sequence[str]) -> Ask:
    """Return the question whether a replay may continue at ``reached``, having missed ``names``."""
    shown = [*names[:MAX_SHOWN]]
    listed = ", ".join(map(repr, shown))
    if len(names) > len(shown):
        listed += " and others"
    text = (
        f"The code is unchanged, but the replay has left its record: it has not come to {listed}, "
        f"and has reached {reached}. Continue?"
    )
    # Parallel branches share one question, and so do replays that reach different steps.
    for asked, question in journal.questions.items():
        if kinds.names_missing(asked, question, shown):
            text = asked
    return Ask(kinds.CHANGED, text, ["continue"], missing=shown, is_divergence=True)
