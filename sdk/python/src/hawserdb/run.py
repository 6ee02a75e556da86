# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs an agent in steps, in one process at a time."""

from ._agents.run import Done, Turn
from ._base.public import publish

__all__ = ["Done", "Turn"]

publish(__name__, "_agents.run")
