# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The format of the versions of channels."""

from __future__ import annotations

import re
import secrets

from ..record import ChannelVersion, Record

# Digits in a channel version, as in LangGraph's Agent Server; LangGraph compares versions as
# strings.
DIGITS = 32
SHORT_VERSION = re.compile(r"\d{10}\.[0-9a-f]{8}")  # the format of old checkpoints


def version_after(current: str | None) -> str:
    """Return the next version of a channel, with a random suffix."""
    number = int(current.partition(".")[0]) if current else 0
    return f"{number + 1:0{DIGITS}}.{secrets.token_hex(4)}"


def pad_version(version: ChannelVersion, record: Record) -> ChannelVersion:
    """Convert a short or TypeScript's channel version to version_after's format."""
    if isinstance(version, str):
        return version.zfill(DIGITS + 9) if SHORT_VERSION.fullmatch(version) else version
    is_typescript = record.checkpoint and record.checkpoint.kind == "json"
    return f"{version:0{DIGITS}}.0" if is_typescript and isinstance(version, int) else version
