# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The asyncio API."""

from ._base.public import publish
from ._client.aio import (
    AsyncAgent,
    AsyncHawser,
    AsyncOwned,
    AsyncServeTurn,
    AsyncStreamReader,
    AsyncTransaction,
    AsyncTurn,
    AsyncWatch,
)

__all__ = [
    "AsyncAgent",
    "AsyncHawser",
    "AsyncOwned",
    "AsyncServeTurn",
    "AsyncStreamReader",
    "AsyncTransaction",
    "AsyncTurn",
    "AsyncWatch",
]

publish(__name__, "_client.aio")
