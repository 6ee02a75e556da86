# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores the checkpoints of one thread or subgraph in an agent, and serializes changes to them."""

from __future__ import annotations

import bisect
import contextlib
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple, TypeVar

from ..._base.errors import Conflict, Fenced, NotFound, OutcomeUnknown, Unavailable, VersionGone
from ..._base.tags import Tagging
from ..._base.version import Version
from ..._store.agent import Agent, Client, Unchanged
from ..._store.several import time_for
from ..._tasks.waits import Wait
from ..errors import CheckpointGone
from ..place import Place
from ..record import (
    CARRIES,
    CONTENT_TYPE,
    Record,
    Unpacked,
    Value,
    Write,
    channel_offsets,
    pack,
    unpack,
)
from .interrupts import ASKS, SERVED, without_question
from .origin import origins_in, with_origin, without_origins
from .shown import Shown
from .status import LEASE, ThreadRun, ThreadStatus

T = TypeVar("T")
ID = "checkpoint"  # the label with the id of a version's record
EMPTIED = "emptied"  # the label of a version by which a rollback of a thread has emptied a subgraph
PURGED = "purged"  # the reason of an error for a version that a purge has removed
RESTORED = "hawser.archive"  # the label of a version that was restored from an archive
MAX_CACHED = 4  # records that a log caches
LOOKAHEAD = 32  # records that a listing reads ahead to sort late writes
MAX_CONFLICTS = 100
# Seconds that early writes wait for their checkpoint, so that both are saved together.
BATCH_WAIT = 0.2
# Seconds that the first checkpoint of a run waits for its writes, for the same reason.
INPUT_WAIT = 0.01
# Seconds that the writes of a step's only task wait for the next checkpoint, which then carries
# them.
CARRY_WAIT = 0.02
# Bytes of carried writes, which count towards the size limit of their carrier.
MAX_CARRIED = 64 << 10
MAX_REMOVED = 512  # versions per call


class Change:
    """A change to one record.

    ``apply`` receives the record, or None if it does not exist, and returns the new record.
    ``apply`` is called again after a conflict with another process. It returns its argument to
    change nothing.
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
        """Whether the change may arrive shortly before its checkpoint."""
        self.expects_writes = False
        """Whether the change saves a checkpoint whose writes are about to arrive."""
        self.is_held = False
        """Whether the change saves writes, and waits for the next checkpoint to carry them."""
        self.held: HeldWrites | None = None
        """For a checkpoint, the writes of its parent that it should carry."""
        self.delay: Wait | None = None
        """A wait before the caller saves, because another caller will probably save the change.

        None means no wait.
        """
        self.tagging: Tagging | None = None
        """New tags for the thread."""
        self.is_done = False
        self.error: BaseException | None = None


class HeldWrites(NamedTuple):
    """A queued change that only adds writes to a record, and the function that returns them."""

    change: Change
    serialize: Callable[[], Sequence[Write]]

    def is_small(self) -> bool:
        """Report whether a checkpoint may carry the writes."""
        try:
            return (
                sum(len(piece) for write in self.serialize() for piece in write.value.pieces)
                <= MAX_CARRIED
            )
        except Exception:  # the change raises this error again when it is applied
            return False


class CheckpointLog:
    """The records of one thread or subgraph.

    Each change to a record creates a version that is labelled with the record's id. The newest
    version with an id is therefore the current form of that record. Changes to one record are
    applied in the order in which they were queued, and changes that are queued together are saved
    together.

    Retention always keeps the newest version. So after a change to any other record, the log saves
    the newest checkpoint again.
    """

    def __init__(self, agent: Agent, place: Place) -> None:
        self._lock = threading.RLock()
        self.write_as(agent)
        self.place = place
        self.root: CheckpointLog | None = None
        """For a subgraph, the log of its thread. The owner of a thread also owns its subgraphs."""
        self.is_served = False
        """Whether the thread belongs to the LangGraph server.

        It then gets no lease label, so ``resume`` ignores it.
        """
        self.newest = ""
        """The greatest checkpoint id, or "" for none."""
        self.last = ""
        """The greatest id of a record. Writes may come before their checkpoint."""
        self.deleted = ""
        """The greatest id before the thread was deleted. Late writes up to this id are dropped."""
        self.purged = ""
        """The greatest id before the thread was purged.

        A checkpoint that continues such an id is rejected.
        """
        self.purges = 0
        """The number of purges that have removed a version which this log knew."""
        self.is_purged = False
        """Whether the last load has found no agent because of a purge."""
        self.size = 0
        """The size of the newest state in bytes."""
        self.status = ThreadStatus()
        """The runs on the thread. A subgraph has none."""
        self.shown = Shown()
        """The steps of the thread's output stream, if the saver streams."""
        self.is_taken_over = False
        """Whether this process holds the claim by which it resumes the thread after a crash."""
        self._has_origin = False  # whether the agent is known to have the tag of its served thread
        self._unchecked = 0  # the version for which the check for a purge has failed
        # Whether this log has saved another record after the newest checkpoint.
        self._is_covered = False
        self._records: dict[str, Record] = {}  # cached records, as of version agent.head
        self._changes: list[Change] = []
        # The positions of large channels in the state that this log saved last.
        self._offsets: Mapping[str, int] = {}

    def enqueue(self, change: Change) -> None:
        """Queue a change.

        The caller must then call ``wait``, or wait for the change's delay and call ``save``.
        """
        if change.may_be_early or change.expects_writes:
            change.delay = Wait(BATCH_WAIT if change.may_be_early else INPUT_WAIT)
        # Append before the check, so that a concurrent save either finds the change or affects the
        # check.
        self._changes.append(change)
        if change.delay and not self._is_early(change):
            change.delay = None

    def hold(self, change: Change) -> None:
        """Queue writes as ``enqueue`` does, for the next checkpoint to carry.

        If it does not, their caller saves them.
        """
        change.is_held, change.delay = True, Wait(CARRY_WAIT)
        self._changes.append(change)
        if any(other.id == change.id and other is not change for other in self._changes.copy()):
            change.delay = None  # the writes can share the save of their own checkpoint

    def _is_early(self, change: Change) -> bool:
        """Report whether writes have arrived before their checkpoint, or the reverse."""
        if not self._is_known or change.id <= self.last:
            return False
        return all(
            other.may_be_early == change.may_be_early
            for other in self._changes.copy()
            if other.id == change.id
        )

    def wait(self, change: Change) -> None:
        """Wait until a change is saved, or raise its error."""
        if change.delay:
            change.delay.block()
        self.save(change)

    def save(self, change: Change) -> None:
        """Save a change with all queued changes to its record, and raise the change's error.

        Nothing is saved if another caller has saved the change.
        """
        if not change.is_done:
            with self._lock:
                if not change.is_done:
                    self._save_queued(change.id)
        if change.error:
            raise change.error

    def _save_queued(self, id: str) -> None:  # noqa: A002
        """Save the queued changes to a record.

        Held writes that are too large for it are saved first.
        """
        group = [change for change in self._changes.copy() if change.id == id]
        held = next(
            (change.held for change in group if change.held and not change.held.change.is_done),
            None,
        )
        if held and held.change.id < id and not held.is_small():
            self._save_queued(held.change.id)
            held = None
        for change in group:
            self._changes.remove(change)
        try:
            self._save_together(group, held)
        finally:
            delay = held.change.delay if held else None
            if delay:
                delay.end()

    def copy(self, record: Record, tags: Sequence[str] = ()) -> None:
        """Save a record from another log.

        If this log already has the checkpoint, add only the missing writes. If the save creates the
        agent, the agent gets ``tags``.
        """
        if self.is_served:
            tags = without_origins(tags)

        def apply(_log: CheckpointLog, existing: Record | None) -> Record:
            change.tagging = Tagging.of(tags) if tags and not self.agent.head else None
            if existing is None:
                return record
            return (existing if existing.checkpoint else record).add(
                (*record.writes, *existing.writes)
            )

        change = Change(record.id, apply)
        self.enqueue(change)
        self.wait(change)

    def _save_together(self, group: Sequence[Change], held: HeldWrites | None) -> None:
        """Apply and save the changes to one record, and store the outcome in each change."""
        error: BaseException | None = None
        try:
            self.status.wake()
            self._repeat(group, held)
            # If changes are queued, the last of them saves the newest checkpoint again.
            if not self._changes:
                self._resave_newest()
        except Exception as failure:
            error, self._is_known = failure, False
        except BaseException:
            # An error such as KeyboardInterrupt must not be raised in other threads.
            error, self._is_known = (
                OutcomeUnknown("the process was interrupted during a save"),
                False,
            )
            raise
        finally:
            for change in group:
                change.error = change.error or error
                change.is_done = True
            for change in (*group, *self._changes.copy()):
                delay = change.delay
                if delay and (change.is_done or (change.id <= self.last and not change.is_held)):
                    delay.end()

    def _repeat(self, group: Sequence[Change], held: HeldWrites | None) -> None:
        """Apply changes to the current record and save it, retrying after conflicts."""
        purges = self.root.purges if self.root else 0
        for attempt in range(MAX_CONFLICTS):
            if not self._is_known or (self.deleted and not self.agent.head):
                # A deleted thread may have been undeleted.
                self.refresh(after_conflict=attempt > 0)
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
            parent = (
                self.find(record.parent)
                if held and held.change.id == record.parent == self.newest < record.id
                else None
            )
            if held and parent and not parent.writes:
                record = record.carry(held.serialize())
            is_first = not self.agent.head
            try:
                self._save(
                    record,
                    next(
                        (change.tagging for change in group if change.tagging and not change.error),
                        None,
                    ),
                )
            except Conflict:
                self._is_known = False
                if attempt == MAX_CONFLICTS - 1:
                    raise
            else:
                if held and parent and not parent.writes:
                    self._remember(parent.add(record.carried))
                    self._changes.remove(held.change)
                    held.change.is_done = True
                if is_first and self.root:
                    self._follow_purged_root(self.root, purges)
                return

    def _follow_purged_root(self, root: CheckpointLog, purges: int) -> None:
        """Purge a new subgraph, and raise CheckpointGone, if its thread was purged during the run.

        The check follows the save, so that either the purge finds the subgraph or this check finds
        the purge. ``purges`` is the thread's count before the save.
        """
        with root._lock:
            version, is_known = root.agent.head, root.purges != purges
        if is_known or (root.status.runs and version and root._is_version_purged(version)):
            self.agent.delete(purge=True)
            self._is_known = False
            root.refresh()
            raise self.purge_error()

    def _is_version_purged(self, version: int) -> bool:
        try:
            self.agent._load(lambda *_: None, version=version, unless=version)
        except Unchanged:
            pass
        except (NotFound, VersionGone) as error:
            return error.reason_code == PURGED
        return False

    def _check_purge(self, version: int) -> None:
        """Record a purge if one has removed ``version``, which the cached fields describe.

        A later call repeats a failed check.
        """
        self._unchecked, self._is_known = self._unchecked or version, False
        if self._unchecked and self._is_version_purged(self._unchecked):
            self.purged = self.deleted = max(self.deleted, self.last)
            self.purges += 1
        self._unchecked = 0

    def purge_error(self) -> CheckpointGone:
        """Return the error of a save that is based on a purged version."""
        error = CheckpointGone(
            f"thread {self.place.thread!r} was purged, "
            "so a run cannot continue from its checkpoints"
        )
        error.reason_code, error.advice = (
            PURGED,
            "Start a new run, which begins with an empty thread",
        )
        return error

    def _resave_newest(self) -> None:
        """Save the newest checkpoint again if this log has saved another record after it."""
        record = self.find(self.newest) if self._is_covered else None
        if record:
            try:
                self._save(record)
            except Conflict:  # the process that won the conflict saves it again
                self._is_known = self._is_covered = False

    def _check_owner(self) -> None:
        """Raise the error that a write to this log's agent would get because of another owner."""
        fence = self.agent._fence().get("Hawser-Fence")
        claim = self.agent._db.call("GET", "claims/" + self.agent.name).json()
        owners = [holder for holder in claim["holders"] if not holder["ending"]]
        if claim["fenced"] and fence not in [holder["fence"] for holder in owners]:
            error = Fenced(
                f"thread {self.place.thread!r} is fenced: only its owner can write to its subgraphs"
            )
            error.owner = owners[0]["instance"] if owners else ""
            raise error

    def relabel(
        self,
        *,
        at: int = 0,
        unless: Mapping[str, str] | None = None,
        request: Value | None = None,
        run: ThreadRun | None = None,
    ) -> bool:
        """Save the newest checkpoint again with the current status; report whether it was saved.

        Nothing is saved if another process saves first, if ``at`` is given and is not the newest
        version, or if the newest version has the labels in ``unless``. ``request`` replaces the
        checkpoint's request. A save for ``run`` is skipped if that run has ended or was superseded,
        because the thread may then belong to a takeover.
        """
        with self._lock:
            if unless and unless.items() <= self.newest_labels().items():
                return False
            if not self._is_known:
                self.refresh()
            record = self.find(self.newest or self.last)
            if not record or (at and at != self.agent.head) or self.status.is_superseded:
                return False
            if run and (run.is_superseded or run not in self.status.runs):
                return False
            try:
                self._save(replace(record, request=request) if request else record)
            except BaseException as error:
                self._is_known = False
                if isinstance(error, Conflict):
                    return False
                raise
            return True

    def give_up(self, at: int, labels: dict[str, str]) -> bool:
        """Replace the status with ``labels``, unless the thread has changed since version ``at``.

        Report whether it was saved.
        """
        with self._lock:
            self.status.stop(self.newest, labels)
            try:
                return self._as_owner(lambda: self.relabel(at=at))
            finally:
                self.status.proceed()

    def replace_lease(self, labels: dict[str, str]) -> None:
        """Replace this process's lease in the newest labels, unless another run has started."""
        with self._lock:
            lease = self.status.lease
            if not lease or self.status.active():
                return
            self.refresh()
            if self.newest_labels().get(LEASE) == lease:
                with self.status.lock:
                    if self.status.active():
                        return
                    self.status.stop(self.newest, labels)
                self.relabel()

    def newest_labels(self) -> Mapping[str, str]:
        """Return the labels of the newest version."""
        version = self._newest_version()
        return version.labels if version else {}

    def _newest_version(self) -> Version | None:
        with contextlib.suppress(NotFound):
            return self.agent.show().version
        return None

    def _with_origin(self, tagging: Tagging | None) -> Tagging | None:
        """Return the tagging after which the agent also has the tag of its served thread."""
        tags: Sequence[str] = tagging.tags if tagging else ()
        if not tagging and self.agent.head:  # the save must keep the agent's other tags
            version = None if self._has_origin else self._newest_version()
            if not version or self.place.thread in origins_in(version.tags):
                return None
            tags = without_origins(version.tags)
        return Tagging.of(with_origin(tags, self.place.thread))

    def _save(self, record: Record, tagging: Tagging | None = None) -> None:
        last = max(self.last, record.id)
        newest = max(self.newest, record.id) if record.checkpoint else self.newest
        state = pack(self.place, record, newest, last)
        self.size = len(state)
        # The newest version must carry the thread's open question, even if it stores a late write
        # to an old checkpoint.
        current = record if record.id >= newest else self.find(newest)
        question = current.labels.get(ASKS) if current else None
        labels = {
            ID: record.id,
            **without_question(record.labels),
            **({} if question is None else {ASKS: question}),
        }
        if question is not None and self.is_served:
            labels[SERVED] = "true"
        status = self.status.labels(newest, current.request if current else None)
        offsets = channel_offsets(record, state)
        hints = [
            (self._offsets[name], offset)
            for name, offset in offsets.items()
            if name in self._offsets
        ]
        if self.is_served:
            tagging = self._with_origin(tagging)
        self.agent._save_encoded(
            state, CONTENT_TYPE, labels={**labels, **status}, hints=hints, tagging=tagging
        )
        self._has_origin = self.is_served
        self._offsets = offsets
        self.is_purged = False
        self.status.on_saved(status)
        self._remember(record)
        self.newest, self.last, self._is_covered = newest, last, record.id != newest

    def refresh(self, *, after_conflict: bool = False) -> None:
        """Load the changes of other processes."""
        with self._lock:
            head = self.agent.head
            if self.root and _differ_in_generation(self.agent, self.root.agent):
                # The cluster was restored, and would reject a save that builds on the cached
                # version.
                self._is_known = False
            try:
                stored = self._load(unless=self.agent.head if self._is_known else 0)
            except Unchanged:
                return
            except NotFound as error:
                if head:
                    self.status.on_foreign_save()
                self.is_purged = error.reason_code == PURGED
                self._check_purge(head)
                self.deleted = max(self.deleted, self.last)
                self.newest = self.last = ""
                self._records.clear()
            else:
                self.is_purged = False
                if head != self.agent.head:
                    self.status.on_foreign_save()
                # A new thread may have the name of a purged one.
                is_writing = after_conflict or self.status.runs
                self._check_purge(head if head != self.agent.head and is_writing else 0)
                self.newest, self.last, self.size = stored.newest, stored.last, stored.size
                self.place = self.place.resolve(stored.place)
                self._records = {stored.record.id: stored.record}
                self._is_known = False  # mark the cache as stale, in case the next call fails
                self._check_newest()
            self._is_known, self._is_covered = True, False

    def _check_newest(self) -> None:
        """Fall back to the newest checkpoint that exists.

        A fork, or retention, can omit the one that the state names.
        """
        if self.newest and not self.find(self.newest):
            records = (
                self.find(version.id) for version in newest_first(self.agent._db, self.agent.name)
            )
            self.newest = next(
                (record.id for record in records if record and record.checkpoint), ""
            )

    def _load(self, **which: Any) -> Unpacked:
        """Load a state.

        After a timeout, look up the state's size, and retry if that size needs a longer timeout.
        """
        try:
            return self.agent._load(unpack, wait=time_for(self.size), **which)
        except Unavailable as error:
            newest = (
                self.agent.show().version if isinstance(error.__cause__, TimeoutError) else None
            )
            if not newest or time_for(newest.size) <= time_for(self.size):
                raise
            return self.agent._load(unpack, wait=time_for(newest.size), **which)

    def find(self, id: str) -> Record | None:  # noqa: A002
        """Return a record as of the last known version, or None."""
        with self._lock:
            if id not in self._records:
                if not id or id > self.last:
                    return None
                try:
                    stored = self._load(label={ID: id})
                except NotFound:
                    return None
                self._remember(self._complete(stored.record))
            return self._records.get(id)

    def _complete(self, record: Record) -> Record:
        """Return a record with the writes that its child carries."""
        if record.writes or record.id >= self.newest:
            return record
        carrier = _carrier_of(self.agent._db, self.agent.name, record.id)
        if carrier:
            with contextlib.suppress(NotFound, VersionGone):
                return record.add(self._load(version=carrier).record.carried)
        return record

    def values(self, id: str) -> Iterator[Value]:  # noqa: A002
        """Yield the channel values and the seeds of a record, then those of all cached records."""
        with self._lock:
            first = self.find(id)
            records = [first, *self._records.values()] if first else [*self._records.values()]
        for record in records:
            yield from (value for _, value in record.channels.values())
            yield from (past.seed for past in record.histories.values() if past.seed)

    def read(self, id: str | None) -> Record | None:  # noqa: A002
        """Return the current record of a checkpoint, by default of the newest checkpoint."""
        with self._lock:
            # The reader of a stream can get a task's update, and read or edit the state, while the
            # task's writes are held.
            if any(change.is_held and change.id == self.newest for change in self._changes.copy()):
                self._save_queued(self.newest)
            self.refresh()
            if id and id != self.newest:
                # The record may have been removed, which creates no version.
                self._records.pop(id, None)
            if not id:
                self._check_newest()
            record = self.find(id or self.newest)
        return record if record and record.checkpoint else None

    def is_truncated(self) -> bool:
        """Report whether checkpoints before the oldest one were removed."""
        oldest = self.find(
            min(
                (version.id for version in newest_first(self.agent._db, self.agent.name)),
                default="",
            )
        )
        return bool(oldest and oldest.parent)

    def delete(self) -> None:
        """Delete all records."""
        with self._lock:
            while True:
                self.refresh()
                if not self.agent.head:
                    return
                # Another process changed or deleted the agent first.
                with contextlib.suppress(Conflict, NotFound):
                    self._as_owner(lambda: self.agent.delete())
                self._is_known = False

    def remove(self, is_gone: Callable[[dict[str, Any]], bool]) -> None:
        """Remove each record that has a version for which ``is_gone`` is true.

        Delete the agent if no record remains.
        """
        with self._lock:
            self._as_owner(lambda: self._remove(is_gone))

    def _as_owner(self, work: Callable[[], T]) -> T:
        """Call ``work``, and retry it under a claim if the agent is fenced.

        The claim fails if another process owns the agent.
        """
        try:
            return work()
        except Fenced:
            plain = self.agent
            with plain.claim(timeout=0) as own:
                self.write_as(own)
                try:
                    return work()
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
        numbers = [
            version["version"]
            for version in versions
            if version["labels"][ID] in gone and not version["pinned"]
        ]
        for i in range(0, len(numbers), MAX_REMOVED):
            self.agent.remove(*numbers[i : i + MAX_REMOVED])
        for id in gone:  # noqa: A001
            self._records.pop(id, None)
        return None

    def keep_newest(self) -> None:
        """Remove all records before the newest checkpoint."""
        self.remove(lambda version: version["labels"][ID] < self.newest)

    def _rewind(self, left: set[str]) -> None:
        """Make the newest checkpoint in ``left`` the current one, by saving it as a new version."""
        for id in sorted(left, reverse=True):  # noqa: A001
            record = self.find(id)
            if record and record.checkpoint:
                self.newest, self.last = "", max(left)
                return self._save(record)
        return None

    def write_as(self, agent: Agent) -> None:
        """Use another handle, such as the owner's, for all further writes."""
        agent._saves_often = True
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
    stored_size: int
    """The compressed size of the version's state or delta."""
    labels: Mapping[str, str]
    carrier: int
    """The later version that carries the record's writes, or 0."""


def newest_first(hawser: Client, name: str, id: str | None = None) -> Iterator[RecordVersion]:  # noqa: A002
    """Yield the records of an agent, or only the record ``id``, in descending order of ids.

    The versions are read lazily. They are ordered by id except for late writes, so the function
    reads LOOKAHEAD records ahead to sort them.
    """
    seen: set[str] = set()
    ahead: list[RecordVersion] = []
    carriers = {id: _carrier_of(hawser, name, id)} if id else {}
    for version in (
        _versions(hawser, name, label=[f"{ID}={id}"]) if id else _current_versions(hawser, name)
    ):
        record_id = version["labels"][ID]
        carriers.setdefault(version["labels"].get(CARRIES, ""), version["version"])
        if record_id not in seen:
            seen.add(record_id)
            carrier = carriers.pop(record_id, 0)
            bisect.insort(
                ahead,
                RecordVersion(
                    record_id,
                    name,
                    version["version"],
                    version["size"],
                    version["stored_size"],
                    version["labels"],
                    carrier,
                ),
            )
        if len(ahead) > LOOKAHEAD:
            yield ahead.pop()
    yield from reversed(ahead)


def _carrier_of(hawser: Client, name: str, id: str) -> int:  # noqa: A002
    """Return the version that carries the writes of a record, or 0.

    A rollback to the record undoes its carrier.
    """

    def newest(label: str) -> int:
        return next(
            (
                version["version"]
                for version in _versions(hawser, name, limit=1, label=[f"{label}={id}"])
            ),
            0,
        )

    carrier = newest(CARRIES)
    return carrier if carrier and carrier > newest(ID) else 0


def _current_versions(hawser: Client, name: str) -> Iterator[dict[str, Any]]:
    """Yield the versions of records, newest first, except those undone by a rollback or restore."""
    max_version, max_id = None, None
    with contextlib.suppress(NotFound):
        for version in hawser._pages("versions/" + name, "versions", {}, None):
            labels, origin = version["labels"], version.get("origin")
            if version["state"] != "live" or (max_version and version["version"] > max_version):
                continue
            if EMPTIED in labels:
                return
            if ID not in labels or (max_id and labels[ID] > max_id):
                continue
            if origin and origin["agent"] == version["agent"]:
                max_version = origin["version"]
            elif RESTORED in labels:
                max_id = labels[ID]
            yield version


def _versions(
    hawser: Client, name: str, limit: int | None = None, **query: Any
) -> Iterator[dict[str, Any]]:
    """Yield the versions of records, newest first."""
    with contextlib.suppress(NotFound):
        for version in hawser._pages("versions/" + name, "versions", query, limit):
            if version["state"] == "live" and ID in version["labels"]:
                yield version


def _differ_in_generation(first: Agent, second: Agent) -> bool:
    """Report whether the cluster was restored between the last reads of two handles."""
    return len({agent._seen.partition(".")[0] for agent in (first, second) if agent._seen}) > 1
