# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The parts of Pydantic AI that the adapter patches, and the private parts that it reads. Any release may change them."""

from __future__ import annotations

import pydantic_ai  # noqa: F401  # a missing framework needs other advice than an unsupported release

from .._adapters.release import Release

RELEASE = Release("Pydantic AI", "pydantic-ai-slim", "2.82.0")

_PATCHED = {
    "RunContext._publish_event": "self event",
    "RunContext._queue_pending": "self pending",
    "capabilities.AbstractCapability.process_history": "self ctx messages",
    "capabilities.CombinedCapability._before_model_request_step": "self ctx request_context",
    "capabilities.CombinedCapability.after_model_request": "self ctx",
    "capabilities.CombinedCapability.on_model_request_error": "self ctx",
    "capabilities.CombinedCapability.prepare_model_request": "self ctx request_context",
    "capabilities.CombinedCapability.wrap_model_request": "self ctx request_context handler",
}
_READ = {  # in addition to the names that the adapter imports
    "RunContext": "_appended_messages _cancellation _compaction_requests _tool_call_order",
    "models.Model": "_refresh_http_client _run_scope",
    "models.ModelRequestContext": "_usage_responses streaming",
    "external_events": "_current_waiter _IN_PROCESS_WAITER",
    "_usage_attribution": "record_request record_tool_call record_usage",
}
PARTS = {
    **{f"pydantic_ai.{path}": parameters for path, parameters in _PATCHED.items()},
    **{f"pydantic_ai.{path}.{name}": "" for path, names in _READ.items() for name in names.split()},
}
