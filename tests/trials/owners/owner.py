# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Counts a step per second, for TestOperator_Commands. Usage: ``owner.py run|serve NAME``."""

from __future__ import annotations

import sys

from hawserdb import Hawser, ServeTurn, Turn


def run_step(turn: Turn[int]) -> None:
    """Count a step, after a message or a second."""
    turn.receive(timeout=1)
    turn.state += 1


def serve_step(turn: ServeTurn[int]) -> None:
    """Count a step, and schedule the next one."""
    turn.receive()
    turn.state += 1
    turn.sleep_for(1)


if __name__ == "__main__":
    mode, name = sys.argv[1:]
    if mode == "run":
        Hawser().run(name, run_step, start=0, ttl=10)
    else:
        Hawser().serve(name, serve_step, start=0, ttl=10)
