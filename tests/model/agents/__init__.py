# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Agents of three frameworks whose approval rules change.

The subject checks Questions, Transparency and Once.
"""

from model.agents.grammar import OPTIONAL, generate, sources
from model.agents.play import play

__all__ = ["OPTIONAL", "generate", "play", "sources"]
