# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Questions between agents."""

from ._agents.question import Questions
from ._base.public import publish

__all__ = ["Questions"]

publish(__name__, "_agents.question")
