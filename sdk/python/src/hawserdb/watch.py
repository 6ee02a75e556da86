# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams the events of agents and locks."""

from ._base.public import publish
from ._store.watch import Event, Watch

__all__ = ["Event", "Watch"]

publish(__name__, "_store.watch")
