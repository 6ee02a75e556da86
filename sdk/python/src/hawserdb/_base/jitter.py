# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Randomizes delays, so that processes do not retry at the same time."""

import random


def with_jitter(seconds: float, *, low: float = 0.5, high: float = 1.0) -> float:
    """Return ``seconds`` multiplied by a random factor between ``low`` and ``high``.

    The factor comes from the operating system. A program may have seeded the module ``random``,
    and a workflow must draw the same numbers in a replay, which makes no pauses.
    """
    return seconds * random.SystemRandom().uniform(low, high)
