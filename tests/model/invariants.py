# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The invariants that the model test checks, and their violations."""

from __future__ import annotations

import enum


class Invariant(enum.Enum):
    """A promise of the product. README.md states each one."""

    IDENTITY = 1
    ONCE = 2
    MESSAGES = 3
    PROGRESS = 4
    QUESTIONS = 5
    LIMITS = 6
    ISOLATION = 7
    STATE = 8
    TRANSPARENCY = 9
    STREAMS = 10
    RESTORES = 11
    COST = 12
    VERDICTS = 13
    TURNS = 14
    ERASURE = 15
    BOOKS = 16
    REPORTS = 17


class Violation(Exception):
    """A broken invariant."""

    def __init__(self, invariant: Invariant, check: str, message: str) -> None:
        super().__init__(message)
        self.check = f"{invariant.name.lower()}/{check}"
