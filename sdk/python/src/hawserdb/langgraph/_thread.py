# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The agent that holds the checkpoints of one place, and the turns of those who change it."""

from __future__ import annotations

import bisect
import contextlib
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ..agent import Agent, Unchanged, time_for
from ..client import Hawser
from ..errors import Conflict, Fenced, NotFound, OutcomeUnknown, Unavailable
from ._interrupts import ASKS, without_question
from .place import Place
from .record import CONTENT_TYPE, Record, Unpacked, Value, pack, unpack

ID = "checkpoint"  # the label of a version that says which record it is
MAX_CACHED = 4  # records that a line remembers
LOOKAHEAD = 32  # records
MAX_CONFLICTS = 100
BATCH_WAIT = 0.2  # seconds for which writes wait for their checkpoint, to be saved with it
MAX_REMOVED = 512  # versions in one call


class Change:
    """A change of one record. ``apply`` gets the record, None if there is none, and returns the new one.

    It may be called again when another process was faster, and returns what it got to change nothing.
    """

    def __init__(
        self,
        id: str,  # noqa: A002
        apply: Callable[[CheckpointLog, Record | None], Record | None],
        *,
        may_be_early: bool = False,
    ) -> None:
        self.id = id
        self.apply = apply
        self.may_be_early = may_be_early
        """Whether it may come before the record, which then follows soon."""
        self.is_done = False
        self.error: BaseException | None = None


class CheckpointLog:
    """The records of one place.

    Each change of a record makes a version, labelled with the record's id. So the newest version
    with an id is that record, whichever was changed in between. Changes of one record take effect
    in the order in which they were asked for; those that wait together are saved together.

    Retention always keeps the newest version. So after a change of any other record the line saves
    the newest checkpoint again.
    """

    def __init__(self, agent: Agent, place: Place) -> None:
        self._lock = threading.Condition()
        self.write_as(agent)
        self.place = place
        self.root: CheckpointLog | None = None
        """The line of the thread, if this is that of a subgraph. The owner of the thread owns its subgraphs."""
        self.newest = ""
        """The greatest id of a checkpoint, empty for none."""
        self.last = ""
        """The greatest id of a record. Writes may come before their checkpoint."""
        self.deleted = ""
        """The greatest id that a deleted thread had. What is written for it comes too late."""
        self.size = 0
        """Bytes of the newest state."""
        self._is_covered = False  # whether this line has saved another record after the newest checkpoint
        self._records: dict[str, Record] = {}  # those of the version that agent.head names
        self._changes: list[Change] = []

    def enqueue(self, change: Change) -> None:
        """Queue a change. Somebody has to wait for it."""
        self._changes.append(change)

    def wait(self, change: Change) -> None:
        """Return when a change is saved, or raise its error. Who has the turn saves all that waits for the same record."""
        with self._lock:
            if change.may_be_early and self._is_known:  # LangGraph has asked for its checkpoint before, or does so now
                self._lock.wait_for(lambda: change.is_done or change.id <= self.last, BATCH_WAIT)
            if not change.is_done:
                group = [other for other in list(self._changes) if other.id == change.id]
                for other in group:
                    self._changes.remove(other)
                self._save_together(group)
                self._lock.notify_all()
        if change.error:
            raise change.error

    def copy(self, record: Record) -> None:
        """Save a record of another line. If this line has the checkpoint already, it only gets the writes that it lacks."""

        def apply(_log: CheckpointLog, existing: Record | None) -> Record:
            if existing is None:
                return record
            return (existing if existing.checkpoint else record).add((*record.writes, *existing.writes))

        change = Change(record.id, apply)
        self.enqueue(change)
        self.wait(change)

    def _save_together(self, group: Sequence[Change]) -> None:
        """Make the changes of one record, and note how that ended."""
        error: BaseException | None = None
        try:
            self._repeat(group)
            if not self._changes:  # else the last of them does it
                self._resave_newest()
        except Exception as failure:
            error, self._is_known = failure, False
        except BaseException:  # such as KeyboardInterrupt, which is for this thread alone
            error, self._is_known = OutcomeUnknown("the process was interrupted while it saved"), False
            raise
        finally:
            for change in group:
                change.error = change.error or error
                change.is_done = True

    def _repeat(self, group: Sequence[Change]) -> None:
        """Make changes on top of what is there, until no other process was faster."""
        for attempt in range(MAX_CONFLICTS):
            if not self._is_known or (self.deleted and not self.agent.head):  # a deleted thread may have been undeleted
                self.refresh()
            before = record = self.find(group[0].id)
            for change in group:
                change.error = None
                try:
                    record = change.apply(self, record)
                except Exception as error:
                    change.error = error
            if record is None or record is before:
                return
            if self.root:
                self.root._check_owner()
            try:
                self._save(record)
            except Conflict:
                self._is_known = False
                if attempt == MAX_CONFLICTS - 1:
                    raise
            else:
                return

    def _resave_newest(self) -> None:
        """Save the newest checkpoint again if this line has saved another record after it."""
        if self._is_covered and (record := self.find(self.newest)):
            try:
                self._save(record)
            except Conflict:  # the process that was faster does it
                self._is_known = self._is_covered = False

    def _check_owner(self) -> None:
        """Raise the error that a write to this line would get because of its claim."""
        fence = self.agent._fence().get("Hawser-Fence")
        claim = self.agent._db.call("GET", "claims/" + self.agent.name).json()
        owners = [holder for holder in claim["holders"] if not holder["ending"]]
        if claim["fenced"] and fence not in [holder["fence"] for holder in owners]:
            error = Fenced(f"thread {self.place.thread!r} is fenced: its subgraphs take writes of its owner only")
            error.owner = owners[0]["instance"] if owners else ""
            raise error

    def _save(self, record: Record) -> None:
        last = max(self.last, record.id)
        newest = max(self.newest, record.id) if record.checkpoint else self.newest
        state = pack(self.place, record, newest, last)
        self.size = len(state)
        # The newest version says whether the thread asks, also if it is that of an old checkpoint, for which a write came late.
        current = record if record.id >= newest else self.find(newest)
        question = current.labels.get(ASKS) if current else None
        labels = {ID: record.id, **without_question(record.labels), **({} if question is None else {ASKS: question})}
        self.agent._save_encoded(state, CONTENT_TYPE, labels=labels)
        self._remember(record)
        self.newest, self.last, self._is_covered = newest, last, record.id != newest

    def refresh(self) -> None:
        """Learn what other processes have saved."""
        with self._lock:
            try:
                stored = self._load(unless=self.agent.head if self._is_known else 0)
            except Unchanged:
                return
            except NotFound:
                self.deleted = max(self.deleted, self.last)
                self.newest = self.last = ""
                self._records.clear()
            else:
                self.newest, self.last, self.size = stored.newest, stored.last, stored.size
                self.place = self.place.resolve(stored.place)
                self._records = {stored.record.id: stored.record}
                self._is_known = False  # in case the next call fails
                self._check_newest()
            self._is_known, self._is_covered = True, False

    def _check_newest(self) -> None:
        """Fall back to the newest checkpoint that exists. A fork, or retention, can omit the one that the state names."""
        if self.newest and not self.find(self.newest):
            records = (self.find(version.id) for version in newest_first(self.agent._db, self.agent.name))
            self.newest = next((record.id for record in records if record and record.checkpoint), "")

    def _load(self, **which: Any) -> Unpacked:
        """Load a state. After a timeout it asks for the size, and tries again if a state so large needs more time."""
        try:
            return self.agent._load(unpack, wait=time_for(self.size), **which)
        except Unavailable as error:
            newest = self.agent.show().version if isinstance(error.__cause__, TimeoutError) else None
            if not newest or time_for(newest.size) <= time_for(self.size):
                raise
            return self.agent._load(unpack, wait=time_for(newest.size), **which)

    def find(self, id: str) -> Record | None:  # noqa: A002
        """Return a record, as of the version that is known."""
        with self._lock:
            if id not in self._records:
                if not id or id > self.last:
                    return None
                try:
                    stored = self._load(label={ID: id})
                except NotFound:
                    return None
                self._remember(stored.record)
            return self._records.get(id)

    def values(self, id: str) -> Iterator[Value]:  # noqa: A002
        """Yield the values of a record, then those of others that this process remembers."""
        with self._lock:
            first = self.find(id)
            records = [first, *self._records.values()] if first else [*self._records.values()]
        for record in records:
            yield from (value for _, value in record.channels.values())

    def read(self, id: str | None) -> Record | None:  # noqa: A002
        """Return the newest form of a checkpoint, by default of the newest one."""
        with self._lock:
            self.refresh()
            if id and id != self.newest:  # it may have been removed, which makes no version
                self._records.pop(id, None)
            if not id:
                self._check_newest()
            record = self.find(id or self.newest)
        return record if record and record.checkpoint else None

    def is_truncated(self) -> bool:
        """Report whether checkpoints before the oldest one were removed."""
        oldest = self.find(min((version.id for version in newest_first(self.agent._db, self.agent.name)), default=""))
        return bool(oldest and oldest.parent)

    def delete(self) -> None:
        """Delete all records."""
        with self._lock:
            while True:
                self.refresh()
                if not self.agent.head:
                    return
                with contextlib.suppress(Conflict, NotFound):  # somebody was faster
                    self._as_owner(lambda: self.agent.delete())
                self._is_known = False

    def remove(self, is_gone: Callable[[dict[str, Any]], bool]) -> None:
        """Remove the records of which a version is gone. A thread that has none left is deleted."""
        with self._lock:
            self._as_owner(lambda: self._remove(is_gone))

    def _as_owner(self, work: Callable[[], None]) -> None:
        """Do work that writes. An agent that was owned before takes writes of owners only, and nobody else may own it now."""
        try:
            work()
        except Fenced:
            plain = self.agent
            with plain.claim(timeout=0) as own:
                self.write_as(own)
                try:
                    work()
                finally:
                    self.write_as(plain)

    def _remove(self, is_gone: Callable[[dict[str, Any]], bool]) -> None:
        for attempt in range(MAX_CONFLICTS):
            self.refresh()
            versions = list(_versions(self.agent._db, self.agent.name))
            gone = {version["labels"][ID] for version in versions if is_gone(version)}
            left = {version["labels"][ID] for version in versions} - gone
            if gone and not left:
                return self.delete()
            try:
                if gone and gone & {versions[0]["labels"][ID], self.newest}:
                    self._rewind(left)
                break
            except Conflict:
                self._is_known = False
                if attempt == MAX_CONFLICTS - 1:
                    raise
        numbers = [version["version"] for version in versions if version["labels"][ID] in gone and not version["pinned"]]
        for i in range(0, len(numbers), MAX_REMOVED):
            self.agent.remove(*numbers[i : i + MAX_REMOVED])
        for id in gone:  # noqa: A001
            self._records.pop(id, None)
        return None

    def keep_newest(self) -> None:
        """Remove all records before the newest checkpoint."""
        self.remove(lambda version: version["labels"][ID] < self.newest)

    def _rewind(self, left: set[str]) -> None:
        """Make the newest of some checkpoints that of the place, by a new version of it."""
        for id in sorted(left, reverse=True):  # noqa: A001
            record = self.find(id)
            if record and record.checkpoint:
                self.newest, self.last = "", max(left)
                return self._save(record)
        return None

    def write_as(self, agent: Agent) -> None:
        """Write by another handle from now on, such as that of the owner."""
        agent._is_frequent = True
        with self._lock:
            self.agent, self._is_known = agent, False

    def _remember(self, record: Record) -> None:
        self._records.pop(record.id, None)
        while len(self._records) >= MAX_CACHED:
            del self._records[next(iter(self._records))]
        self._records[record.id] = record


class RecordVersion(NamedTuple):
    """The newest version of a record."""

    id: str
    agent: str
    version: int
    size: int
    labels: Mapping[str, str]


def newest_first(hawser: Hawser, name: str, id: str | None = None) -> Iterator[RecordVersion]:  # noqa: A002
    """Yield the records of an agent, or only one. The greatest id comes first.

    Who needs a few gets them without a look at all versions. These are in the order of their ids,
    but for some that came late: so many are looked at ahead.
    """
    seen: set[str] = set()
    ahead: list[RecordVersion] = []
    for version in _versions(hawser, name, label=[f"{ID}={id}"] if id else []):
        record_id = version["labels"][ID]
        if record_id not in seen:
            seen.add(record_id)
            bisect.insort(ahead, RecordVersion(record_id, name, version["version"], version["size"], version["labels"]))
        if len(ahead) > LOOKAHEAD:
            yield ahead.pop()
    yield from reversed(ahead)


def _versions(hawser: Hawser, name: str, **query: Any) -> Iterator[dict[str, Any]]:
    """Yield the versions of records, newest first."""
    with contextlib.suppress(NotFound):
        for version in hawser._pages("versions/" + name, "versions", query, None):
            if version["state"] == "live" and ID in version["labels"]:
                yield version
