# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the output stream of an agent."""

from ._base.public import publish
from ._store.streams import StreamEvent, StreamReader, StreamURL

__all__ = ["StreamEvent", "StreamReader", "StreamURL"]

publish(__name__, "_store.streams")
