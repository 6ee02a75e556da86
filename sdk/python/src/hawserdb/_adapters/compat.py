# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The private part of LangChain that two adapters use. Their ``compat.py`` files name the tested releases."""

from __future__ import annotations

from typing import Any
from uuid import UUID


class StreamingHandler:
    """Implements LangChain's protocol ``_StreamingCallbackHandler``. If that protocol changes, each text arrives in one piece."""

    def tap_output_iter(self, run_id: UUID, output: Any) -> Any:
        """Return the output unchanged. LangChain streams a model only if a handler has the two tap methods."""
        return output

    tap_output_aiter = tap_output_iter
