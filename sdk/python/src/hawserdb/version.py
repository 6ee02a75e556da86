# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The descriptions of agents and versions that nodes return."""

from ._base.public import publish
from ._base.version import AgentInfo, Change, Diff, Version

__all__ = ["AgentInfo", "Change", "Diff", "Version"]

publish(__name__, "_base.version")
