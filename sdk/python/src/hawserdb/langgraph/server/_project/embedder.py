# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lets sync code use the store with an async embedding function."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable

from langchain_core.embeddings import Embeddings

from .._access.user_store import run_async

Vectors = list[list[float]]


def is_async(embed: object) -> bool:
    """Report whether an embedder is an async function, or an object with an async ``__call__``."""
    return callable(embed) and any(map(inspect.iscoroutinefunction, (embed, type(embed).__call__)))


class AsyncEmbedder(Embeddings):
    """Calls an async function on the server's event loop, to which its connections belong."""

    loop: asyncio.AbstractEventLoop

    def __init__(self, embed: Callable[[list[str]], Awaitable[Vectors]]) -> None:
        self._embed = embed

    async def aembed_documents(self, texts: list[str]) -> Vectors:
        """Return the vectors of texts."""
        return await self._embed(texts)

    async def aembed_query(self, text: str) -> list[float]:
        """Return the vector of a query."""
        return (await self._embed([text]))[0]

    def embed_documents(self, texts: list[str]) -> Vectors:
        """Sync version of :meth:`aembed_documents`."""
        return run_async(self.loop, lambda: self.aembed_documents(texts))

    def embed_query(self, text: str) -> list[float]:
        """Sync version of :meth:`aembed_query`."""
        return self.embed_documents([text])[0]
