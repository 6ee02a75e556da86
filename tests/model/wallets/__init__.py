# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Naive agents in Python, Go and TypeScript, whose books must still be exact.

README.md describes the plans, the checks and the trial.
"""

from model.wallets.grammar import OPTIONAL, generate, sources
from model.wallets.play import play
from model.wallets.workers import prepare

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]
