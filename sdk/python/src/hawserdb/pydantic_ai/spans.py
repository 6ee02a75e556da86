# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Moves Pydantic AI's spans of model requests and tool calls into their steps.

Pydantic AI calls the hooks of its ``Instrumentation`` capability before all others. Their spans
would therefore surround the steps, and each replay would report its tokens again. In a traced run
those hooks are deferred: they pass the call on, and the step calls them around its handler.
"""

from __future__ import annotations

import contextvars
import dataclasses
import functools
from collections.abc import Awaitable, Callable
from typing import Any

from pydantic_ai import RunContext
from pydantic_ai.capabilities.abstract import leaf_capabilities

from . import compat

Handler = Callable[[Any], Awaitable[Any]]

MODEL_REQUEST = "wrap_model_request"
TOOL_CALL = "wrap_tool_execute"
_PARAMETERS = {MODEL_REQUEST: "request_context", TOOL_CALL: "args"}  # what each handler receives


@dataclasses.dataclass(frozen=True)
class _Deferred:
    """A call of an instrumentation's hook that waits for its step."""

    hook: str
    agent_run_id: str | None
    call: Callable[..., Awaitable[Any]]
    """The hook with all its arguments, of which the step replaces the handler and its value."""

    def around(self, handler: Handler) -> Handler:
        """Return a handler that calls another one through the hook."""
        return lambda value: self.call(handler=handler, **{_PARAMETERS[self.hook]: value})


_deferred = contextvars.ContextVar[tuple[_Deferred, ...]]("hawserdb deferred hooks", default=())


@functools.cache
def defer_instrumentation(has_traced_steps: Callable[[object], bool]) -> None:
    """Defer an instrumentation's hooks if ``has_traced_steps`` accepts a later capability."""
    for hook in _PARAMETERS:
        compat.wrap_instrumentation(hook, functools.partial(_defer, has_traced_steps, hook))


async def _defer(
    has_traced_steps: Callable[[object], bool],
    hook: str,
    original: Callable[..., Awaitable[Any]],
    instrumentation: object,
    ctx: RunContext[Any],
    **arguments: Any,
) -> Any:
    call = functools.partial(original, instrumentation, ctx, **arguments)
    if not any(map(has_traced_steps, _capabilities_after(instrumentation, ctx))):
        return await call()
    token = _deferred.set((*_deferred.get(), _Deferred(hook, ctx.run_id, call)))
    try:
        return await arguments["handler"](arguments[_PARAMETERS[hook]])
    finally:
        _deferred.reset(token)


def _capabilities_after(capability: object, ctx: RunContext[Any]) -> list[Any]:
    """Return the capabilities whose hooks run inside those of a capability."""
    leaves = leaf_capabilities(ctx.root_capability) if ctx.root_capability else []
    for index, leaf in enumerate(leaves):
        if leaf is capability:
            return leaves[index + 1 :]
    return []


def instrumented(hook: str, ctx: RunContext[Any], handler: Handler) -> Handler:
    """Return the handler for a step, which includes the deferred calls of a hook."""
    own = [one for one in _deferred.get() if one.hook == hook and one.agent_run_id == ctx.run_id]
    if not own:
        return handler
    for deferred in reversed(own):
        handler = deferred.around(handler)

    async def handle(value: Any) -> Any:
        token = _deferred.set(())  # a call inside this step defers its own hooks
        try:
            return await handler(value)
        finally:
            _deferred.reset(token)

    return handle
