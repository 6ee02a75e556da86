# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves the clients that a graph creates without a URL. They act as the user of the graph's run."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable

from starlette.types import ASGIApp, Receive, Scope, Send

from ._auth import Caller

CALLER = "hawserdb.caller"  # the key in the scope of a local request; its value is None outside of a run
run_caller = contextvars.ContextVar[Caller | None]("run_caller", default=None)
check_run = contextvars.ContextVar[Callable[[], None]]("check_run", default=lambda: None)
"""Raises OwnershipLost in the code of a graph whose attempt was cancelled or has lost its claims."""


class LocalApp:
    """Passes requests to ``app``, which is set after the project's modules have created their clients."""

    app: ASGIApp

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve a request in an empty context, because LangGraph would otherwise use the config of the calling node."""
        check_run.get()()
        serving = self.app({**scope, "root_path": "", CALLER: run_caller.get()}, receive, send)
        await contextvars.Context().run(asyncio.ensure_future, serving)
