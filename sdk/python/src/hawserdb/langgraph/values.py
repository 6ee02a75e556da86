# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serializes values, and encrypts them in pieces so that deltas between versions stay small."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from typing import Any

from langgraph.checkpoint.serde.base import CipherProtocol, SerializerProtocol
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer

from .._base.errors import Corrupt
from ._common.messages import dumps_typed, loads_typed
from .record import Value

# An encrypted value is split into pieces. An unchanged piece keeps its ciphertext, and a new piece
# gets a new nonce. The first piece is short, because it contains the length of a growing list.
FIRST, OTHERS = 64, 1024
MIN_PIECE = 16  # shorter pieces are not searched for


def dump(serde: SerializerProtocol, value: Any, before: Value | None = None) -> Value:
    """Serialize a value. ``before`` is its previous version, if known."""
    if not isinstance(serde, EncryptedSerializer):
        kind, data = dumps_typed(serde, value)
        return Value(kind, (data,))
    kind, data = dumps_typed(serde.serde, value)
    # The seal detects dropped or reordered pieces.
    name, seal = serde.cipher.encrypt(hashlib.sha256(data).digest())
    known = _decrypt(serde.cipher, before) if before and before.kind.endswith(f"+{name}") else []
    pieces = [
        (piece, ciphertext or serde.cipher.encrypt(piece)[1])
        for piece, ciphertext in _cut(data, known)
    ]
    return Value(
        f"{kind}+{name}",
        (seal, *(ciphertext for _, ciphertext in pieces)),
        tuple(piece for piece, _ in pieces),
    )


def load(serde: SerializerProtocol, value: Value) -> Any:
    """Deserialize a value that dump has serialized."""
    if not isinstance(serde, EncryptedSerializer) or "+" not in value.kind:
        return loads_typed(serde, value.kind, b"".join(value.pieces))
    kind, _, name = value.kind.rpartition("+")
    data = b"".join(piece for piece, _ in _decrypt(serde.cipher, value))
    if serde.cipher.decrypt(name, value.pieces[0]) != hashlib.sha256(data).digest():
        raise Corrupt("the pieces of an encrypted value differ from those that were saved")
    return loads_typed(serde.serde, kind, data)


def _decrypt(cipher: CipherProtocol, value: Value) -> list[tuple[bytes, bytes]]:
    """Return the plaintext and ciphertext of each piece of a value.

    The plaintext is cached in the value.
    """
    if value.plain is None:
        name = value.kind.rpartition("+")[2]
        object.__setattr__(
            value, "plain", tuple(cipher.decrypt(name, piece) for piece in value.pieces[1:])
        )
    return list(zip(value.plain or (), value.pieces[1:], strict=True))


def _cut(data: bytes, known: Sequence[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes | None]]:
    """Split data into pieces, and yield each with its ciphertext if it is known."""
    at = next_known = 0
    while at < len(data):
        begin, next_known = _find(data, at, known, next_known)
        while at < begin:
            end = min(at + (OTHERS if at else FIRST), begin)
            yield data[at:end], None
            at = end
        while next_known < len(known) and data.startswith(known[next_known][0], at):
            yield known[next_known]
            at += len(known[next_known][0])
            next_known += 1


def _find(
    data: bytes, at: int, known: Sequence[tuple[bytes, bytes]], first: int
) -> tuple[int, int]:
    """Return the offset and index of the next known piece in data.

    Distant pieces are sampled at doubling steps.
    """
    step = 0
    while first + step < len(known):
        i = first + step
        piece = known[i][0]
        begin = data.find(piece, at) if len(piece) >= MIN_PIECE else -1
        if begin >= 0:
            while i > first and data.endswith(known[i - 1][0], at, begin):
                i -= 1
                begin -= len(known[i][0])
            return begin, i
        step = 2 * step or 1
    return len(data), len(known)
