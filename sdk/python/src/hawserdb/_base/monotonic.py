# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The local monotonic clock."""

import sys
import time

if sys.platform == "linux":
    CLOCK = time.CLOCK_BOOTTIME
elif sys.platform != "win32":
    CLOCK = time.CLOCK_MONOTONIC


def now() -> float:
    """Return the seconds on a clock that advances during system suspend.

    time.monotonic may stop during a suspend.
    """
    return time.monotonic() if sys.platform == "win32" else time.clock_gettime(CLOCK)
