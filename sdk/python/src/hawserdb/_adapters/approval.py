# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Describes a tool call that needs approval, in the same form for all adapters."""

from __future__ import annotations

import contextlib
import json
from typing import Any


def tool_call(tool: str | None, arguments: Any, call_id: str | None) -> dict[str, Any]:
    """Return the data of the question about a call. Arguments that are JSON text are parsed."""
    if isinstance(arguments, str):
        with contextlib.suppress(ValueError, RecursionError):
            arguments = json.loads(arguments)
    return {"tool": tool, "arguments": arguments, "call_id": call_id}
