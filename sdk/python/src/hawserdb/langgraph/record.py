# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The storage format of a checkpoint.

One state holds a JSON header that lists the parts, followed by their bytes. A checkpoint can
*carry* the writes of its parent. It stores them as the history of the reserved channel CARRIED,
which every release preserves. They apply if the parent's newest version has no writes, and is older
than the carrier's version.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from .place import Place

CONTENT_TYPE = "application/vnd.langgraph.checkpoint"
CARRIED = "__hawser_carried"
CARRIES = "carries"  # the label with the id of the parent whose writes a checkpoint carries
MIN_LARGE = 256  # bytes of a large channel value
LIST_HEADER = 5  # max bytes of the length with which a serialized list begins

ChannelVersion: TypeAlias = str | int | float


@dataclass(frozen=True)
class Value:
    """A serialized value. ``kind`` is the serializer's name for the encoding."""

    kind: str
    pieces: tuple[bytes, ...]
    """One piece, or several separately encrypted pieces."""
    plain: tuple[bytes, ...] | None = field(default=None, compare=False, repr=False)
    """The plaintext of the pieces, if this process knows it."""


@dataclass(frozen=True)
class Write:
    """A task's write to a channel, which the next checkpoint applies."""

    task: str
    index: int
    """The position among the task's writes.

    It is negative for errors, interrupts and other special writes.
    """
    channel: str
    path: str
    value: Value

    @property
    def order(self) -> tuple[str, str, int]:
        """The order in which LangGraph applies writes."""
        return self.path, self.task, self.index


@dataclass(frozen=True)
class History:
    """The history of a delta channel that has no value in a checkpoint.

    It consists of the last full value, and the writes since.
    """

    seed: Value | None = None
    writes: tuple[Write, ...] = ()


@dataclass(frozen=True)
class Record:
    """A checkpoint and the writes of the tasks that followed it."""

    id: str
    parent: str = ""
    checkpoint: Value | None = None
    """The checkpoint without its channel values, or None if its writes arrived first."""
    metadata: Value | None = None
    channels: Mapping[str, tuple[ChannelVersion, Value]] = field(default_factory=dict)
    writes: tuple[Write, ...] = ()
    histories: Mapping[str, History] = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)
    """The version's labels, in addition to the id."""
    request: Value | None = None
    """The arguments of the last run that has saved or continued a root checkpoint.

    Old checkpoints lack them.
    """

    def add(self, writes: Iterable[Write]) -> Record:
        """Return the record with more writes.

        Existing writes of a task are kept, but its errors and interrupts are replaced.
        """
        by_key = {(write.task, write.index): write for write in self.writes}
        for write in writes:
            if write.index < 0 or (write.task, write.index) not in by_key:
                by_key[write.task, write.index] = write
        return replace(self, writes=tuple(sorted(by_key.values(), key=lambda write: write.order)))

    def carry(self, writes: Iterable[Write]) -> Record:
        """Return the record with the writes of its parent."""
        histories = {**self.histories, CARRIED: History(writes=tuple(writes))}
        return replace(self, histories=histories, labels={**self.labels, CARRIES: self.parent})

    @property
    def carried(self) -> tuple[Write, ...]:
        """The writes of the parent that this record carries."""
        return self.histories[CARRIED].writes if CARRIED in self.histories else ()


def pack(place: Place, record: Record, newest: str, last: str) -> bytes:
    """Encode a record as a state.

    ``newest`` is the greatest checkpoint id of the place, and ``last`` is the greatest id of any
    record. The parts have a stable order, so that deltas between states are small.
    """
    parts: list[Any] = []
    data: list[bytes] = []

    def add(value: Value | None, *what: Any) -> None:
        if value:
            sizes = [len(piece) for piece in value.pieces]
            parts.append([*what, value.kind, sizes[0] if len(sizes) == 1 else sizes])
            data.extend(value.pieces)

    def add_write(write: Write, *what: str) -> None:
        add(write.value, *what, write.task, write.index, write.channel, write.path)

    add(record.checkpoint, "checkpoint")
    add(record.metadata, "metadata")
    for name, (version, value) in sorted(record.channels.items()):
        add(value, "channel", name, version)
    for name, history in sorted(record.histories.items()):
        parts.append(["history", name])
        add(history.seed, "seed", name)
        for write in history.writes:
            add_write(write, "past", name)
    for write in record.writes:
        add_write(write, "write")
    add(record.request, "request")
    head = {
        "format": 1,
        "thread": place.thread,
        "ns": place.ns,
        "id": record.id,
        "parent": record.parent,
        "labels": record.labels,
        "newest": newest,
        "last": last,
        "parts": parts,
    }
    return b"".join([json.dumps(head, separators=(",", ":")).encode(), b"\n", *data])


def channel_offsets(record: Record, state: bytes) -> dict[str, int]:
    """Return an offset in the packed state for each large channel.

    From that offset on, the channel's bytes rarely change between checkpoints.
    """
    at = (
        state.index(b"\n")
        + 1
        + sum(
            sum(map(len, value.pieces)) for value in (record.checkpoint, record.metadata) if value
        )
    )
    offsets = {}
    for name, (_, value) in sorted(record.channels.items()):
        size = sum(map(len, value.pieces))
        if size >= MIN_LARGE:
            offsets[name] = at + LIST_HEADER
        at += size
    return offsets


@dataclass(frozen=True)
class Unpacked:
    """The decoded contents of a state."""

    place: Place
    """The place where the state was first saved.

    After a fork or a restore, it differs from the agent's place.
    """
    record: Record
    newest: str
    last: str
    size: int


def unpack(state: bytes, _content_type: str = "", *, with_values: bool = True) -> Unpacked:
    """Decode a state that pack has encoded. Copying the channel values takes most of the time."""
    at = state.index(b"\n") + 1
    head = json.loads(state[:at])
    if head["format"] != 1:
        raise ValueError(
            f"unsupported checkpoint format {head['format']}: upgrade hawserdb to read it"
        )
    singles: dict[str, Value] = {}
    channels: dict[str, tuple[ChannelVersion, Value]] = {}
    histories: dict[str, History] = {}
    writes: list[Write] = []
    for what, *details in head["parts"]:
        if what == "history":
            histories[details[0]] = History()
            continue
        *details, kind, sizes = details
        if what == "channel" and not with_values:
            at += sum(sizes) if isinstance(sizes, list) else sizes
            continue
        pieces = []
        for size in sizes if isinstance(sizes, list) else [sizes]:
            pieces.append(state[at : at + size])
            at += size
        value = Value(kind, tuple(pieces))
        if what == "channel":
            channels[details[0]] = details[1], value
        elif what == "write":
            writes.append(_write(details, value))
        elif what == "seed":
            histories[details[0]] = History(value)
        elif what == "past":
            past = histories[details[0]]
            histories[details[0]] = replace(past, writes=(*past.writes, _write(details[1:], value)))
        else:
            singles[what] = value
    record = Record(
        head["id"], head["parent"], singles.get("checkpoint"), singles.get("metadata"),
        channels, tuple(writes), histories, head["labels"], singles.get("request"),
    )  # fmt: skip
    return Unpacked(
        Place(head["thread"], head["ns"]), record, head["newest"], head["last"], len(state)
    )


def _write(about: list[Any], value: Value) -> Write:
    task, index, channel, path = about
    return Write(task, index, channel, path, value)
