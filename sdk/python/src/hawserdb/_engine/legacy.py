# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The replay rules of formats 1 to 3, under which the stored runs of those formats finish.

Recorded steps continue in the order in which they ended, and all other steps follow. A recorded
step that the workflow does not reach in time loses its turn, and counts as *missing*. Any new step
may then be that step under another key.

Three rules prevent wrong results:

- A record without a module is ambiguous once two modules define its name, so the run asks.
- The run asks if the workflow's file and the state of ``self`` or the closure have both changed.
- A receive never takes a record that has lost its turn.
"""

from __future__ import annotations

import collections
import functools
import itertools
from collections.abc import Collection, Container, Iterable, Iterator
from typing import NamedTuple

from .events import Flow
from .journal import add_fields, drop_fields, in_doubt, is_answered, recorded_with, short_digest
from .operation import Kind, Operation, Origin
from .program import TaskView
from .records import (
    Records,
    StepRecord,
    has_due_time,
    has_lost_result,
    has_open_attempt,
    has_outcome,
    has_result,
    is_once,
    is_optional,
    is_stale_handler,
    only,
    settled_keys,
    was_cancelled,
    without,
)
from .scope import SLEEP, Scope, Shared, StepState, ask_to_keep, numbered

MAX_COMPARED = 100  # the max number of records that one operation is compared with
# The max number of records that are compared with older versions of the arguments' classes. Each
# such comparison is slow.
MAX_MATCHED = 10
# The max seconds of a "short" sleep. If a deploy adds or removes a short sleep before a longer
# sleep, the run continues without asking a person.
SHORT = 60.0
# A long sleep reuses the record of a short sleep only if it is at most this many times as long.
MAX_GROWTH = 10
# A value from this number on is not a duration, but the sleep's end in seconds since 1970.
MAX_DURATION = 1e9

Queues = dict[tuple[str, ...], collections.deque[str]]
"""A lookup table for the keys of records, each list in the order of the keys' numbers."""


def _is_old(record: StepRecord | None) -> bool:
    """Report whether a record has the form of format 1."""
    return record is not None and "lead" not in record


def _is_sleep(record: StepRecord) -> bool:
    """Report whether a record belongs to a sleep without a key in format 3."""
    return "sleep" in record


class SleepId(NamedTuple):
    """Identifies a sleep. The duration is not enough, because it may be random or computed."""

    duration: float  # seconds, or the time at which the sleep ends
    line: str  # a digest of the source line that calls it
    follows: str  # a digest of the previous step or question in the same task or thread

    def resembles(self, other: SleepId) -> bool:
        """Report whether a changed program may have turned one sleep into the other."""
        return any(mine == theirs for mine, theirs in zip(self, other, strict=True))

    def excess_over(self, other: SleepId) -> float:
        """Return this sleep's extra seconds if it is over twice as long as ``other``, or 0."""
        if 2 * other.duration < self.duration < MAX_DURATION:
            return self.duration - other.duration
        return 0

    def is_short_beside(self, other: SleepId) -> bool:
        """Report whether this sleep is at most SHORT, and shorter than ``other``.

        Both sleeps must also follow the same step.
        """
        return (
            self.follows == other.follows
            and self.duration <= SHORT
            and self.duration < other.duration
        )


class KeyPool:
    """The keys of recorded steps that this replay has not yet matched with a call.

    A pool covers the steps of the workflow's function, or the steps nested in one step.
    """

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._records = scope.records
        self._taken = scope.seen
        # A family is the name in a key, without its number: a function's name, SLEEP or RECEIVE.
        self._by_family: dict[str, collections.deque[str]] = collections.defaultdict(
            collections.deque
        )
        # The keys by name without number, and by the digest of a call's arguments or of the step
        # before a sleep.
        self._by_identity: Queues = collections.defaultdict(collections.deque)
        # The keys by name, and by a digest that the arguments had before their classes gained
        # fields.
        self._by_older_digest: Queues = collections.defaultdict(collections.deque)
        # The keys by name, by any digest of the arguments, and by the digest Origin.state.
        self._by_state: Queues = collections.defaultdict(collections.deque)
        own = (key for key, record in scope.records.items() if record.get("in", "") == scope.outer)
        for _, family, key in sorted((*self._parse(key), key) for key in own):
            self._add(family, key, scope.records[key])

    def _add(self, family: str, key: str, record: StepRecord) -> None:
        if family == SLEEP:
            digests = [SleepId(*record["sleep"]).follows]
        else:
            digests = record["args"].split(" ")
        self._by_family[family].append(key)
        self._by_identity[family, digests[0]].append(key)
        for digest in digests[1:]:
            self._by_older_digest[family, digest].append(key)
        if "origin" in record:
            state = Origin(*record["origin"]).state
            for digest in digests:
                self._by_state[family, digest, state].append(key)

    def key_of_call(self, op: Operation, lost: Container[str]) -> str:
        """Return the key of the first unused record with a call's name and arguments, or a new key.

        A record with the same object state is preferred. That state need not match, because an
        object may hold a counter or a time. A receive skips the ``lost`` records.
        """
        name, origin = op.name, op.origin

        def is_eligible(key: str) -> bool:
            record = self._scope.journal.step(key) or {}
            if op.kind is Kind.RECEIVE:
                return key not in lost and not is_optional(record)
            recorded = record.get("origin", [""])[0]
            is_in_module = not (origin.module and recorded) or recorded == origin.module
            return is_in_module and [origin.module, origin.owner] not in record.get("not_of", ())

        # Of several identical calls, old code may have recorded some and new code others, with
        # different argument digests. So look up every digest.
        digests = op.args.split(" ")
        same_state = [self._by_state.get((name, each, origin.state)) for each in digests]
        any_state = [
            self._by_older_digest.get((name, digests[0])),
            *(self._by_identity.get((name, digest)) for digest in digests),
        ]
        for queues in (same_state, any_state) if origin.state else (any_state,):
            firsts = (next(filter(is_eligible, self._free(each)), "") for each in queues if each)
            if equal := [key for key in firsts if key]:
                return min(equal, key=self._parse)
        same_name = filter(is_eligible, self._free(self._by_family[name]))
        for key in itertools.islice(same_name, MAX_MATCHED):
            if op.has_args_of(self._records[key], self._scope.shared.program):
                return key
        return self._scope.new_key(name)

    def unfinished_calls(self, name: str) -> list[str]:
        """Return the keys of a function's interrupted, repeatable calls that were not reached."""
        records = ((key, self._records[key]) for key in self._free(self._by_family[name]))
        return [
            key
            for key, record in records
            if has_open_attempt(record) and not (is_once(record) or has_lost_result(record))
        ]

    def key_of_sleep(self, sleep: SleepId) -> str:
        """Return the key of a recorded sleep that matches a sleep, or else a new key.

        The record must follow the same step, and have the same duration or source line.
        """
        best, best_score = "", (False, False)
        for key in self._free(self._by_identity[SLEEP, sleep.follows]):
            recorded = SleepId(*self._records[key]["sleep"])
            is_much_longer = sleep.duration > max(SHORT, MAX_GROWTH * recorded.duration)
            # Skip the record even if its source line matches: it may belong to a removed short
            # sleep that went through the same line of a helper function as this long sleep.
            if recorded.is_short_beside(sleep) and is_much_longer:
                continue
            score = recorded.duration == sleep.duration, recorded.line == sleep.line
            if score > best_score:
                best, best_score = key, score
            if all(best_score):
                break
        return best or self._scope.new_key(SLEEP)

    def changed_call(self, name: str, missing: Iterable[str]) -> str:
        """Return the first of the ``missing`` keys that is a call of function ``name``."""
        calls = ((*self._parse(key), key) for key in missing if key not in self._taken)
        return min((call for call in calls if call[1] == name), default=(0, "", ""))[2]

    def changed_sleep(self, sleep: SleepId, replaced: Container[str], *, is_at_end: bool) -> str:
        """Return the key of an unreached sleep that resembles a new sleep, or an empty string.

        At the end of the journal, a short recorded sleep counts as removed, because the new sleep
        then takes only a little longer than necessary.
        """
        for key in self._free(self._by_family[SLEEP]):
            record = self._records[key]
            recorded = SleepId(*record["sleep"])
            is_replaced = key in replaced or "replaced" in record
            may_be_skipped = "handles" in record or was_cancelled(record)
            is_removed = is_at_end and recorded.is_short_beside(sleep)
            if sleep.resembles(recorded) and not (is_replaced or may_be_skipped or is_removed):
                return key
        return ""

    def sleep_after(self, sleep: SleepId) -> str:
        """Return the key of the longer recorded sleep before which a deploy has added a short one.

        The source line of the longer sleep must still exist. Otherwise return an empty string.
        """
        for key in self._free(self._by_identity[SLEEP, sleep.follows]):
            recorded = SleepId(*self._records[key]["sleep"])
            if sleep.is_short_beside(recorded) and self._scope.shared.program.has_line(
                recorded.line
            ):
                return key
        return ""

    def is_pending(self, key: str) -> bool:
        """Report whether a recorded step has not ended, and has not been reached in this replay."""
        return key not in self._taken and not has_outcome(self._records[key])

    def _free(self, keys: collections.deque[str]) -> Iterator[str]:
        while keys and keys[0] in self._taken:
            keys.popleft()
        return itertools.islice((key for key in keys if key not in self._taken), MAX_COMPARED)

    def _parse(self, key: str) -> tuple[int, str]:
        return self._scope.parse_key(key, is_sleep=_is_sleep(self._records[key]))


class LegacyScope(Scope):
    """Matches the steps that a program reaches with the recorded steps."""

    def __init__(self, shared: Shared, records: Records, outer: str) -> None:
        super().__init__(shared, records, outer)
        self._grace = shared.settings.grace
        settled = settled_keys(records)
        expected = {
            key: record
            for key, record in records.items()
            if record.get("in", "") == outer and key in settled and not is_optional(record)
        }
        # The steps that ran while the workflow handled an error that a retry has since erased. Each
        # maps to the keys of the steps that had failed.
        self._handlers = {
            key: set(record["handles"])
            for key, record in expected.items()
            if is_stale_handler(record, records)
        }
        # The recorded steps that the replay still expects, each with the max seconds to wait for
        # the workflow to reach it.
        self._due = collections.OrderedDict(
            (key, self._grace + record.get("lead", self._grace))
            for key, record in expected.items()
            if key not in self._handlers
        )
        self._ordered = frozenset(self._due)  # all steps that must continue in the recorded order
        self._old = {key for key in self._due if _is_old(records[key])}
        self._passed: set[str] = set()  # the steps that later steps no longer wait for
        self._lost: set[str] = set()  # the steps that the workflow did not reach in time
        self._missing: set[str] = set()  # the unreached steps that a new step may be replacing
        # The operations that the workflow did not reach in time. Outcomes that name them in the
        # field "after" are delivered without waiting for them.
        self._given_up: set[str] = set()
        self._added: set[str] = (
            set()
        )  # the short sleeps that a deploy added before a recorded sleep
        # The reached steps, by key, that wait to continue in the recorded order or are just
        # continuing.
        self._waiting: dict[str, StepState] = {}
        self._sleeps = 0

    @functools.cached_property
    def _keys(self) -> KeyPool:
        return KeyPool(self)

    def identify(self, step: StepState) -> None:
        op = step.op
        if op.origin.module or op.origin.state:
            step.base["origin"] = [op.origin.module, op.origin.state]
        if op.origin.owner:
            step.base["code"] = self.shared.program.digest
            # A stored record may have no digest of the source file, so store a digest in the run's
            # state as the default for such records.
            self.journal.about.setdefault("file", self.shared.program.digest)
        if op.has_key:
            self.take(step, self._numbered(op.name, op))
        elif op.kind is not Kind.SLEEP:
            self.take(step, self._keys.key_of_call(op, self._lost))
        elif self.journal.format == 3:
            self._identify_sleep(step)
        else:  # earlier formats identify a sleep by its position
            self._sleeps += 1
            self.take(step, self._numbered(f"(sleep {self._sleeps})", op))
        if not step.is_passed:
            self.reach(step.key, self.lead(), is_handler=bool(op.handles))
        if _is_old(self.journal.step(step.key)):
            # The record keeps the form of format 1, so that all replays apply that format's rules
            # to the same steps.
            del step.base["lead"]

    def _numbered(self, name: str, op: Operation) -> str:
        """Return the key of a named step. A key that is used again with equal arguments gets " #n".

        In format 1, nested steps have no prefix, and a repeated key refers to the first step.
        """
        key = name if _is_old(self.journal.step(name)) else self.prefix + name
        running = self.shared.running
        count, first_args = self.seen.get(key, (0, op.args))
        if first_args != op.args:
            raise self.key_conflict(key)
        last = numbered(key, count)
        refers_to_first = self.is_in_old_part() or (self.journal.format == 1 and op.once)
        if count and refers_to_first and last not in running:
            return last
        new = numbered(key, count + 1)
        overlaps = new in running or (last in running and last not in self.shared.cancelled)
        is_forbidden_repeat = count and (new in self.seen or op.once)
        if overlaps or is_forbidden_repeat:
            raise self.key_conflict(key)
        self.seen[key] = count + 1, op.args
        return new

    def _identify_sleep(self, step: StepState) -> None:
        op = step.op
        seconds = op.deadline.seconds if op.deadline else 0
        sleep = SleepId(seconds, op.line, short_digest(op.previous))
        step.base["sleep"] = sleep
        self.take(step, self._keys.key_of_sleep(sleep))
        if step.key in self._ordered:
            return
        longer = self._keys.sleep_after(sleep)
        if longer:
            self._added.add(step.key)
        has_longer_ended = has_outcome(self.journal.step(longer) or {})
        step.is_passed = has_longer_ended or (has_result(step.record) and is_optional(step.record))

    def is_in_old_part(self) -> bool:
        return bool(self._old)

    def unreached(self) -> list[str]:
        records = {
            key: self.journal.step(key) or {} for key in self._ordered if key not in self.seen
        }
        return sorted(
            key
            for key, record in records.items()
            if not (_is_sleep(record) or was_cancelled(record))
        )

    def reach(self, name: str, lead: int, *, is_handler: bool) -> None:
        super().reach(name, lead, is_handler=is_handler)
        if self._due:
            self._wake_next()

    def on_idle(self, tasks: TaskView) -> None:
        for step in [*self.held]:
            if step not in self.agenda:
                self.wake(step)

    def await_turn(self, step: StepState) -> Flow[None]:
        self._waiting[step.key] = step
        while not (step.op.blocks or self._has_turn(step.key)):
            yield from self.hold(step)

    def _has_turn(self, key: str) -> bool:
        self._missing.discard(key)
        if key in self._passed:
            return True
        self.count_quiet()
        while self._due:
            first = next(iter(self._due))
            if first == key:
                return not self._is_early(key)
            if first in self._waiting or self.quiet < self._due[first]:
                return False
            # A cancelled step is not missing: its task may be cancelled before it reaches the step.
            if not was_cancelled(self.records[first]):
                self._missing.add(first)
            self._lost.add(first)
            self._pass(first)
        return True

    def _is_early(self, key: str) -> bool:
        """Report whether it is too early to deliver the recorded outcome of a step.

        The replay must first reach the operation that the workflow had reached when it originally
        received the outcome (the field "after"). That wait has a timeout.
        """
        name, lead = self.records[key].get("after", ("", 0))
        if not name or name in self.reached:
            return False
        if self.quiet >= self._grace + lead:
            self._given_up.add(name)
        return name not in self._given_up

    def release(self, step: StepState) -> None:
        self._waiting.pop(step.key, None)
        if step.key in self._due:
            self.quiet = 0
            self._pass(step.key)

    def _pass(self, key: str) -> None:
        del self._due[key]
        self._passed.add(key)
        self._old.discard(key)
        self._wake_next()

    def _wake_next(self) -> None:
        for key in [next(iter(self._due))] if self._due else self._waiting:
            if key in self._waiting:
                self.wake(self._waiting[key])

    def await_cancel(self, step: StepState, question: str) -> Flow[None]:
        # "cancelled" holds the seconds from the start of the workflow or outer step until the
        # recorded cancellation. The timeout that caused it cannot be longer, so wait that long.
        end = self.elapsed() + step.record["cancelled"] + self._grace
        while self.elapsed() < end and not is_answered(self.journal, question):
            yield from self.hold(step)

    def reconcile(self, step: StepState) -> Flow[None]:
        if self.journal.step(step.key) is None:
            has_record = yield from self._adopt_changed_record(step)
            if not has_record:
                return
        record = step.record
        if self._may_be_foreign(step):
            is_kept = yield from ask_to_keep(recorded_with(step.key, "another object or module"))
            if not is_kept:
                self._disown(step)
                return
            self.journal.put(step.key, record | step.base)
        if _is_sleep(step.base) and has_due_time(record):
            self._extend_sleep(step, record)
        if "after" in record and record["after"][0] in self._given_up:
            drop_fields(self.journal, step.key, "after")
        if step.key not in self._ordered or step.key in self._lost:
            # Move the record to the end, where the next replay then expects it.
            moved = without(step.record, "optional", "handles") | only(step.base, "handles")
            self.journal.put(step.key, moved, last=True)

    def _extend_sleep(self, step: StepState, record: StepRecord) -> None:
        """Postpone the recorded end of a sleep if the workflow now asks for a much longer one.

        The record may be that of a removed sleep, which was called from the same source line.
        """
        sleep = step.base["sleep"]
        if extra := SleepId(*sleep).excess_over(SleepId(*record["sleep"])):
            add_fields(self.journal, step.key, {"next": record["next"] + extra, "sleep": sleep})

    def _may_be_foreign(self, step: StepState) -> bool:
        """Report whether a call's matched outcome may belong to another module or object."""
        record, origin = step.record, step.op.origin
        module, state = record.get("origin", ("", ""))
        recorded_file = record.get("code", self.journal.about.get("file"))
        has_new_file = recorded_file != self.shared.program.digest
        is_module_unknown = bool(origin.module) and not module
        has_other_object = bool(origin.owner) and state != origin.state and has_new_file
        return has_outcome(record) and (is_module_unknown or has_other_object)

    def _disown(self, step: StepState) -> None:
        """Give a call a new key, and release its matched record so that other calls can use it."""
        key, origin = step.key, step.op.origin
        excluded = [*step.record.get("not_of", ()), [origin.module, origin.owner]]
        add_fields(self.journal, key, {"optional": True, "not_of": excluded})
        self.release(step)
        self.take(step, self.new_key(step.op.name))
        self._lost.add(key)
        del self.seen[key], self._keys

    def _adopt_changed_record(self, step: StepState) -> Flow[bool]:
        """Ask a person if a new step may be a recorded step that the workflow has not reached.

        Report whether the new step has taken over such a record.
        """
        key = ""
        if _is_sleep(step.base):
            if step.key not in self._added:
                key = yield from self._changed_sleep(step)
        elif not step.op.has_key and step.op.kind is not Kind.SLEEP:
            key = self._changed_call(step)
            if key and has_outcome(self.journal.step(key) or {}):
                is_kept = yield from ask_to_keep(recorded_with(key))
                if not is_kept:
                    # A deploy may have inserted this call, so the record stays for a later call.
                    self._excuse([key])
                    return False
                add_fields(self.journal, key, step.base)
        if key:
            self._accept([key])
            self.release(step)
            self.take(step, key)
            return True
        # A person is asked about missing steps, but not about missing sleeps.
        if steps := self._missing_steps(step):
            yield self.replacement_question(step, steps)
        self._excuse(self._replaced_by(step))
        return False

    def _changed_call(self, step: StepState) -> str:
        """Return the key of an unreached call of a new call's function, or an empty string."""
        # Clear "began" in the interrupted calls of this function. Otherwise they would be shown as
        # running forever if the workflow never reaches them.
        for other in self._keys.unfinished_calls(step.op.name):
            if in_doubt(other) not in self.journal.questions:
                drop_fields(self.journal, other, "began")
                self.shared.note_end(other)
        return self._keys.changed_call(step.op.name, self._replaced_by(step))

    def _changed_sleep(self, step: StepState) -> Flow[str]:
        """Ask a person whether a new sleep is a recorded one, and return the record's key if so."""
        since = self.elapsed()
        replaced: set[str] = set()
        while True:
            is_at_end = not self._missing_steps(step)
            key = self._keys.changed_sleep(
                SleepId(*step.base["sleep"]), replaced, is_at_end=is_at_end
            )
            record = self.journal.step(key) if key else None
            if not record:
                return ""
            question = (
                f"Sleep {key!r} was recorded with another duration or at another place. "
                "Keep its end, or sleep again?"
            )
            is_late = (
                is_answered(self.journal, question)
                or self.elapsed() > since + self._grace + record["lead"]
            )
            if self._keys.is_pending(key) and not is_late:
                yield from self.hold(step)  # a parallel task may still reach the recorded sleep
            elif (yield from ask_to_keep(question)):
                self.journal.put(key, record | step.base)
                return key
            else:
                # The record stays, because the workflow may still reach the recorded sleep.
                add_fields(self.journal, key, {"optional": True, "replaced": True})
                self._accept([key])
                replaced.add(key)

    def _replaced_by(self, step: StepState) -> list[str]:
        """Return the keys of the unreached records that may be a new step under its former key."""
        skipped = {
            key
            for key, failed in self._handlers.items()
            if failed.issubset(step.op.handles) and key not in self.seen
        }
        return sorted(self._missing | skipped)

    def _missing_steps(self, step: StepState) -> list[str]:
        return [
            key for key in self._replaced_by(step) if not _is_sleep(self.journal.step(key) or {})
        ]

    def _excuse(self, keys: Collection[str]) -> None:
        """Record that the run may continue without reaching the records with these keys."""
        for key in keys:
            add_fields(self.journal, key, {"optional": True})
        self._accept(keys)

    def _accept(self, keys: Collection[str]) -> None:
        """Stop reporting the steps with these keys as missing."""
        self._missing.difference_update(keys)
        for key in keys:
            self._handlers.pop(key, None)
