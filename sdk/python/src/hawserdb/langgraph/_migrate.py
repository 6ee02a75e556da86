# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Copies threads from another checkpointer, and verifies the copies."""

from __future__ import annotations

import copy
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from dataclasses import dataclass, field, replace
from typing import Any

from langgraph.checkpoint.base import BaseCheckpointSaver, CheckpointTuple
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

from .._base.errors import HawserError
from ._checkpoints.interrupts import with_question
from ._checkpoints.thread import ID, Change, CheckpointLog, _versions
from .place import Place, many
from .record import Record, Write
from .saver import HawserSaver
from .source import Entry, Source, Unreadable, verbatim
from .values import dump

# The label of a copied version, whose value is the digest of the source's entry. Later writes to
# that checkpoint keep the label. Checkpoints that are created in Hawser do not have it.
COPIED = "copied"
WORKERS = 4  # LangGraph threads that are processed concurrently


@dataclass
class Report:
    """What :func:`copy_threads` or :func:`verify_threads` has done so far."""

    total: int = 0
    """The number of checkpoints in the source at the start."""
    threads: int = 0
    checkpoints: int = 0
    """The number of checkpoints that were copied or compared."""
    present: int = 0
    """Checkpoints that had been copied before."""
    removed: int = 0
    """Old checkpoints that are no longer in Hawser, usually because of retention.

    They are skipped.
    """
    problems: list[str] = field(default_factory=list)
    """Messages about skipped threads, or about differences."""


def copy_threads(
    source: BaseCheckpointSaver[Any],
    target: HawserSaver | None = None,
    *,
    threads: Collection[str] | None = None,
    dry_run: bool = False,
    progress: Callable[[Report], None] = lambda _: None,
) -> Report:
    """Copy the threads of a ``PostgresSaver`` or ``SqliteSaver`` with all their checkpoints.

    ``threads`` limits the copy to some threads. Call it again to resume, or to copy checkpoints
    that were added since. The source is not modified.
    """
    copier = _Copier(source, target, progress)
    return copier.run(threads, lambda place: copier.copy(place, dry_run))


def verify_threads(
    source: BaseCheckpointSaver[Any],
    target: HawserSaver | None = None,
    *,
    threads: Collection[str] | None = None,
    progress: Callable[[Report], None] = lambda _: None,
) -> Report:
    """Compare each checkpoint of the source with its copy.

    The report lists the differences in ``problems``.
    """
    copier = _Copier(source, target, progress)
    return copier.run(threads, copier.compare)


class _Copier:
    """Copies or compares several threads concurrently."""

    def __init__(
        self,
        source: BaseCheckpointSaver[Any],
        target: HawserSaver | None,
        progress: Callable[[Report], None],
    ) -> None:
        saver, into = verbatim(source, target or HawserSaver())
        self.source, self.target = Source(saver), copy.copy(into)
        self.target._writers = "any"  # a copy is not a run, so skip the check for concurrent runs
        self.report, self._progress = Report(), progress
        self._lock = threading.Lock()  # guards the report and the iterator of places
        self._is_stopped = False

    def run(self, threads: Collection[str] | None, work: Callable[[Place], None]) -> Report:
        """Call ``work`` for each thread and subgraph, and return the report.

        None selects all threads.
        """
        many(() if threads is None else threads, "threads")
        self.report.total = self.source.count(threads)
        self.report.problems = [
            f"the source has no thread {id!r}"
            for id in threads or ()  # noqa: A001
            if not self.source.count([id])
        ]
        places = self.source.places(threads)
        with ThreadPoolExecutor(WORKERS) as pool:
            workers = [pool.submit(self._work, places, work) for _ in range(WORKERS)]
            try:
                wait(workers, return_when=FIRST_EXCEPTION)
            finally:
                self._is_stopped = True
        for worker in workers:
            worker.result()
        return self.report

    def _work(self, places: Iterator[Place], work: Callable[[Place], None]) -> None:
        while not self._is_stopped:
            with self._lock:
                place = next(places, None)
            if place is None:
                return
            try:
                work(place)
            except HawserError as error:
                if error.retry != "never" or isinstance(error, Unreadable):
                    raise  # the other threads would fail too
                self._note(problems=[f"{_name(place)}: {error}"])
            self._note(threads=0 if place.ns else 1)

    def _note(self, **counts: Any) -> None:
        """Add to the report."""
        with self._lock:
            for name, value in counts.items():
                setattr(self.report, name, getattr(self.report, name) + value)
            self._progress(self.report)

    def copy(self, place: Place, is_dry: bool) -> None:
        """Copy the checkpoints of a place that are missing, or have changed since their copy."""
        log = self.target._log(place)
        existing: dict[str, str | None] = {}
        for version in _versions(self.target.hawser, log.agent.name):
            existing.setdefault(version["labels"][ID], version["labels"].get(COPIED))
        oldest = min(existing, default="")
        entries = self.source.entries(place)
        left = [entry for entry in entries if entry.id in existing or entry.id > oldest]
        wanted = {
            entry.id for entry in left if existing.get(entry.id, "") not in (entry.digest, None)
        }
        if wanted and None in existing.values():
            raise HawserError(
                "the thread has changed in both Hawser and the source since it was copied, "
                "so it was skipped; "
                "to use the source's version, delete the thread in Hawser first"
            )
        if wanted and _is_javascript(self.source.read(place, entries[-1].id)):
            raise HawserError(
                "the thread was saved by LangGraph.js; only Python threads can be copied"
            )
        self._note(removed=len(entries) - len(left))
        changed: set[str] = set()
        for entry in left:
            if self._is_stopped:
                return
            is_again = entry.parent in changed and _has_histories(log.find(entry.id))
            if entry.id not in wanted and not is_again:
                self._note(present=1)
                continue
            if not is_dry:
                self._copy(log, place, entry, is_again)
            self._note(checkpoints=1)
            if entry.id in existing:
                changed.add(entry.id)

    def _copy(self, log: CheckpointLog, place: Place, entry: Entry, is_again: bool) -> None:
        """Copy a checkpoint with the writes that followed it, as one version."""
        stored = self.source.writes(place, entry.id)
        original = self.source.read(place, entry.id)
        if original is None:
            return
        values, versions = (
            original.checkpoint["channel_values"],
            original.checkpoint["channel_versions"],
        )
        # A channel with the parent's version reuses the parent's value. Mark channels without a
        # value as new, so that they stay empty.
        empty = {name: version for name, version in versions.items() if name not in values}
        put = self.target._put(
            place.config(entry.parent), original.checkpoint, original.metadata, empty, is_moved=True
        )
        writes = [Write(*about, dump(self.target.serde, value)) for about, value in stored]

        def apply(log: CheckpointLog, record: Record | None) -> Record | None:
            if record and record.labels.get(COPIED) == entry.digest and not is_again:
                return record  # another process has already copied it
            copied = put.apply(log, record)
            assert copied  # noqa: S101
            labels: Mapping[str, str] = {**copied.labels, COPIED: entry.digest}
            if not place.ns:
                about = [(channel, value) for (_, _, channel, _), value in stored]
                labels = with_question(
                    labels, about, is_secret=not isinstance(self.target.serde, JsonPlusSerializer)
                )
            return replace(copied.add(writes), labels=labels)

        change = Change(entry.id, apply)
        log.enqueue(change)
        log.wait(change)

    def compare(self, place: Place) -> None:
        """Compare the checkpoints of a place with their copies."""
        left = {entry.id for entry in self.source.entries(place)}
        oldest = ""
        for copied in self.target.list(
            {"configurable": {"thread_id": place.thread, "checkpoint_ns": place.ns}}
        ):
            if self._is_stopped:
                return
            oldest = copied.checkpoint["id"]
            original = self.source.read(place, oldest) if oldest in left else None
            left.discard(oldest)
            if original:
                mine, other = (
                    self._parts(self.target, place, copied),
                    self._parts(self.source.saver, place, original),
                )
                names = sorted(
                    name for name in {*mine, *other} if mine.get(name) != other.get(name)
                )
                problems = (
                    [f"{_name(place)}, checkpoint {oldest}: different {', '.join(names)}"]
                    if names
                    else []
                )
                self._note(checkpoints=1, problems=problems)
        missing = sorted(id for id in left if id > oldest)  # noqa: A001
        if missing:
            self._note(
                problems=[
                    f"{_name(place)}: {len(missing)} checkpoints are missing, "
                    f"starting with {missing[0]}"
                ]
            )
        self._note(removed=len(left) - len(missing))

    def _parts(
        self, saver: BaseCheckpointSaver[Any], place: Place, original: CheckpointTuple
    ) -> dict[str, tuple[str, bytes]]:
        """Return all parts of a checkpoint as bytes, keyed by the names that error messages use."""
        serde = self.target.serde
        plain = serde.serde if isinstance(serde, EncryptedSerializer) else serde
        rest = {key: value for key, value in original.checkpoint.items() if key != "channel_values"}
        values = original.checkpoint["channel_values"]
        parts: dict[str, Any] = {
            "parent": original.parent_config
            and original.parent_config["configurable"]["checkpoint_id"],
            "checkpoint": rest,
            "metadata": place.own_metadata(original.metadata),
            "writes": original.pending_writes or [],
            **{f"value of {name!r}": value for name, value in values.items()},
        }
        deltas = [
            name
            for name in original.metadata.get("counters_since_delta_snapshot") or ()
            if name not in values
        ]
        histories = (
            saver.get_delta_channel_history(config=original.config, channels=deltas)
            if deltas
            else {}
        )
        parts.update({f"history of {name!r}": history for name, history in histories.items()})
        return {name: plain.dumps_typed(part) for name, part in parts.items()}


def _is_javascript(original: CheckpointTuple | None) -> bool:
    """Report whether LangGraph.js saved a checkpoint.

    Its versions are numbers. Python used numbers only long before format 4.
    """
    versions = (
        original.checkpoint["channel_versions"].values()
        if original and original.checkpoint["v"] >= 4
        else ()
    )
    return bool(versions) and not any(isinstance(version, str) for version in versions)


def _has_histories(record: Record | None) -> bool:
    """Report whether a record contains copies of earlier writes to delta channels."""
    return bool(record and record.histories)


def _name(place: Place) -> str:
    return f"thread {place.thread!r}" + (f", subgraph {place.ns!r}" if place.ns else "")
