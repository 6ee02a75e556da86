# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Takes notes. After a crash it goes on from the newest state that has the right shape."""

import time

from hawserdb import Hawser, Turn

Notebook = dict[str, list[str]]


def check(state: Notebook) -> bool:
    return isinstance(state["notes"], list) and len(state["notes"]) > 0


def step(turn: Turn[Notebook]) -> None:
    turn.state["notes"].append("an idea")
    time.sleep(0.1)
    print("notes", len(turn.state["notes"]))


Hawser().run("short/state", step, start=Notebook(notes=[]), check=check)
