# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls a graph, and converts its output to the events of the run protocol."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator, Iterator
from typing import Any

from langchain_core.messages import BaseMessageChunk, message_chunk_to_message
from langgraph.errors import GraphBubbleUp, ParentCommand
from langgraph.types import Command

from .._common.wire import Json
from .._graph.lifecycle import LIFECYCLE, Lifecycle
from .._resources.state import checkpoint_of
from .._storage.events import Part

# Reports to the worker that the graph may have paused. This part is not stored.
PAUSED = Part("paused", None)
COMMAND = "command"  # the mode in which RemoteGraph receives a command for its own graph
TOKEN_MODES = ("messages-tuple", "messages/partial", "custom")
TOOL_EVENTS = {  # LangGraph's event and its field, with the names that clients expect
    "tool-started": ("input", "on_tool_start", "input"),
    "tool-output-delta": ("delta", "on_tool_event", "data"),
    "tool-finished": ("output", "on_tool_end", "output"),
    "tool-error": ("message", "on_tool_error", "error"),
}


async def run_parts(
    graph: Any, arguments: Json, modes: set[str], subgraphs: bool
) -> AsyncGenerator[Part]:
    """Yield the events in the requested modes."""
    parts = _with_lifecycle if LIFECYCLE in modes else _native_parts
    try:
        async with contextlib.aclosing(parts(graph, arguments, modes, subgraphs)) as items:
            async for part in items:
                yield part
    except ParentCommand as error:
        command = error.args[0]
        yield Part(
            COMMAND, {"graph": Command.PARENT, "update": command.update, "goto": command.goto}
        )
        raise  # the run still fails, because other clients have no parent graph


async def _with_lifecycle(
    graph: Any, arguments: Json, modes: set[str], subgraphs: bool
) -> AsyncGenerator[Part]:
    lifecycle = Lifecycle()
    parts = _native_parts(graph, arguments, (modes - {LIFECYCLE}) | {"tasks"}, subgraphs=True)
    try:
        async with contextlib.aclosing(parts):
            async for part in parts:
                if part.mode == "tasks":
                    for derived in lifecycle.on_task(part.namespace, part.data):
                        yield derived
                wants_graph = subgraphs or not part.namespace
                wants_mode = part.mode != "tasks" or "tasks" in modes
                if wants_graph and wants_mode:
                    yield part
    except GraphBubbleUp:  # a drain or a command is no failure
        raise
    except Exception as error:
        for derived in lifecycle.on_failure(error):
            yield derived
        raise


async def _native_parts(
    graph: Any, arguments: Json, modes: set[str], subgraphs: bool
) -> AsyncGenerator[Part]:
    """Yield the events in the modes that LangGraph itself provides."""
    native = {mode.removesuffix("-tuple") for mode in modes - {"events"}} | {"updates"}
    wants_events = "events" in modes
    stream = graph.astream_events if wants_events else graph.astream
    converter = _Converter(modes)
    items = stream(**arguments, stream_mode=sorted(native), subgraphs=subgraphs)
    async with contextlib.aclosing(items):
        async for item in items:
            if wants_events and not _is_root_chunk(item):
                yield Part("events", item)
                continue
            *prefix, mode, data = item["data"]["chunk"] if wants_events else item
            namespace = prefix[0] if subgraphs else ()
            data = _without_configs(mode, data)
            if wants_events:
                yield Part("events", {**item, "data": {"chunk": (*prefix, mode, data)}})
            if mode == "updates" and "__interrupt__" in data:
                yield PAUSED
            for name, value in converter.convert(mode, data):
                yield Part(name, value, namespace, is_token=name in TOKEN_MODES)


def _is_root_chunk(event: Json) -> bool:
    """Report whether an event of ``astream_events`` contains an item of the graph's ``astream``."""
    return event["event"] == "on_chain_stream" and not event["parent_ids"]


class _Converter:
    def __init__(self, modes: set[str]) -> None:
        self._modes = modes
        self._messages: dict[str, Any] = {}
        self._tools: dict[str, str] = {}

    def convert(self, mode: str, data: Any) -> Iterator[tuple[str, object]]:
        if mode == "messages" and "messages-tuple" in self._modes:
            yield "messages-tuple", data
        if mode not in self._modes:
            return
        if mode == "messages":
            yield from self._accumulate(*data)
        elif mode == "tools" and data["event"] in TOOL_EVENTS:
            source, event, target = TOOL_EVENTS[data["event"]]
            key = data["tool_call_id"]
            name = self._tools.setdefault(key, data.get("tool_name", ""))
            yield mode, {"event": event, "toolCallId": key, "name": name, target: data.get(source)}
        else:
            yield mode, data

    def _accumulate(self, message: Any, metadata: Json) -> Iterator[tuple[str, object]]:
        key = message.get("id") if isinstance(message, dict) else message.id
        if key not in self._messages:
            yield "messages/metadata", {key: {"metadata": metadata}}
        if isinstance(message, BaseMessageChunk):
            whole = self._messages[key] + message if key in self._messages else message
            self._messages[str(key)] = whole
            yield "messages/partial", [message_chunk_to_message(whole)]
        else:
            yield "messages/complete", [message]


def _without_configs(mode: str, data: Any) -> Any:
    if mode == "debug" and data["type"] == "checkpoint":
        return {**data, "payload": _checkpoint(data["payload"])}
    return _checkpoint(data) if mode == "checkpoints" else data


def _checkpoint(data: Json) -> Json:
    """Reduce an event's configs to their checkpoints, because a config can contain secrets."""
    own, parent = checkpoint_of(data["config"]), checkpoint_of(data.get("parent_config"))
    configs = {
        "config": {"configurable": own},
        "parent_config": parent and {"configurable": parent},
    }
    return {**data, **configs, "checkpoint": own, "parent_checkpoint": parent}
