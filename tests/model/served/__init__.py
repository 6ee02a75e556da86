# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Served agents: one kind of plan for ``serve`` in Python, Go and TypeScript.

A plan has these keys:

- ``language``, ``async``, ``schema`` and ``slots`` configure the workers.
- ``fields`` is the typed state of the first build, and ``steps`` lists the operations for each kind
  of message.
- ``agents`` names the agents, and may save them from outside, with a wake time.
- ``events`` are played in order. After each event without ``hurry``, the test waits until no agent
  has work that a running worker can do.

Each step appends the world's receipt to the agent's state. The saved versions therefore show which
attempts took effect, and the reference checks each version against its predecessor.
"""

from model.served.generator import generate
from model.served.player import play
from model.served.rendering import sources
from model.served.toolchain import prepare

OPTIONAL = (
    "async", "schema", "slots", "in", "saved", "wake", "absolute",
    "hurry", "keep", "keep_sender", "worker", "agent", "at", "release",
)  # fmt: skip

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]
