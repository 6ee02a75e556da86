# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keys for steps that the program does not name: calls of decorated functions, and sleeps.

Such a key ends in a number, but the number identifies nothing. A replay finds the record by what the
program asks for, so a step that was removed or reordered cannot pass its record to another step.
"""

from __future__ import annotations

import collections
import hashlib
import itertools
import linecache
import re
import sys
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from .journal import has_outcome

MAX_COMPARED = 100  # recorded sleeps that one sleep is compared with
MAX_MATCHED = 10  # recorded calls that are tried with older versions of the arguments' classes, which is slow
SHORT = 60.0  # seconds; a deploy may add or remove a sleep this short before a longer one, without a question
MAX_GROWTH = 10  # factor by which a computed duration may exceed that of a recorded short sleep
MAX_DURATION = 1e9  # seconds; a larger number is a time since 1970
SLEEP = "(sleep)"  # the family of sleeps without a key

Record = Mapping[str, Any]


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
        return self.duration - other.duration if 2 * other.duration < self.duration < MAX_DURATION else 0

    def is_short_beside(self, other: SleepId) -> bool:
        """Report whether this sleep is short, and shorter than another sleep at the same place."""
        return self.follows == other.follows and self.duration <= SHORT and self.duration < other.duration


class Origin(NamedTuple):
    """Distinguishes calls of functions with one name whose arguments compare as equal."""

    module: str  # a digest of the function's module, or empty if no function of another module has its name
    state: str  # a digest of the simple values in its closure and in the arguments that are compared only by class


def short_digest(text: str) -> str:
    """Return an eight-character digest of a text, for use in a record."""
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:8]


def _caller_has_line(digest: str) -> bool:
    """Report whether the source file that has called into this package contains a line."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    return any(short_digest(line.strip()) == digest for line in linecache.getlines(frame.f_code.co_filename))


class KeyPool:
    """The recorded keys of one scope that no step of this replay has taken. The caller holds the execution's lock."""

    def __init__(self, records: Mapping[str, Record], outer: str, taken: Container[str], is_used: Callable[[str], object]) -> None:
        self._is_used = is_used
        self._records, self._taken, self._prefix = records, taken, f"{outer} / " if outer else ""
        self._last_number: collections.Counter[str] = collections.Counter()
        self._by_family: dict[str, collections.deque[str]] = collections.defaultdict(collections.deque)
        self._by_identity: dict[tuple[str, str], collections.deque[str]] = collections.defaultdict(collections.deque)
        self._by_older_digest: dict[tuple[str, str], collections.deque[str]] = collections.defaultdict(collections.deque)
        self._by_state: dict[tuple[str, str, str], collections.deque[str]] = collections.defaultdict(collections.deque)
        in_scope = (key for key, record in records.items() if record.get("in", "") == outer)
        for _, family, key in sorted((*self._parse(key), key) for key in in_scope):
            self._by_family[family].append(key)
            identity, *older = [SleepId(*records[key]["sleep"]).follows] if family == SLEEP else records[key]["args"].split(" ")
            self._by_identity[family, identity].append(key)
            for digest in (identity, *older) if "origin" in records[key] else ():
                self._by_state[family, digest, Origin(*records[key]["origin"]).state].append(key)
            for digest in older:
                self._by_older_digest[family, digest].append(key)

    def key_of_call(self, name: str, fingerprint: str, origin: Origin | None, matches: Callable[[Record], bool]) -> str:
        """Return the key of the first recorded call of a function with the same arguments, or else a new key.

        A call with the same origin is preferred. The state of an origin is not required, because it may hold a counter or a time.
        """

        def is_in_module(key: str) -> bool:
            recorded = self._records[key].get("origin", [""])[0]
            return not (origin and origin.module and recorded) or recorded == origin.module

        digests = fingerprint.split(" ")  # old and new code may each have recorded some of several identical calls
        same_state = [self._by_state.get((name, digest, origin.state)) for digest in digests] if origin and origin.state else []
        any_state = [self._by_older_digest.get((name, digests[0])), *(self._by_identity.get((name, digest)) for digest in digests)]
        for queues in (same_state, any_state):
            if equal := [key for queue in queues if queue and (key := next(filter(is_in_module, self._free(queue)), ""))]:
                return min(equal, key=self._parse)
        similar = itertools.islice(filter(is_in_module, self._free(self._by_family[name])), MAX_MATCHED)
        return next((key for key in similar if matches(self._records[key])), "") or self._new_key(name)

    def unfinished_calls(self, name: str) -> list[str]:
        """Return the interrupted calls of a function that may be repeated, and that the program has not reached."""
        began = (key for key in self._free(self._by_family[name]) if "began" in self._records[key])
        return [key for key in began if not self._records[key].keys() & {"once", "unkept"}]

    def key_of_sleep(self, sleep: SleepId) -> str:
        """Return the key of a recorded sleep at the same place, with the same duration or line, or else a new key."""
        best, best_score = "", (False, False)
        for key in self._free(self._by_identity[SLEEP, sleep.follows]):
            recorded = SleepId(*self._records[key]["sleep"])
            if recorded.is_short_beside(sleep) and sleep.duration > max(SHORT, MAX_GROWTH * recorded.duration):
                continue  # one line, such as that of a helper function, can serve a removed sleep and a long one
            if (score := (recorded.duration == sleep.duration, recorded.line == sleep.line)) > best_score:
                best, best_score = key, score
            if all(best_score):
                break
        return best or self._new_key(SLEEP)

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
            if sleep.is_short_beside(recorded) and _caller_has_line(recorded.line):
                return key
        return ""

    def is_pending(self, key: str) -> bool:
        """Report whether a recorded step has not ended, and has not been reached in this replay."""
        return key not in self._taken and not has_outcome(self._records[key])

    def _free(self, keys: collections.deque[str]) -> Iterator[str]:
        while keys and keys[0] in self._taken:
            keys.popleft()
        return itertools.islice((key for key in keys if key not in self._taken), MAX_COMPARED)

    def _new_key(self, family: str) -> str:
        while True:
            self._last_number[family] += 1
            number = self._last_number[family]
            key = self._prefix + (f"(sleep {number})" if family == SLEEP else f"{family} #{number}" if number > 1 else family)
            if key not in self._taken and not self._is_used(key):
                return key

    def _parse(self, key: str) -> tuple[int, str]:
        """Return the number and the family of a recorded key."""
        name = key.removeprefix(self._prefix)
        if "sleep" in self._records[key]:
            return int(name.removeprefix("(sleep ").removesuffix(")")), SLEEP
        numbered = re.fullmatch(r"(.*) #([0-9]{1,9})", name, re.DOTALL)
        return (int(numbered[2]), numbered[1]) if numbered else (1, name)
