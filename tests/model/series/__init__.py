# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recurring runs through edits, downtime and deploys.

The subject checks the invariants Once, Progress and Questions.
"""

from model.series.grammar import OPTIONAL, generate
from model.series.play import play
from model.series.program import sources

__all__ = ["OPTIONAL", "generate", "play", "sources"]
