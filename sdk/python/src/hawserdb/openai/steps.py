# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The steps of one agent call, and the model and session wrappers that record them."""

from __future__ import annotations

import asyncio
import collections
import copy
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Any

from agents import Model, ModelResponse, RunContextWrapper, Tool, TResponseInputItem
from agents.items import TResponseOutputItem, TResponseStreamEvent
from pydantic import TypeAdapter

from .._adapters.agent_call import begin_call, step_of
from .._adapters.context import TrackedStep, ignores_instructions
from .._engine.operation import AgentStep
from ..durable import AsyncRun
from ..durable._driver.policy import Policy
from . import compat
from .approvals import Overrides
from .stream import collect, write_text

ANSWER = TypeAdapter(ModelResponse)
SESSION = "the session"  # the step's name in errors
# A limit that selects all items, because None selects the limit in the session's settings.
ALL = 2**31 - 1
# The fields in which two deltas of one text differ.
PARTS = ("delta", "logprobs", "sequence_number", "obfuscation")


class Steps:
    """Names the steps of one agent call.

    ``outer`` is the tool call if the agent is itself used as a tool.
    """

    def __init__(
        self, run: AsyncRun, key: str, outer: AgentStep | None = None, *, stream: bool = False
    ) -> None:
        self.run = run
        self._call = outer.call if outer else begin_call(run, key)
        self._prefix = f"{outer.key} / " if outer else ""
        self._key = self._prefix + key
        self.stream = stream  # whether the text of responses goes to the run's output stream
        self._counts: collections.Counter[str] = collections.Counter()
        self.context: Any = None  # the ``context`` argument of the runner
        # The names of the agents that are used as tools, by the name of the tool.
        self.inner_agents: dict[str, str] = {}
        self.overrides = Overrides(run, self.first_steps)

    def _step(self, key: str) -> AgentStep:
        """Return the step with a key. The SDK rejects a model that repeats the id of a call."""
        return step_of(self._call, key, key)

    def of_tool(self, tool: str | None, call_id: str | None) -> AgentStep:
        """Return the step of a tool call."""
        return self._step(f"{self._prefix}{tool} {call_id}")

    def first_steps(self, tool: str | None, call_id: str | None) -> list[AgentStep]:
        """Return the steps with which a tool call can begin.

        An agent that is a tool begins with its model.
        """
        step = self.of_tool(tool, call_id)
        if tool not in self.inner_agents:
            return [step]
        agent = f"{step.key} / {self.inner_agents[tool]}"
        return [step, *(self._step(f"{agent}: {kind} 1") for kind in ("answer", "streamed answer"))]

    def peek(self, kind: str) -> AgentStep:
        """Return the step that :meth:`next` will return."""
        return self._step(f"{self._key}: {kind} {self._counts[kind] + 1}")

    def next(self, kind: str) -> AgentStep:
        """Return the next step of a kind."""
        step = self.peek(kind)
        self._counts[kind] += 1
        return step

    async def tracked(
        self,
        label: str,
        key: str | AgentStep,
        call: Callable[..., Awaitable[Any]],
        *args: Any,
        **policy: Any,
    ) -> Any:
        """Return the result of a step that can change the context."""
        context = (
            self.context.context if isinstance(self.context, RunContextWrapper) else self.context
        )
        return await TrackedStep(self.run, label, context=context).acall(
            key, call, args, Policy(**policy)
        )

    async def added(
        self, label: str, key: str | AgentStep, call: Callable[[], Any], *args: Any, **policy: Any
    ) -> Any:
        """Return the result of a step that runs of format 1 do not record.

        A plain function runs on the event loop, as in the SDK.
        """

        async def work(*_: Any) -> Any:
            return await awaited(call())

        return (
            await work()
            if self.run.sync._is_in_old_part()
            else await self.tracked(label, key, work, *args, **policy)
        )

    def compared(self, instructions: str | None, items: Any) -> tuple[str | None, Any]:
        """Return the parts of a model's input that must be the same on replay.

        Instructions may change, as a date does.
        """
        if not ignores_instructions(self.run.sync):
            return instructions, items
        if not isinstance(items, list):
            return None, items
        return None, [
            item
            for item in items
            if not (isinstance(item, dict) and item.get("role") in ("system", "developer"))
        ]


async def awaited(result: Any) -> Any:
    """Return the result of a function that may be plain or async."""
    return await result if inspect.isawaitable(result) else result


def recorded_model(steps: Steps, model: Model) -> Model:
    """Return a copy of a model that records its responses as steps."""

    async def get_response(
        system_instructions: str | None,
        input: Any,  # noqa: A002
        *args: Any,
        **kwargs: Any,
    ) -> ModelResponse:
        async def ask(*_: Any) -> Any:
            if steps.stream:
                events = write_text(
                    model.stream_response(system_instructions, _paired(input), *args, **kwargs)
                )
                answer = await collect(events, args[0] if args else kwargs.get("model_settings"))
            else:
                answer = await model.get_response(
                    system_instructions, _paired(input), *args, **kwargs
                )
            rest = ANSWER.dump_python(answer, mode="json", exclude={"output"})
            return {"output": [_plain(item) for item in answer.output], **rest}

        steps.overrides.restore()
        record = await steps.run._step(
            steps.next("answer"),
            ask,
            steps.compared(system_instructions, input),
            Policy(),
        )
        steps.overrides.apply(_tools_in(args, kwargs), record["output"])
        answer = ANSWER.validate_python({**record, "output": []})
        answer.output = [compat.restore(TResponseOutputItem, item) for item in record["output"]]
        return answer

    async def stream_response(
        system_instructions: str | None,
        input: Any,  # noqa: A002
        *args: Any,
        **kwargs: Any,
    ) -> AsyncIterator[Any]:
        # The events of one response; None follows the last event.
        live: asyncio.Queue[Any] = asyncio.Queue()
        is_live = False

        async def ask(*_: Any) -> list[Any]:
            nonlocal is_live
            is_live = True
            events: list[Any] = []
            source = model.stream_response(system_instructions, _paired(input), *args, **kwargs)
            async for event in write_text(source) if steps.stream else source:
                _join(events, _plain(event))
                if event.type != "response.completed":
                    # The agent acts on that event, so it has to be recorded first.
                    live.put_nowait(event)
            return events

        steps.overrides.restore()
        step = asyncio.ensure_future(
            steps.run._step(
                steps.next("streamed answer"),
                ask,
                steps.compared(system_instructions, input),
                Policy(),
            )
        )
        step.add_done_callback(lambda _: live.put_nowait(None))
        # The consumer may have stopped reading.
        step.add_done_callback(lambda _: step.cancelled() or step.exception())
        try:
            while (event := await live.get()) is not None:
                yield event
            steps.overrides.apply(_tools_in(args, kwargs), _output_of(step.result()))
            for event in step.result():
                if not is_live or event["type"] == "response.completed":
                    yield compat.restore(TResponseStreamEvent, event)
        finally:
            step.cancel()

    # The copy keeps its class, by which the SDK chooses settings.
    return compat.with_methods(
        copy.copy(model), get_response=get_response, stream_response=stream_response
    )


def _tools_in(args: Sequence[Any], kwargs: Mapping[str, Any]) -> Sequence[Tool]:
    """Return the tools in the arguments that follow the input of a model's method."""
    tools: Sequence[Tool] = args[1] if len(args) > 1 else kwargs.get("tools", ())
    return tools


def _output_of(events: list[Any]) -> list[Any]:
    """Return the output items of a recorded stream. Some models omit them from the last event."""
    completed = [
        event["response"].get("output") for event in events if event["type"] == "response.completed"
    ]
    return next(
        filter(None, completed),
        [event["item"] for event in events if event["type"] == "response.output_item.done"],
    )


def _paired(items: Any) -> Any:
    """Move each tool result before the first user message that follows its call.

    OpenAI's API rejects a split pair. A session has such a pair if another run has added a turn
    while the call was waiting for approval.
    """
    if not isinstance(items, list):
        return items
    turns: list[list[Any]] = [[]]
    open_calls: dict[str, list[Any]] = {}  # the turn of each call without a result
    for item in items:
        fields = item if isinstance(item, dict) else {}
        if fields.get("role") == "user":
            turns.append([])
        turn, kind, call_id = turns[-1], fields.get("type") or "", fields.get("call_id")
        if call_id and kind.endswith("_call"):
            open_calls[call_id] = turn
        elif call_id and kind.endswith(compat.OUTPUT_SUFFIX):
            turn = open_calls.pop(call_id, turn)
        turn.append(item)
    return [item for turn in turns for item in turn]


def _plain(part: Any) -> Any:
    """Return an item or an event as the API sends it."""
    return (
        part
        if isinstance(part, dict)
        else part.model_dump(mode="json", by_alias=True, exclude_unset=True, warnings=False)
    )


def _join(events: list[Any], event: dict[str, Any]) -> None:
    """Add an event, or add its delta to the last event if both belong to one text."""
    last = events[-1] if events else {}
    is_same = all(last.get(name) == part for name, part in event.items() if name not in PARTS)
    if is_same and isinstance(event.get("delta"), str) and "audio" not in event["type"]:
        last["delta"] += event["delta"]
    else:
        events.append(event)


class RecordedSession(compat.SessionProxy):
    """A session whose reads and changes are steps.

    A resumed run sees the original history, and adds nothing twice.
    """

    def __init__(self, steps: Steps, session: Any) -> None:
        self._steps, self._session = steps, session

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._session, name)
        return self._run_compaction if name == "run_compaction" else attribute

    async def _call(self, method: str, *args: Any, wrapper: Any) -> Any:
        return await compat.call_session(self._session, method, *args, wrapper=wrapper)

    async def _step(self, method: str, *args: Any, wrapper: Any, once: bool = False) -> Any:
        key = self._steps.next(f"session {method}")
        return await self._steps.added(
            SESSION, key, lambda: self._call(method, *args, wrapper=wrapper), once=once
        )

    async def get_items(self, limit: int | None = None, *, wrapper: Any = None) -> Any:
        """Return the history as the first execution saw it."""
        return await self._step("get_items", limit, wrapper=wrapper)

    async def add_items(self, items: list[TResponseInputItem], *, wrapper: Any = None) -> None:
        """Add items, unless an attempt whose end was not recorded has added them."""

        async def add() -> None:
            is_first = False

            async def count() -> int:
                nonlocal is_first
                is_first = True
                return len(await self._call("get_items", ALL, wrapper=wrapper))

            length = await self._steps.added(SESSION, "length", count)
            since = (
                [] if is_first else (await self._call("get_items", ALL, wrapper=wrapper))[length:]
            )
            if not any(since[i : i + len(items)] == items for i in range(len(since))):
                await self._call("add_items", items, wrapper=wrapper)

        if items:
            await self._steps.added(
                SESSION,
                self._steps.next("session add_items"),
                add,
                self._steps.compared(None, items)[1],
            )

    async def pop_item(self, *, wrapper: Any = None) -> Any:
        """Remove the newest item.

        A second attempt would remove another item, so a person decides about that.
        """
        return await self._step("pop_item", wrapper=wrapper, once=True)

    async def clear_session(self, *, wrapper: Any = None) -> None:
        """Remove all items."""
        await self._step("clear_session", wrapper=wrapper)

    async def _run_compaction(self, args: Any = None, *, wrapper: Any = None) -> None:
        await self._step("run_compaction", args, wrapper=wrapper)
