# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Read pages from $MODEL, in two processes.

When the owner hangs, freezes or loses its directory $WORK, the other process goes on. Probes for
Kubernetes are at $PROBES.
"""

import os
import shutil
from urllib.request import urlopen

from hawserdb import Hawser, Turn, serve_probes


def disk() -> dict[str, int]:
    """Measure the free space, or fail without the directory."""
    return {"free": shutil.disk_usage(os.environ["WORK"]).free}


def step(turn: Turn[int]) -> None:
    """Read one page."""
    with urlopen(os.environ["MODEL"]) as answer:
        answer.read()
    turn.state += 1
    print("page", turn.state)


serve_probes(os.environ["PROBES"])
Hawser().run("short/health", step, start=0, checks={"disk": disk})
