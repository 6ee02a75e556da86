# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The replay rules of formats 1 to 3, under which the runs of releases up to 0.3.0 finish.

Recorded steps take turns in the order in which they ended, and all other steps follow. A recorded step that the program
does not reach in time loses its turn, and is missing. Any new step may then be that step under another key.

Three rules differ from those of 0.3.0, which gave wrong results there:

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

from . import kinds
from .commands import Ask
from .events import Flow
from .journal import (
    KEEP_OR_AGAIN,
    Record,
    Records,
    add_fields,
    drop_fields,
    has_outcome,
    in_doubt,
    is_answered,
    is_dormant,
    only,
    recorded_with,
    settled,
    short_digest,
    without,
)
from .operation import Kind, Operation, Origin, Program
from .scope import SLEEP, Scope, Shared, Step

MAX_COMPARED = 100  # recorded sleeps that one sleep is compared with
MAX_MATCHED = (
    10  # recorded calls that are tried with older versions of the arguments' classes, which is slow
)
SHORT = 60.0  # seconds; a deploy may add or remove a sleep this short before a longer one, without a question
MAX_GROWTH = 10  # factor by which a computed duration may exceed that of a recorded short sleep
MAX_DURATION = 1e9  # seconds; a larger number is a time since 1970


def _is_old(record: Record | None) -> bool:
    """Report whether 0.1.0 recorded a step."""
    return record is not None and "lead" not in record


class SleepId(NamedTuple):
    """Identifies a sleep. Programs compute some durations differently each time, so the duration is not enough."""

    duration: float  # seconds, or the time at which the sleep ends
    line: str  # a digest of the source line that calls it
    follows: str  # a digest of the step or question before it in its branch

    def resembles(self, other: SleepId) -> bool:
        """Report whether a changed program may have turned one sleep into the other."""
        return any(mine == theirs for mine, theirs in zip(self, other, strict=True))

    def excess_over(self, other: SleepId) -> float:
        """Return the seconds by which this duration exceeds another one, or 0 unless it is more than twice as long."""
        return (
            self.duration - other.duration
            if 2 * other.duration < self.duration < MAX_DURATION
            else 0
        )

    def is_short_beside(self, other: SleepId) -> bool:
        """Report whether this sleep is short, and shorter than another sleep at the same place."""
        return (
            self.follows == other.follows
            and self.duration <= SHORT
            and self.duration < other.duration
        )


class KeyPool:
    """The recorded keys of one scope that no step of this replay has taken."""

    def __init__(self, scope: Scope) -> None:
        records = scope.records
        self._scope, self._records, self._taken = scope, records, scope.seen
        self._by_family: dict[str, collections.deque[str]] = collections.defaultdict(
            collections.deque
        )
        self._by_identity: dict[tuple[str, str], collections.deque[str]] = collections.defaultdict(
            collections.deque
        )
        self._by_older_digest: dict[tuple[str, str], collections.deque[str]] = (
            collections.defaultdict(collections.deque)
        )
        self._by_state: dict[tuple[str, str, str], collections.deque[str]] = (
            collections.defaultdict(collections.deque)
        )
        in_scope = (key for key, record in records.items() if record.get("in", "") == scope.outer)
        for _, family, key in sorted((*self._parse(key), key) for key in in_scope):
            self._by_family[family].append(key)
            identity, *older = (
                [SleepId(*records[key]["sleep"]).follows]
                if family == SLEEP
                else records[key]["args"].split(" ")
            )
            self._by_identity[family, identity].append(key)
            for digest in (identity, *older) if "origin" in records[key] else ():
                self._by_state[family, digest, Origin(*records[key]["origin"]).state].append(key)
            for digest in older:
                self._by_older_digest[family, digest].append(key)

    def key_of_call(self, op: Operation, lost: Container[str]) -> str:
        """Return the key of the first recorded call of a function with the same arguments, or else a new key.

        A call with the same origin is preferred. The state of an origin is not required, because it may hold a counter or a time.
        """
        name, origin = op.name, op.origin

        def is_eligible(key: str) -> bool:
            record = self._scope.journal.step(key) or {}
            if op.kind is Kind.RECEIVE:
                return key not in lost and "optional" not in record
            recorded = record.get("origin", [""])[0]
            is_in_module = not (origin.module and recorded) or recorded == origin.module
            return is_in_module and [origin.module, origin.owner] not in record.get("not_of", ())

        digests = op.args.split(
            " "
        )  # old and new code may each have recorded some of several identical calls
        same_state = (
            [self._by_state.get((name, digest, origin.state)) for digest in digests]
            if origin.state
            else []
        )
        any_state = [
            self._by_older_digest.get((name, digests[0])),
            *(self._by_identity.get((name, digest)) for digest in digests),
        ]
        for queues in (same_state, any_state):
            if equal := [
                key
                for queue in queues
                if queue and (key := next(filter(is_eligible, self._free(queue)), ""))
            ]:
                return min(equal, key=self._parse)
        similar = itertools.islice(
            filter(is_eligible, self._free(self._by_family[name])), MAX_MATCHED
        )
        return next(
            (key for key in similar if op.has_args_of(self._records[key])), ""
        ) or self._scope.new_key(name)

    def unfinished_calls(self, name: str) -> list[str]:
        """Return the interrupted calls of a function that may be repeated, and that the program has not reached."""
        began = (key for key in self._free(self._by_family[name]) if "began" in self._records[key])
        return [key for key in began if not self._records[key].keys() & {"once", "unkept"}]

    def key_of_sleep(self, sleep: SleepId) -> str:
        """Return the key of a recorded sleep at the same place, with the same duration or line, or else a new key."""
        best, best_score = "", (False, False)
        for key in self._free(self._by_identity[SLEEP, sleep.follows]):
            recorded = SleepId(*self._records[key]["sleep"])
            if recorded.is_short_beside(sleep) and sleep.duration > max(
                SHORT, MAX_GROWTH * recorded.duration
            ):
                continue  # one line, such as that of a helper function, can serve a removed sleep and a long one
            if (
                score := (recorded.duration == sleep.duration, recorded.line == sleep.line)
            ) > best_score:
                best, best_score = key, score
            if all(best_score):
                break
        return best or self._scope.new_key(SLEEP)

    def changed_call(self, name: str, missing: Iterable[str]) -> str:
        """Return the first missing call of a function, or an empty string."""
        calls = ((*self._parse(key), key) for key in missing if key not in self._taken)
        return min((call for call in calls if call[1] == name), default=(0, "", ""))[2]

    def changed_sleep(self, sleep: SleepId, replaced: Container[str], *, is_at_end: bool) -> str:
        """Return a recorded sleep that the program has not reached and that resembles a new one, or an empty string.

        At the end of the journal a short sleep counts as removed, because sleeping in full costs little more.
        """
        for key in self._free(self._by_family[SLEEP]):
            record = self._records[key]
            recorded = SleepId(*record["sleep"])
            if (
                key in replaced
                or record.keys() & {"handles", "cancelled", "replaced"}
                or (is_at_end and recorded.is_short_beside(sleep))
            ):
                continue
            if sleep.resembles(recorded):
                return key
        return ""

    def sleep_after(self, sleep: SleepId) -> str:
        """Return a longer recorded sleep that the program still has at the place of a short one, or an empty string."""
        for key in self._free(self._by_identity[SLEEP, sleep.follows]):
            recorded = SleepId(*self._records[key]["sleep"])
            if sleep.is_short_beside(recorded) and self._scope.shared.code.has_line(recorded.line):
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
        return self._scope.parse_key(key, is_sleep="sleep" in self._records[key])


class LegacyScope(Scope):
    """Matches the steps that a program reaches with the recorded steps."""

    def __init__(self, shared: Shared, records: Records, outer: str) -> None:
        super().__init__(shared, records, outer)
        self._grace, kept = shared.settings.grace, settled(records)
        expected = {
            key: each
            for key, each in records.items()
            if each.get("in", "") == outer and key in kept and "optional" not in each
        }
        self._handlers = {
            key: set(record["handles"])
            for key, record in expected.items()
            if is_dormant(record, records)
        }
        self._due = collections.OrderedDict(
            (key, self._grace + record.get("lead", self._grace))
            for key, record in expected.items()
            if key not in self._handlers
        )
        self._ordered = frozenset(self._due)  # the recorded steps that have a turn
        self._old = {key for key in self._due if _is_old(records[key])}
        self._passed: set[str] = set()  # steps that have had their turn, or lost it
        self._lost: set[str] = set()
        self._missing: set[str] = set()
        self._given_up: set[str] = set()  # steps named in "after" that were not reached in time
        self._added: set[str] = (
            set()
        )  # short sleeps before a recorded one, which the code that recorded the run lacked
        self._waiting: dict[str, Step] = {}  # the steps that wait for their turn, or have it
        self._sleeps = 0

    @functools.cached_property
    def _keys(self) -> KeyPool:
        return KeyPool(self)

    def identify(self, step: Step) -> None:
        op = step.op
        if op.origin.module or op.origin.state:
            step.base["origin"] = [op.origin.module, op.origin.state]
        if op.origin.owner:
            step.base["code"] = self.shared.code.digest
            self.journal.about.setdefault(
                "file", self.shared.code.digest
            )  # for the records of older workers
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
            del step.base[
                "lead"
            ]  # the record stays old, so that all replays agree on where the old part of the run ends

    def _numbered(self, name: str, op: Operation) -> str:
        """Return the key of a named step. In 0.1.0, inner steps had their bare keys, and a repeated key meant the first step."""
        key = name if _is_old(self.journal.step(name)) else self.prefix + name
        return self.number_key(
            key, op, means_first=self.is_in_old_part() or (self.journal.format == 1 and op.once)
        )

    def _identify_sleep(self, step: Step) -> None:
        op = step.op
        sleep = SleepId(
            op.deadline.seconds if op.deadline else 0, op.line, short_digest(op.previous)
        )
        step.base["sleep"] = list(sleep)
        self.take(step, self._keys.key_of_sleep(sleep))
        if step.key not in self._ordered:
            if longer := self._keys.sleep_after(sleep):
                self._added.add(step.key)
            step.is_passed = (
                has_outcome(self.journal.step(longer) or {})
                or {"result", "optional"} <= step.record.keys()
            )

    def is_in_old_part(self) -> bool:
        return bool(self._old)

    def unreached(self) -> list[str]:
        records = {
            key: self.journal.step(key) or {} for key in self._ordered if key not in self.seen
        }
        return sorted(
            key for key, record in records.items() if not record.keys() & {"sleep", "cancelled"}
        )

    def reach(self, name: str, lead: int, *, is_handler: bool) -> None:
        super().reach(name, lead, is_handler=is_handler)
        if self._due:
            self._wake_next()

    def on_idle(self, program: Program) -> None:
        for step in [*self.held]:
            if step not in self.agenda:
                self.wake(step)

    def await_turn(self, step: Step) -> Flow[None]:
        self._waiting[step.key] = step
        while not (step.op.blocks or self._has_turn(step.key)):
            yield from self.hold(step)

    def _has_turn(self, key: str) -> bool:
        self._missing.discard(key)
        if key in self._passed:
            return True
        self.count_quiet()
        while self._due and (first := next(iter(self._due))) != key:
            if first in self._waiting or self.quiet < self._due[first]:
                return False
            if (
                "cancelled" not in self.records[first]
            ):  # a task can be cancelled before it reaches its step
                self._missing.add(first)
            self._lost.add(first)
            self._pass(first)
        return not (self._due and self._is_early(key))

    def _is_early(self, key: str) -> bool:
        """Report whether the program has yet to reach what it had reached when a step ended."""
        name, lead = self.records[key].get("after", ("", 0))
        if not name or name in self.reached:
            return False
        if self.quiet >= self._grace + lead:
            self._given_up.add(name)
        return name not in self._given_up

    def release(self, step: Step) -> None:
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

    def await_cancel(self, step: Step, question: str) -> Flow[None]:
        end = (
            self.elapsed() + step.record["cancelled"] + self._grace
        )  # no timer of the scope can be older than the scope
        while self.elapsed() < end and not is_answered(self.journal, question):
            yield from self.hold(step)

    def reconcile(self, step: Step) -> Flow[None]:
        if self.journal.step(step.key) is None and not (
            yield from self._adopt_changed_record(step)
        ):
            return
        record = step.record
        if self._may_be_foreign(step):
            if (
                yield Ask(
                    kinds.MISMATCH,
                    recorded_with(step.key, "another object or module"),
                    KEEP_OR_AGAIN,
                )
            ).word != "keep":
                self._disown(step)
                return
            self.journal.put(step.key, record | step.base)
        is_sleeping = (
            "sleep" in step.base and "next" in record
        )  # one source line can serve a removed sleep and a much longer one
        if is_sleeping and (
            more := SleepId(*step.base["sleep"]).excess_over(SleepId(*record["sleep"]))
        ):
            add_fields(self.journal, step.key, next=record["next"] + more, sleep=step.base["sleep"])
        if "after" in record and record["after"][0] in self._given_up:
            drop_fields(self.journal, step.key, "after")
        if (
            step.key not in self._ordered or step.key in self._lost
        ):  # it gets a new turn in the next replay
            self.journal.put(
                step.key,
                without(step.record, "optional", "handles") | only(step.base, "handles"),
                last=True,
            )

    def _may_be_foreign(self, step: Step) -> bool:
        """Report whether the outcome that a decorated call has found may be that of another module or object."""
        record, origin = step.record, step.op.origin
        module, state = record.get("origin", ("", ""))
        has_new_file = record.get("code", self.journal.about.get("file")) != self.shared.code.digest
        return has_outcome(record) and bool(
            (origin.module and not module)
            or (origin.owner and state != origin.state and has_new_file)
        )

    def _disown(self, step: Step) -> None:
        """Give a call a new key, and leave the record that it has found to other calls."""
        key, origin = step.key, step.op.origin
        add_fields(
            self.journal,
            key,
            optional=True,
            not_of=[*step.record.get("not_of", ()), [origin.module, origin.owner]],
        )
        self.release(step)
        self.take(step, self.new_key(step.op.name))
        self._lost.add(key)
        del self.seen[key], self._keys

    def _adopt_changed_record(self, step: Step) -> Flow[bool]:
        """Ask a person if a new step may be a missing one. Report whether the step has taken over that record."""
        key = ""
        if "sleep" in step.base:
            key = "" if step.key in self._added else (yield from self._changed_sleep(step))
        elif not step.op.has_key and step.op.kind is not Kind.SLEEP:
            key = self._changed_call(step)
            if key and has_outcome(self.journal.step(key) or {}):
                if (yield Ask(kinds.MISMATCH, recorded_with(key), KEEP_OR_AGAIN)).word != "keep":
                    self._excuse(
                        [key]
                    )  # the call may have been inserted, so the record stays for a later call
                    return False
                add_fields(self.journal, key, **step.base)
        if key:
            self._accept([key])
            self.release(step)
            self.take(step, key)
            return True
        if steps := self._missing_steps(step):  # a removed sleep needs no question
            yield self.replacement_question(step, steps)
        self._excuse(self._replaced_by(step))
        return False

    def _changed_call(self, step: Step) -> str:
        """Return a missing call of a new call's function, or an empty string."""
        for other in self._keys.unfinished_calls(
            step.op.name
        ):  # these are not running, even if no branch reaches them again
            if in_doubt(other) not in self.journal.questions:
                drop_fields(self.journal, other, "began")
                self.shared.note_end(other)
        return self._keys.changed_call(step.op.name, self._replaced_by(step))

    def _changed_sleep(self, step: Step) -> Flow[str]:
        """Ask a person whether a new sleep is a recorded one, and return that one's key if it is."""
        since, replaced = self.elapsed(), set[str]()
        while True:
            key = self._keys.changed_sleep(
                SleepId(*step.base["sleep"]), replaced, is_at_end=not self._missing_steps(step)
            )
            if not key or not (record := self.journal.step(key)):
                return ""
            question = f"Sleep {key!r} was recorded with another duration or at another place. Keep its end, or sleep again?"
            is_late = (
                is_answered(self.journal, question)
                or self.elapsed() > since + self._grace + record["lead"]
            )
            if self._keys.is_pending(key) and not is_late:  # a parallel branch may still reach it
                yield from self.hold(step)
            elif (yield Ask(kinds.MISMATCH, question, KEEP_OR_AGAIN)).word == "keep":
                self.journal.put(key, record | step.base)
                return key
            else:
                self._excuse([key], replaced=True)  # the program may still reach it
                replaced.add(key)

    def _replaced_by(self, step: Step) -> list[str]:
        """Return the recorded steps that a new step may replace."""
        skipped = {
            key
            for key, failed in self._handlers.items()
            if failed.issubset(step.op.handles) and key not in self.seen
        }
        return sorted(self._missing | skipped)

    def _missing_steps(self, step: Step) -> list[str]:
        return [
            key for key in self._replaced_by(step) if "sleep" not in (self.journal.step(key) or {})
        ]

    def _excuse(self, keys: Collection[str], **fields: bool) -> None:
        for key in keys:
            add_fields(self.journal, key, optional=True, **fields)
        self._accept(keys)

    def _accept(self, keys: Collection[str]) -> None:
        """Stop reporting some steps as missing."""
        self._missing.difference_update(keys)
        for key in keys:
            self._handlers.pop(key, None)
