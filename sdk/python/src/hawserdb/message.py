# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Messages between agents."""

from ._base.public import publish
from ._store.message import Message

__all__ = ["Message"]

publish(__name__, "_store.message")
