# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the delay that a server requests before the next attempt."""

from __future__ import annotations

import contextlib
import email.utils
import re
import time
from collections.abc import Mapping

MAX_RETRY_AFTER = 3600.0  # seconds; Go and TypeScript have the same limit
# Repeated headers are joined with commas.
NUMBER = re.compile(r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)\s*(?:,|$)")


def delay_in(headers: Mapping[str, str]) -> float | None:
    """Return the delay that response headers request.

    Args:
        headers: Headers with names in lower case. ``retry-after-ms`` and ``grpc-retry-pushback-ms``
            take precedence over ``retry-after``, which is a number of seconds or an HTTP date.

    Returns:
        Seconds, at most one hour, or None if the headers request no valid delay.
    """
    for name, per_second in (
        ("retry-after-ms", 1000),
        ("grpc-retry-pushback-ms", 1000),
        ("retry-after", 1),
    ):
        delay = to_seconds(headers.get(name, ""), per_second)
        if delay is not None:
            return delay
    with contextlib.suppress(ValueError, OverflowError, IndexError):
        date = email.utils.parsedate_tz(headers.get("retry-after", ""))
        if date:
            # A date without a zone is in UTC.
            return min(max(email.utils.mktime_tz(date) - time.time(), 0.0), MAX_RETRY_AFTER)
    return None


def to_seconds(text: str, per_second: int = 1) -> float | None:
    """Convert a decimal number of units to seconds, at most one hour.

    Return None for other text.
    """
    number = NUMBER.match(text.strip())
    return min(float(number[1]) / per_second, MAX_RETRY_AFTER) if number else None
