# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Many durable runs under concurrency limits and rates.

The subject checks the invariants Limits, Progress and Once.
"""

from model.limits.grammar import OPTIONAL, generate
from model.limits.play import play
from model.limits.program import sources

__all__ = ["OPTIONAL", "generate", "play", "sources"]
