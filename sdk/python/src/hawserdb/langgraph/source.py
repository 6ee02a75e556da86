# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the data of LangGraph's PostgreSQL and SQLite checkpointers.

Their methods return whole checkpoints. This module queries their tables directly, which is the only
cheap way to list checkpoints, detect changes, and get the index of each write.
"""

from __future__ import annotations

import collections
import contextlib
import copy
import hashlib
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Any, TypeVar

from langgraph.checkpoint.base import BaseCheckpointSaver, CheckpointTuple
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

from .._base.errors import HawserError, Invalid
from .compat import postgres_cursor, raw_serializer
from .place import Place

PAGE = 1000  # places per query

S = TypeVar("S", bound=BaseCheckpointSaver[Any])
T = TypeVar("T", bound=BaseCheckpointSaver[Any])


@dataclass(frozen=True)
class Entry:
    """A checkpoint in the tables, without its content."""

    id: str
    parent: str
    digest: str
    """A digest of the checkpoint, its metadata and the writes of its tasks."""


class Unreadable(HawserError):
    """A value was saved with a different serializer or key than the reader uses."""

    code = "invalid"
    advice = (
        "If your program encrypts with $LANGGRAPH_AES_KEY, set that variable and pass --encrypted. "
        "If it uses a custom serializer, "
        "call hawserdb.langgraph.copy_threads(source, "
        "HawserSaver(serde=yours)) with a source that uses the same serializer"
    )


class Source:
    """Read-only access to the checkpoints of a ``PostgresSaver`` or ``SqliteSaver``."""

    def __init__(self, saver: BaseCheckpointSaver[Any]) -> None:
        kinds = {kind.__name__ for kind in type(saver).__mro__}
        if "PostgresSaver" in kinds:
            self._mark, self._writes, self._value = "%s", "checkpoint_writes", "blob"
            self._row = "sha256(convert_to(checkpoint::text || metadata::text, 'UTF8'))"
            self._hash = "sha256(blob)"
        elif "SqliteSaver" in kinds:
            self._mark, self._writes, self._value = "?", "writes", "value"
            self._row, self._hash = "checkpoint, metadata", "value"
        else:
            raise Invalid(
                f"the source must be a PostgresSaver or a SqliteSaver, not {type(saver).__name__}"
            )
        self.saver = saver

    def _rows(self, query: str, *values: Any) -> Iterator[tuple[Any, ...]]:
        """Yield the rows of a query.

        Exhaust the iterator before the next query, because it holds the connection.
        """
        saver: Any = self.saver
        cursors = postgres_cursor(saver) if self._mark == "%s" else saver.cursor(transaction=False)
        with cursors as cursor:
            cursor.execute(query.replace("?", self._mark), values)
            for row in cursor:
                yield tuple(row.values()) if isinstance(row, dict) else row

    def count(self, threads: Collection[str] | None = None) -> int:
        """Return the number of checkpoints in the given threads, or in all threads."""
        [[number]] = self._rows(
            f"SELECT count(*) FROM checkpoints WHERE {_among(threads)}",  # noqa: S608
            *threads or (),
        )
        return int(number)

    def places(self, threads: Collection[str] | None = None) -> Iterator[Place]:
        """Yield the given threads, or all threads, with their subgraphs."""
        query = (
            "SELECT DISTINCT thread_id, checkpoint_ns FROM checkpoints "  # noqa: S608
            f"WHERE (thread_id, checkpoint_ns) > (?, ?) AND {_among(threads)} ORDER BY thread_id, "
            f"checkpoint_ns LIMIT {PAGE}"
        )
        last: tuple[Any, ...] = ("", "")
        while rows := list(self._rows(query, *last, *threads or ())):
            yield from (Place(*row) for row in rows)
            last = rows[-1]

    def entries(self, place: Place) -> list[Entry]:
        """Return the checkpoints of a place, oldest first."""
        where = "WHERE thread_id = ? AND checkpoint_ns = ?"
        parents: dict[str, str] = {}
        digests: dict[str, Any] = collections.defaultdict(hashlib.sha256)
        for id, parent, *row in self._rows(  # noqa: A001
            f"SELECT checkpoint_id, parent_checkpoint_id, {self._row} FROM checkpoints {where}",  # noqa: S608
            place.thread, place.ns,
        ):  # fmt: skip
            parents[id] = parent or ""
            for part in row:
                digests[id].update(_digest(part))
        for id, *write, value in self._rows(  # noqa: A001
            f"SELECT checkpoint_id, task_id, idx, {self._hash} FROM {self._writes} {where} "  # noqa: S608
            "ORDER BY checkpoint_id, task_id, idx",
            place.thread, place.ns,
        ):  # fmt: skip
            digests[id].update(repr(write).encode() + _digest(value))
        return [Entry(id, parents[id], digests[id].hexdigest()[:16]) for id in sorted(parents)]  # noqa: A001

    def read(self, place: Place, id: str) -> CheckpointTuple | None:  # noqa: A002
        """Return a checkpoint, or None if it was deleted concurrently."""
        with _reading(place, id):
            return self.saver.get_tuple(place.config(id))

    def writes(self, place: Place, id: str) -> list[tuple[tuple[str, int, str, str], Any]]:  # noqa: A002
        """Return the writes of a checkpoint, each with its task, index, channel and path."""
        query = (
            f"SELECT task_id, idx, channel, task_path, type, {self._value} FROM {self._writes} "  # noqa: S608
            "WHERE thread_id = ? AND checkpoint_ns = ? AND checkpoint_id = ?"
        )
        rows, load = (
            list(self._rows(query, place.thread, place.ns, id)),
            self.saver.serde.loads_typed,
        )
        with _reading(place, id):
            return [
                ((task, index, channel, path), load((kind, value)))
                for task, index, channel, path, kind, value in rows
            ]


@contextlib.contextmanager
def _reading(place: Place, id: str) -> Iterator[None]:  # noqa: A002
    """Convert a serializer's errors to Unreadable, which includes advice."""
    try:
        yield
    except (NotImplementedError, ValueError) as error:
        raise Unreadable(
            f"checkpoint {id} of thread {place.thread!r} has values that cannot be read ({error})"
        ) from error


def _among(threads: Collection[str] | None) -> str:
    return (
        "1 = 1" if threads is None else f"thread_id IN ({', '.join('?' * len(threads)) or 'NULL'})"
    )


def _digest(value: str | bytes | None) -> bytes:
    return hashlib.sha256(value.encode() if isinstance(value, str) else value or b"").digest()


def verbatim(source: S, target: T) -> tuple[S, T]:
    """Return copies of two savers that pass objects as their stored bytes.

    Return the originals if either saver cannot do that. Copying then needs none of the
    application's classes. LangGraph's serializer would return a different value for an object whose
    class it cannot find.
    """
    if not _is_known(source.serde) or not _is_known(target.serde):
        return source, target
    source, target = copy.copy(source), copy.copy(target)
    as_bytes = raw_serializer()
    for saver in (source, target):
        serde = saver.serde
        saver.serde = (
            EncryptedSerializer(serde.cipher, as_bytes)
            if isinstance(serde, EncryptedSerializer)
            else as_bytes
        )
    return source, target


def _is_known(serde: SerializerProtocol) -> bool:
    if type(serde) is EncryptedSerializer:
        serde = serde.serde
    return type(serde) is JsonPlusSerializer and not serde.pickle_fallback
