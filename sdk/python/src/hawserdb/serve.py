# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the steps of one due agent, for :meth:`Hawser.serve`."""

from ._agents.serve import ServeTurn
from ._base.public import publish

__all__ = ["ServeTurn"]

publish(__name__, "_agents.serve")
