# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Semantic search.

An item stores its vectors normalized to length 1, as base64 of little-endian float32.
"""

from __future__ import annotations

import base64
import math
import struct
from collections.abc import Sequence

from langgraph.store.base import IndexConfig, PutOp
from langgraph.store.base.embed import get_text_at_path

from ..._base.errors import Invalid

Vector = Sequence[float]


def texts_of(op: PutOp, config: IndexConfig) -> list[str]:
    """Return the texts of an item that are embedded."""
    if op.value is None or op.index is False:
        return []
    # SqliteStore uses the name text_fields.
    default = config.get("fields") or config.get("text_fields") or ["$"]
    paths = default if op.index is None else op.index
    return [
        text
        for path in (paths if isinstance(paths, (list, tuple)) else [paths])
        for text in get_text_at_path(op.value, str(path))
    ]


def unit(vector: Vector) -> list[float]:
    """Normalize a vector to length 1. A zero vector stays zero."""
    length = math.hypot(*vector)
    if len(vector) == 0 or not math.isfinite(length):
        raise Invalid(
            "the embedding is empty or contains NaN or infinity: "
            "check the function in index['embed']"
        )
    return [number / (length or 1) for number in vector]


def pack(vector: Vector) -> str:
    """Normalize and encode a vector for storage."""
    return base64.b64encode(struct.pack(f"<{len(vector)}f", *unit(vector))).decode()


def score(query: Vector, vectors: Sequence[str]) -> float | None:
    """Return the highest cosine similarity of a unit query with an item's vectors.

    Return None if no vector has the query's dimensions.
    """
    form = struct.Struct(f"<{len(query)}f")
    return max(
        (
            math.sumprod(query, form.unpack(data))
            for data in map(base64.b64decode, vectors)
            if len(data) == form.size
        ),
        default=None,
    )
