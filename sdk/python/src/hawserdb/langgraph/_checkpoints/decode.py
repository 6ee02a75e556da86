# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts stored records to LangGraph's types."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

from langgraph.checkpoint.base import (
    Checkpoint,
    CheckpointTuple,
    PendingWrite,
)
from langgraph.checkpoint.serde.base import SerializerProtocol

from ..place import Place
from ..record import Record, Value, Write, unpack
from ..transcript import KIND as TRANSCRIPT
from ..transcript import ref_to
from ..values import load
from .channel_versions import pad_version


def decode_value(serde: SerializerProtocol, value: Value | None) -> Any:
    """Return a stored value. For a transcript, return only the reference to it."""
    assert value is not None  # noqa: S101
    return ref_to(value) if value.kind == TRANSCRIPT else load(serde, value)


def decode_writes(serde: SerializerProtocol, writes: Sequence[Write]) -> list[PendingWrite]:
    """Return stored writes as pending writes."""
    return [(write.task, write.channel, decode_value(serde, write.value)) for write in writes]


def decode_checkpoint(serde: SerializerProtocol, record: Record) -> Checkpoint:
    """Return a checkpoint with the values of its channels."""
    checkpoint = decode_value(serde, record.checkpoint)
    checkpoint["channel_values"] = {
        name: decode_value(serde, value) for name, (_, value) in record.channels.items()
    }
    for versions in (
        checkpoint["channel_versions"],
        *checkpoint.get("versions_seen", {}).values(),
    ):
        versions.update({name: pad_version(version, record) for name, version in versions.items()})
    return checkpoint  # type: ignore[no-any-return]


def tuple_fields(serde: SerializerProtocol, place: Place, record: Record) -> dict[str, Any]:
    """Return the fields of a CheckpointTuple other than the checkpoint."""
    return {
        "config": place.config(record.id),
        "metadata": place.own_metadata(decode_value(serde, record.metadata)),
        "parent_config": place.config(record.parent) if record.parent else None,
        "pending_writes": decode_writes(serde, record.writes),
    }


def placeholder_parent(serde: SerializerProtocol, place: Place, child: Record) -> CheckpointTuple:
    """Return a substitute for a removed parent, with the history of the child's delta channels.

    LangGraph's Agent Server walks over the parents of a checkpoint instead of calling
    get_delta_channel_history.
    """
    checkpoint = {
        **decode_value(serde, child.checkpoint),
        "id": child.parent,
        "channel_versions": {},
        "versions_seen": {},
    }
    checkpoint["channel_values"] = {
        name: decode_value(serde, past.seed) for name, past in child.histories.items() if past.seed
    }
    writes = decode_writes(
        serde, [write for past in child.histories.values() for write in past.writes]
    )
    return CheckpointTuple(
        place.config(child.parent), cast("Checkpoint", checkpoint), {}, None, writes
    )


def decode_state(serde: SerializerProtocol, state: bytes) -> Checkpoint:
    """Return the checkpoint in an agent's state."""
    return decode_checkpoint(serde, unpack(state).record)
