# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Programs that may take another path in a replay, and parallel agents, against a real worker."""

from model.replays.grammar import OPTIONAL, generate
from model.replays.play import play
from model.replays.render import sources

__all__ = ["OPTIONAL", "generate", "play", "sources"]
