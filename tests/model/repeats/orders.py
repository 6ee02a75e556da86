# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The parts of the application that its workers and its customers share."""

from __future__ import annotations

from typing import Any

from hawserdb import Hawser, Turn, Undone
from model.repeats.grammar import Event

ACCOUNTS = ("bank/a", "bank/b")
DELAY = 1800  # seconds, for every timer
TRANSFER_TIMEOUT = 120  # seconds


def other(letter: str) -> str:
    return "b" if letter == "a" else "a"


def transfer(caller: Hawser | Turn[Any], order: Event) -> str:
    """Move one credit under the order's id, and return the outcome."""
    payer = f"bank/{order['to']}"
    changes = {payer: -1, f"bank/{other(order['to'])}": 1}
    try:
        commit: Any = caller.transact(changes, id=order["id"], timeout=TRANSFER_TIMEOUT)
    except Undone:
        return "blocked"
    return "unchanged" if commit.repeated else "commit"
