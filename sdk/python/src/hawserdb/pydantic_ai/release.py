# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The private parts of Pydantic AI that the adapter needs. Any release may remove them."""

from __future__ import annotations

import contextlib
import pkgutil
from collections.abc import Iterator

import pydantic_ai

TESTED = "2.82.0"
PRIVATE = {  # in addition to those that the adapter imports
    "RunContext": "_appended_messages _cancellation _compaction_requests _publish_event _queue_pending _tool_call_order",
    "capabilities.CombinedCapability": "_before_model_request_step",
    "models.Model": "_refresh_http_client _run_scope",
    "models.ModelRequestContext": "_usage_responses streaming",
    "external_events": "_current_waiter _IN_PROCESS_WAITER",
    "_usage_attribution": "record_request record_tool_call record_usage",
}


@contextlib.contextmanager
def checked_release() -> Iterator[None]:
    """Wrap the adapter's imports, and reject a release that lacks a private part before any model call is paid for."""
    try:
        yield
        for path, names in PRIVATE.items():
            owner = pkgutil.resolve_name(f"pydantic_ai.{path}")
            for name in names.split():
                if name not in getattr(owner, "__dataclass_fields__", ()):
                    getattr(owner, name)
    except (ImportError, AttributeError) as error:
        raise ImportError(
            f"Hawser's adapter does not work with Pydantic AI {pydantic_ai.__version__}: {error}. "
            f"Upgrade hawserdb, or install the tested release: pip install pydantic-ai-slim=={TESTED}"
        ) from error
