# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One program at two sizes.

The subject checks the invariant Cost: it counts requests, bytes and replayed operations.
"""

from model.costs.play import play
from model.costs.program import OPTIONAL, generate, sources

__all__ = ["OPTIONAL", "generate", "play", "sources"]
