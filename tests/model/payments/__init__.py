# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Crews in Python, Go and TypeScript that pay each other from their steps.

README.md describes the plans and the checks.
"""

from model.payments.crew import prepare
from model.payments.grammar import OPTIONAL, generate, sources
from model.payments.play import play

__all__ = ["OPTIONAL", "generate", "play", "prepare", "sources"]
