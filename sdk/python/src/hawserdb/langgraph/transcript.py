# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores transcripts, the message lists that a TranscriptChannel passes incrementally.

A checkpoint holds its whole transcript as the pieces of one value: first the id, then the entries.
Two runs that append to one transcript therefore do not conflict. Transcripts are a beta feature
since langgraph-checkpoint 4.4.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from langgraph.checkpoint.serde.base import SerializerProtocol

from .compat import TranscriptRef, TranscriptWrite, new_transcript
from .record import Value

KIND = "hawser-transcript"


def is_transcript(value: object) -> bool:
    """Report whether a channel value is a transcript write or a transcript reference."""
    return TranscriptWrite is not None and isinstance(value, (TranscriptWrite, TranscriptRef))


def dump_transcript(serde: SerializerProtocol, value: Any, known: Iterable[Value]) -> Value:
    """Serialize a transcript from the entries of a known value and the new entries."""
    if isinstance(value, TranscriptRef):
        value = TranscriptWrite(value.transcript_id, value.head, value.head)
    pieces = [value.transcript_id.encode()]
    if value.base:
        pieces += _find(value.parent_transcript_id or value.transcript_id, value.base, known)
    for entry in value.entries:
        kind, data = serde.dumps_typed(entry.value)
        pieces.append(json.dumps([entry.message_id, kind]).encode() + b"\n" + data)
    if len(pieces) != value.head + 1:
        raise ValueError(
            f"transcript {value.transcript_id} has {len(pieces) - 1} entries, expected {value.head}"
        )
    return Value(KIND, tuple(pieces))


def ref_to(value: Value) -> Any:
    """Return the reference to a transcript that a checkpoint contains."""
    return TranscriptRef(value.pieces[0].decode(), len(value.pieces) - 1)


def load_transcript(serde: SerializerProtocol, ref: Any, known: Iterable[Value]) -> Any:
    """Return the transcript for a reference."""
    entries = []
    for seq, piece in enumerate(_find(ref.transcript_id, ref.head, known), 1):
        head, _, data = piece.partition(b"\n")
        message_id, kind = json.loads(head)
        entries.append((seq, message_id, serde.loads_typed((kind, data))))
    return new_transcript(ref.transcript_id, entries)


def _find(id: str, length: int, known: Iterable[Value]) -> tuple[bytes, ...]:  # noqa: A002
    """Return the first entries of a transcript."""
    for value in known:
        if value.kind == KIND and value.pieces[0] == id.encode() and len(value.pieces) > length:
            return value.pieces[1 : length + 1]
    raise ValueError(f"transcript {id} with {length} entries not found")
