# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Measure the model at $MODEL.

"hawser agent anomalies" shows a slow answer, also right after a restart.
"""

import os
import time
from urllib.request import urlopen

from hawserdb import Hawser, Turn


def step(turn: Turn[int]) -> None:
    """Call the model once."""
    began = time.monotonic()
    with urlopen(os.environ["MODEL"]) as answer:
        answer.read()
    turn.agent.observe(latency_ms=round(1000 * (time.monotonic() - began)))
    turn.state += 1
    print("call", turn.state)


Hawser().run("short/anomalies", step, start=0)
