# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs agents of the OpenAI Agents SDK inside durable runs."""

from __future__ import annotations

import contextlib
import json
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Any, cast

from agents import (
    Agent,
    RunConfig,
    Runner,
    RunResult,
    RunResultStreaming,
    RunState,
    StreamEvent,
    TResponseInputItem,
)

from .._adapters.approval import Approvals, ToolCall
from ..durable import AsyncRun
from .recorder import Recorder
from .steps import Steps


async def run_agent(
    run: AsyncRun,
    agent: Agent[Any],
    input: str | list[TResponseInputItem],  # noqa: A002
    *,
    key: str = "",
    stream: bool = False,
    run_config: RunConfig | dict[str, Any] | None = None,
    **kwargs: Any,
) -> RunResult:
    """Run an agent within a durable workflow, as ``Runner.run`` does.

    Each model response, each tool result and each use of the ``session`` is a step of the run, and
    is not repeated. Changes that tools make to ``context`` are recorded with their results. Tools
    that need an approval ask a person. ``key`` names the agent in the run's records; the
    default is the agent's name. With ``stream``, the model's text goes to the run's output stream
    while the model writes it.
    """
    async with _recorder(run, key or agent.name, run_config, stream) as recorder:
        begin: str | list[TResponseInputItem] | RunState[Any] = input
        while True:
            result = await Runner.run(recorder.agent(agent), begin, **recorder.options(kwargs))
            if not result.interruptions:
                return result
            begin = await _ask(run, recorder, result)


def run_agent_streamed(
    run: AsyncRun,
    agent: Agent[Any],
    input: str | list[TResponseInputItem],  # noqa: A002
    *,
    key: str = "",
    stream: bool = False,
    run_config: RunConfig | dict[str, Any] | None = None,
    **kwargs: Any,
) -> StreamedRun:
    """Streaming version of :func:`run_agent`, like ``Runner.run_streamed``.

    The agent runs while you read ``stream_events()``.
    """

    async def results() -> AsyncGenerator[RunResultStreaming]:
        async with _recorder(run, key or agent.name, run_config, stream) as recorder:
            begin: str | list[TResponseInputItem] | RunState[Any] = input
            while True:
                result = Runner.run_streamed(
                    recorder.agent(agent), begin, **recorder.options(kwargs)
                )
                yield result
                if not result.interruptions:
                    return
                begin = await _ask(run, recorder, result)

    return StreamedRun(results())


class StreamedRun:
    """A streamed agent run that continues after approvals.

    It has the attributes of the SDK's ``RunResultStreaming``.
    """

    def __init__(self, results: AsyncGenerator[RunResultStreaming]) -> None:
        self._results = results
        self._result: RunResultStreaming | None = None

    async def stream_events(self) -> AsyncIterator[StreamEvent]:
        """Yield the events.

        A resumed run yields the events of recorded responses again, with their deltas joined.
        """
        async with contextlib.aclosing(self._results):
            async for result in self._results:
                self._result = result
                async with contextlib.aclosing(
                    cast("AsyncGenerator[StreamEvent]", result.stream_events())
                ) as events:
                    async for event in events:
                        yield event

    def __getattr__(self, name: str) -> Any:
        if self.__dict__.get("_result") is None:
            raise AttributeError(f"{name} is not available until you read stream_events()")
        return getattr(self._result, name)


@contextlib.asynccontextmanager
async def _recorder(
    run: AsyncRun, key: str, given: RunConfig | dict[str, Any] | None, stream: bool
) -> AsyncIterator[Recorder]:
    config = given if isinstance(given, RunConfig) else RunConfig(**given or {})
    try:
        with contextlib.closing(Recorder(Steps(run, key, stream=stream), config)) as recorder:
            yield recorder
    finally:
        if config is not given and "model_provider" not in cast("dict[str, Any]", given or {}):
            await config.model_provider.aclose()


async def _ask(
    run: AsyncRun, recorder: Recorder, result: RunResult | RunResultStreaming
) -> RunState[Any]:
    """Ask a person about each tool call that needs an approval.

    Return the state from which the agent resumes.
    """
    state = result.to_state()
    for item in result.interruptions:
        arguments = item.arguments
        # Old runs identify their questions by the text.
        if arguments is None and not run.sync._execution.journal.is_old:
            call = (
                item.raw_item
                if isinstance(item.raw_item, dict)
                else item.raw_item.model_dump(mode="json", exclude_none=True)
            )
            arguments = json.dumps(
                next(
                    (call[name] for name in ("action", "operation", "operations") if name in call),
                    None,
                )
            )
        if await Approvals(run).aallows(
            ToolCall(
                item.name, item.call_id, recorder.first_steps(item), arguments, item.agent.name
            )
        ):
            state.approve(item)
        else:
            state.reject(item)
    return state
