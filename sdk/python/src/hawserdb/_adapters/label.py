# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores short summaries of states in version labels, so that listings do not load states."""

from __future__ import annotations

from collections.abc import Mapping

PART, MAX_PARTS = 512, 8  # bytes per label, and labels per text


def labels_of(name: str, text: str) -> dict[str, str]:
    """Split ASCII text into the labels ``name-0``, ``name-1`` and so on.

    Return no labels if the text is too long.
    """
    parts = [text[i : i + PART] for i in range(0, len(text), PART)]
    return {f"{name}-{i}": part for i, part in enumerate(parts)} if len(parts) <= MAX_PARTS else {}


def text_in(labels: Mapping[str, str], name: str) -> str:
    """Join the labels that labels_of returned. Return "" if there are none."""
    return "".join(labels.get(f"{name}-{i}", "") for i in range(MAX_PARTS))
