# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The finished operations and answered questions that a replay of unchanged code must reach.

This is the first invariant of docs/reference/replay.md. The *keeper* of a record is the branch
that wrote it or, while that branch is not running, its nearest running ancestor.
"""

from __future__ import annotations

import collections
import functools
import itertools
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from . import kinds
from .commands import Ask
from .journal import (
    MAX_SHOWN,
    JournalView,
    add_fields,
    drop_fields,
    is_answered,
    name_of_question,
    short_digest,
)
from .labels import ANY, MAIN, UNNUMBERED, Branch, Undelivered, label_of
from .operation import Operation
from .program import TaskView
from .records import (
    AgentPlace,
    Location,
    Records,
    StepRecord,
    has_child,
    has_failed,
    has_message,
    has_outcome,
    is_once,
    is_optional,
    is_unseen,
    was_cancelled,
)
from .revision import NO_REVISION
from .scope import Scope, Shared, StepState
from .state import AskedEntry, has_answer


class Missed(NamedTuple):
    """An expected record or question that the replay has not reached."""

    name: str  # the record's key, or the question's text
    location: Location
    is_answer: bool = False
    contains_answer: bool = False  # the record is a step that has asked a person
    may_be_cached: bool = False  # a branch may skip the record on its way to a later one
    waiters: Sequence[str] = ()  # as in AskedEntry

    @property
    def lineage(self) -> tuple[str, ...]:
        """The labels of the branch that wrote the record, and of its ancestors."""
        return self.location.get("branch", MAIN), *self.location.get("within", ())

    def keeper(self, caller: Branch) -> str:
        """Return the label of the branch that can still reach the record."""
        return next((label for label in self.lineage if label in caller.running), MAIN)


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
        self._steps = self._expected_steps(keys)  # in the recorded order
        # The expected records of each branch and its descendants, including the reached ones.
        self._by_branch: dict[str, dict[str, Missed]] = collections.defaultdict(dict)
        for name, missed in (self._answers | self._steps).items():
            for label in filter(None, missed.lineage):
                self._by_branch[label][name] = missed
        # The expected answers and the steps that contain one, including the reached ones.
        self._decisions = self._answers | {
            key: missed for key, missed in self._steps.items() if missed.contains_answer
        }

    def _expected_steps(self, keys: Iterable[str]) -> dict[str, Missed]:
        scope = self._scope
        is_retry = (scope.journal.step(scope.outer) or {}).get("failures") if scope.outer else 0
        if is_retry or scope.journal.needs_cleanup or not self._records:
            return {}
        askers = self._steps_with_answers()
        steps = {}
        for key in sorted({*keys, *askers}, key=self._positions.__getitem__):
            record = self._records[key]
            is_unique = key in askers or is_once(record) or has_child(record) or has_message(record)
            if scope.shared.revision.has_reached(record):
                steps[key] = Missed(
                    key, record, contains_answer=key in askers, may_be_cached=not is_unique
                )
        return steps

    def _steps_with_answers(self) -> set[str]:
        """Return the keys of the steps inside of which a person has answered a question."""
        scope = self._scope
        found = set()
        for asker, texts in scope.shared.recorded_questions.items():
            key = asker
            while key in scope.records and key not in self._records:
                key = scope.records[key].get("in", "")
            record = self._records.get(key)
            if not record or is_optional(record):
                continue
            if was_cancelled(record) and not _has_lost_answer(record):
                continue
            if any(is_answered(scope.journal, text) for text in texts.values()):
                found.add(key)
        return found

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
        self._answers.pop(name, None)
        if name in self._steps and not _has_lost_answer(self._scope.journal.step(name) or {}):
            del self._steps[name]

    def undelivered(self, waiter: Branch) -> list[Undelivered]:
        """Return the answers, and the steps with answers, that may still be passed to a branch.

        A branch that has yet to reach a record of its own has not waited here for a later one.
        """
        pending = [*self._in_other_branches(waiter)]
        if not pending:
            return []
        own = (
            self._ranks[name]
            for name, missed in (self._answers | self._steps).items()
            if label_of(missed.location) != UNNUMBERED and missed.keeper(waiter) == waiter.name
        )
        limit = min(own, default=(len(self._records), 0))
        return [each for each in pending if self._ranks[each.name] < limit]

    @functools.cached_property
    def _ranks(self) -> dict[str, tuple[int, int]]:
        """The recorded order of the records and the questions together."""
        ranks = {key: (position, 0) for key, position in self._positions.items()}
        position = -1
        for number, (name, entry) in enumerate(self._scope.recorded_entries().items(), 1):
            if key := self._keys_by_digest.get(entry.get("follows") or entry.get("anchor", "")):
                position = max(position, self._positions[key])
            ranks[name] = position, number
        return ranks

    def _in_other_branches(self, waiter: Branch) -> Iterator[Undelivered]:
        shared = self._scope.shared
        unused = shared.unused.get(self._scope.outer, {})
        for name, missed in self._decisions.items():
            lead = missed.location.get("lead", 0)
            is_elsewhere = missed.keeper(waiter) not in waiter.lineage
            if not (is_elsewhere or label_of(missed.location) == UNNUMBERED):
                continue
            is_step = missed.contains_answer
            is_expected = name in self._answers or name in self._steps
            if is_expected or (is_step and unreached_inside(shared, name)):
                yield Undelivered(name, lead, is_reached=False)
            elif is_elsewhere and (
                missed.name in unused or (is_step and undelivered_inside(shared, name))
            ):
                yield Undelivered(name, lead, is_reached=True)

    def note_answer(self, name: str, branch: Branch) -> None:
        """Record that a branch gets an answer, or the outcome of a step that contains one."""
        self._scope.shared.unused.setdefault(self._scope.outer, {})[name] = branch

    def note_operation(self, branch: Branch) -> None:
        """Record that a branch has reached an operation, and so has acted on its answers."""
        unused = self._scope.shared.unused.get(self._scope.outer, {})
        for text, asker in [*unused.items()]:
            if asker.name in branch.lineage or asker.name not in branch.running:
                del unused[text]

    def note_cancelled(self, step: StepState) -> None:
        """Expect a step again if its cancellation discards a person's answer."""
        if step.key not in self._decisions or was_cancelled(step.record):
            return
        if texts := undelivered_inside(self._scope.shared, step.key):
            add_fields(self._scope.journal, step.key, {"skipped": texts})
            self._steps[step.key] = self._decisions[step.key]

    def is_late(self, name: str, caller: Branch) -> bool:
        """Report whether a branch has stopped waiting for the answer that ``caller`` reaches."""
        waiters = self._answers[name].waiters if name in self._answers else ()
        return any(label in caller.ended for label in waiters) or any(
            step.op.branch.name in waiters for step in self._newcomers
        )

    def note_new(self, step: StepState) -> None:
        """Record that the workflow has reached an operation without a record."""
        if self:
            self._newcomers.add(step)
            self._astray.update(step.op.branch.lineage)

    def note_released(self, step: StepState) -> None:
        """Record that an operation has started or ended."""
        if step.key in self._decisions and not (step.flow or step.is_cancelled):
            self.note_answer(step.key, step.op.branch)
            if _has_lost_answer(step.record):
                self._steps[step.key] = self._decisions[step.key]
        if step in self._newcomers:
            self._newcomers.remove(step)
            self._astray.subtract(step.op.branch.lineage)

    def is_missed_by(self, branch: Branch) -> bool:
        """Report whether a branch is the keeper of a record that it has not reached."""
        return any(missed.keeper(branch) == branch.name for missed in self)

    def is_answer_missed_by(self, branch: Branch) -> bool:
        """Report whether a branch is certainly the keeper of an answer that it has not reached."""
        return any(
            missed.keeper(branch) == branch.name
            for missed in self._answers.values()
            if label_of(missed.location) not in (UNNUMBERED, ANY)
        )

    def before(self, step: StepState, tasks: TaskView | None) -> Iterator[Missed]:
        """Yield the records that the replay must reach before a new operation may start."""
        abandoned = self._records_of(step.op.branch.abandoned)
        yield from abandoned.values()
        for name, missed in itertools.chain(self._answers.items(), self._steps.items()):
            if name in abandoned or _is_in_same_agent(missed, step):
                continue
            if not self._may_overtake(step.op, missed, tasks):
                yield missed

    def _records_of(self, abandoned: Iterable[str]) -> dict[str, Missed]:
        """Return the expected records whose results a timeout has discarded."""
        found: dict[str, Missed] = {}
        for label in sorted(abandoned):
            found |= self._by_branch.get(label, {})
            if label in self._decisions:
                found[label] = self._decisions[label]
        return found

    def _may_overtake(self, op: Operation, missed: Missed, tasks: TaskView | None) -> bool:
        """Report whether a record's branch may be delayed, for example by a semaphore."""
        if not tasks or op.branch.name in missed.waiters:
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

    def before_return(self, abandoned: Iterable[str]) -> list[Missed]:
        """Return the records that the replay must reach before the workflow may succeed.

        A workflow may return while its background tasks have yet to replay their steps.
        """
        missed = self._answers | self._steps | self._records_of(abandoned)
        return [
            each
            for each in missed.values()
            if each.is_answer or each.contains_answer or label_of(each.location) == MAIN
        ]

    def rejoin_at_record(self, key: str, caller: Branch) -> None:
        """Stop expecting the steps that a branch has skipped on its way to a record."""
        if key not in self._records:
            return
        self._rejoin_after_timeouts(caller)
        if not self._steps:
            return
        record = self._records[key]
        self._rejoin(record.get("branch", MAIN), key, caller)
        parent = next(iter(record.get("within", ())), MAIN)
        self._rejoin_after(record, parent, caller)

    def rejoin_at_question(self, entry: AskedEntry, caller: Branch) -> None:
        """Stop expecting the steps that a branch has skipped on its way to a recorded question."""
        self._rejoin_after_timeouts(caller)
        if self._steps:
            self._rejoin_after(entry, entry.get("branch", MAIN), caller)

    def _rejoin_after_timeouts(self, caller: Branch) -> None:
        for name, missed in self._records_of(caller.abandoned).items():
            if missed.may_be_cached:
                self._allow_timeout(name, missed)

    def _allow_timeout(self, name: str, missed: Missed) -> None:
        for label in missed.lineage:
            self._by_branch[label].pop(name, None)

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
            is_in_branch = label in (missed.location.get("branch"), missed.keeper(caller))
            if is_in_branch and missed.may_be_cached:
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
            if _has_lost_answer(self._scope.journal.step(name) or {}):
                drop_fields(self._scope.journal, name, "skipped")
            self.discard(name)
            self._decisions.pop(name, None)
            self._allow_timeout(name, each)
            waive(self._scope.journal, name)


def _has_lost_answer(record: StepRecord) -> bool:
    """Report whether a step has failed or was cancelled before it acted on a person's answer."""
    return "skipped" in record and (was_cancelled(record) or has_failed(record))


def _is_inside(outer: str, key: str) -> bool:
    return outer == key or outer.startswith(f"{key} / ")


def _is_open(record: StepRecord) -> bool:
    """Report whether the caller of a step still awaits its outcome."""
    return not was_cancelled(record) and (is_unseen(record) or not has_outcome(record))


def unreached_inside(shared: Shared, key: str) -> list[str]:
    """Return the answers that an unfinished step, or a step inside it, has not reached."""
    texts: list[str] = []
    for outer in (each for each in shared.recorded_questions if _is_inside(each, key)):
        record = shared.journal.step(outer) or {}
        if _has_lost_answer(record):
            texts += record["skipped"]
        elif _is_open(record):
            texts += [each.name for each in missed_answers(shared, outer).values()]
    return texts


def undelivered_inside(shared: Shared, key: str) -> list[str]:
    """Return the answers on which an unfinished step, or a step inside it, has yet to act."""
    texts = unreached_inside(shared, key)
    for outer, unused in shared.unused.items():
        if _is_inside(outer, key) and _is_open(shared.journal.step(outer) or {}):
            texts += unused
    return texts


def _is_in_same_agent(missed: Missed, step: StepState) -> bool:
    """Report whether a record and a step belong to one call of an agent.

    The recorded responses determine that call's path, and approval rules may reorder its tools.
    """
    if "agent" not in step.base:
        return False
    if "agent" in missed.location:
        return missed.location["agent"]["call"] == step.base["agent"]["call"]
    return missed.is_answer and "call" in missed.location  # an approval that names no agent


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
            found[name] = Missed(text, entry, is_answer=True, waiters=entry.get("waiters", ()))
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
