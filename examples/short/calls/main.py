# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Asks the model at $MODEL again and again. It waits while the model is busy or away."""

import os
from urllib.request import urlopen

from hawserdb import CallPolicy, Hawser, Turn


@CallPolicy("model", idempotent=True)
def ask() -> bytes:
    with urlopen(os.environ["MODEL"]) as answer:
        return bytes(answer.read())


def step(turn: Turn[int]) -> None:
    ask()
    turn.state += 1
    print("answer", turn.state)


Hawser().run("short/calls", step, start=0)
