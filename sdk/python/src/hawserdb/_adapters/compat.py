# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The private part of langchain-core that the adapters for LangChain and LangGraph use."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from .release import Release

LANGCHAIN_CORE = Release("LangChain's core library", "langchain-core", "1.9.9", warns=False)
_PROTOCOL = "langchain_core.tracers._streaming._StreamingCallbackHandler"

LANGCHAIN_CORE.check(
    {f"{_PROTOCOL}.{name}": "" for name in ("tap_output_iter", "tap_output_aiter")}
)


class StreamingHandler:
    """Implements LangChain's protocol ``_StreamingCallbackHandler``."""

    def tap_output_iter(self, run_id: UUID, output: Any) -> Any:
        """Return the output unchanged.

        LangChain streams a model only if a handler has the two tap methods.
        """
        return output

    tap_output_aiter = tap_output_iter
