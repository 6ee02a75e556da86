# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes a Python worker send its small states as deltas, and checks their bases."""

from __future__ import annotations

import os
import sys
from typing import Any

from hawserdb import HawserError
from hawserdb._store import agent, several


def send_deltas() -> None:
    """Treat every state as large, and exit if a delta was computed against a wrong base.

    The retry with the whole state would hide that fault. It succeeds only if the version on which
    the save builds is the newest, so the delta should have applied too.
    """
    post_whole = getattr(several, "_post_whole", None)
    if post_whole is None:  # the package of a release without delta parts
        return

    def checked(db: Any, headers: Any, saving: Any, refusal: HawserError) -> Any:
        answer = post_whole(db, headers, saving, refusal)
        if refusal.code == "keyframe_needed" and not refusal._unknown_attempts:
            sys.stderr.write(f"the delta of {saving.agent.name} has a wrong base: {refusal}\n")
            sys.stderr.flush()
            os._exit(1)
        return answer

    agent.MIN_DELTA = 0
    several._post_whole = checked
