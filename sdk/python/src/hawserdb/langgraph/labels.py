# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Version labels that let listings filter checkpoints without reading them.

The TypeScript package writes the same labels.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Mapping
from typing import Any

MAX_LABEL = 128  # characters; a label has up to 512 bytes
METADATA = "metadata"  # the label with a digest of each string and integer in the metadata
MAX_DIGESTS = 42  # the number that fits into a label


def labels_of(metadata: Mapping[str, Any], *, is_secret: bool) -> dict[str, str]:
    """Return the labels for a checkpoint's metadata.

    Secret metadata gets no digests, because they allow guessing.
    """
    shown = {
        "step": metadata.get("step"),
        "source": metadata.get("source"),
        "run": metadata.get("run_id"),
    }
    labels = {key: label_of(value) for key, value in shown.items() if value is not None}
    digests = sorted(filter(None, (_digest(key, value) for key, value in metadata.items())))
    return (
        labels
        if is_secret or len(digests) > MAX_DIGESTS
        else {**labels, METADATA: ".".join(digests)}
    )


def label_of(value: object) -> str:
    """Return a value as text, or its hash if a label cannot hold it."""
    text = str(value)
    fits = len(text) <= MAX_LABEL and (text.isprintable() or not any(map(is_refused, text)))
    return text if fits else hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()


def is_refused(character: str) -> bool:
    """Report whether labels cannot contain a character: a control character or lone surrogate."""
    return character < " " or "\x7f" <= character <= "\x9f" or "\ud800" <= character <= "\udfff"


class Filter:
    """The metadata that a checkpoint must have."""

    def __init__(self, wanted: Mapping[str, Any] | None) -> None:
        self._wanted = wanted or {}
        # The labels of a copied checkpoint contain the digest of the original's thread_id.
        self._digests = [
            "" if key == "thread_id" else _digest(key, value) for key, value in self._wanted.items()
        ]

    def matches(self, metadata: Mapping[str, Any]) -> bool:
        """Report whether metadata matches."""
        return all(metadata.get(key) == value for key, value in self._wanted.items())

    def check_labels(self, labels: Mapping[str, str]) -> bool | None:
        """Report whether the checkpoint with these labels matches.

        Return None if its metadata must be read to decide.
        """
        if METADATA not in labels:
            return None
        if any(digest not in labels[METADATA] for digest in self._digests):
            return False
        return all(self._digests) or None


def _digest(key: object, value: object) -> str:
    """Return a 66-bit digest of a key and a string or integer value. Return "" for other values."""
    if isinstance(value, str):
        data = b"s" + value.encode(errors="surrogatepass")
    elif isinstance(value, (int, float)) and abs(value) < 2**53 and value == int(value):
        data = b"n%d" % int(value)
    else:
        return ""
    digest = hashlib.sha256(str(key).encode(errors="surrogatepass") + b"\0" + data).digest()
    return base64.urlsafe_b64encode(digest)[:11].decode()
