# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Crews of agents in Python, Go and TypeScript, and an operator that changes their history.

README.md describes the plans and the checks.
"""

from model.crews.grammar import OPTIONAL, generate, sources
from model.crews.play import play
from model.crews.workers import prepare

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]
