# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""How a checkpoint is stored: as one state, which says what it consists of and has it one after the other."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from .place import Place

CONTENT_TYPE = "application/vnd.langgraph.checkpoint"

ChannelVersion: TypeAlias = str | int | float


@dataclass(frozen=True)
class Value:
    """A value as bytes. ``kind`` is the serializer's name for how to read them."""

    kind: str
    pieces: tuple[bytes, ...]
    """One piece, or several that are encrypted each for itself."""
    plain: tuple[bytes, ...] | None = field(default=None, compare=False, repr=False)
    """What was encrypted, if this process knows it."""


@dataclass(frozen=True)
class Write:
    """What a task wrote to a channel. The next checkpoint applies it."""

    task: str
    index: int
    """Its place among the writes of the task; below 0 for errors, interrupts and the like."""
    channel: str
    path: str
    value: Value

    @property
    def order(self) -> tuple[str, str, int]:
        """The order in which LangGraph applies writes."""
        return self.path, self.task, self.index


@dataclass(frozen=True)
class History:
    """How a delta channel that a checkpoint has no value for came about: a value, and the writes since."""

    seed: Value | None = None
    writes: tuple[Write, ...] = ()


@dataclass(frozen=True)
class Record:
    """A checkpoint and the writes of the tasks that followed it."""

    id: str
    parent: str = ""
    checkpoint: Value | None = None
    """All of it but the values of the channels. None if writes came before their checkpoint."""
    metadata: Value | None = None
    channels: Mapping[str, tuple[ChannelVersion, Value]] = field(default_factory=dict)
    writes: tuple[Write, ...] = ()
    histories: Mapping[str, History] = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)
    """What lists of versions show, beside the id."""

    def add(self, writes: Iterable[Write]) -> Record:
        """Return the record with more writes. What a task wrote stays; its errors and interrupts are replaced."""
        by_key = {(write.task, write.index): write for write in self.writes}
        for write in writes:
            if write.index < 0 or (write.task, write.index) not in by_key:
                by_key[write.task, write.index] = write
        return replace(self, writes=tuple(sorted(by_key.values(), key=lambda write: write.order)))


def pack(place: Place, record: Record, newest: str, last: str) -> bytes:
    """Return the state that holds a record.

    ``newest`` is the greatest id of a checkpoint of the place, ``last`` that of any record.
    What rarely changes keeps its order, so that two states differ in little.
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
    head = {
        "format": 1, "thread": place.thread, "ns": place.ns, "id": record.id, "parent": record.parent,
        "labels": record.labels, "newest": newest, "last": last, "parts": parts,
    }  # fmt: skip
    return b"".join([json.dumps(head, separators=(",", ":")).encode(), b"\n", *data])


@dataclass(frozen=True)
class Unpacked:
    """What a state holds."""

    place: Place
    """Where the state was first saved. After a fork or a restore it is another place than that of the agent."""
    record: Record
    newest: str
    last: str
    size: int


def unpack(state: bytes, _content_type: str = "", *, with_values: bool = True) -> Unpacked:
    """Return what pack made a state of. Copying the values of the channels takes most of the time."""
    at = state.index(b"\n") + 1
    head = json.loads(state[:at])
    if head["format"] != 1:
        raise ValueError(f"the checkpoint has format {head['format']}: install a newer hawserdb to read it")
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
        channels, tuple(writes), histories, head["labels"],
    )  # fmt: skip
    return Unpacked(Place(head["thread"], head["ns"]), record, head["newest"], head["last"], len(state))


def _write(about: list[Any], value: Value) -> Write:
    task, index, channel, path = about
    return Write(task, index, channel, path, value)
