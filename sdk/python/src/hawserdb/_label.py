# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Short summaries of states in the labels of their versions, so that lists need no states."""

from __future__ import annotations

from collections.abc import Mapping

PART, MAX_PARTS = 512, 8  # bytes of a label


def labels_of(name: str, text: str) -> dict[str, str]:
    """Return an ASCII text as labels ``name-0`` and so on; none if it is too long."""
    parts = [text[i : i + PART] for i in range(0, len(text), PART)]
    return {f"{name}-{i}": part for i, part in enumerate(parts)} if len(parts) <= MAX_PARTS else {}


def text_in(labels: Mapping[str, str], name: str) -> str:
    """Return the text that labels_of has made labels of, empty for none."""
    return "".join(labels.get(f"{name}-{i}", "") for i in range(MAX_PARTS))
