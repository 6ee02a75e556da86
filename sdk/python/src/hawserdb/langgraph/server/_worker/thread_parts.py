# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls a graph, and converts its output to the events of the thread protocol."""

from __future__ import annotations

import warnings
from collections.abc import AsyncGenerator, Iterator
from typing import Any

from langchain_core.messages import AIMessage, AIMessageChunk

from .._common.wire import Json, pick
from .._storage.events import Part
from ..compat import StreamChannel, StreamTransformer, message_to_events
from .run_parts import PAUSED

TASKS = "hawser-tasks"

# The project cannot act on this module's calls.
warnings.filterwarnings("ignore", category=DeprecationWarning, module=__name__)


class _AllChannels(StreamTransformer):
    """Requests the modes of all channels, and forwards the events of tasks.

    LangGraph's own transformers drop those events.
    """

    required_stream_modes = ("updates", "custom", "tools", "checkpoints")

    def init(self) -> Json:
        self._tasks = StreamChannel[Any](TASKS)
        return {TASKS: self._tasks}

    def process(self, event: Any) -> bool:
        if event["method"] == "tasks" and not self.scope:
            self._tasks.push(event["params"])
        return True


async def thread_parts(graph: Any, arguments: Json) -> AsyncGenerator[Part]:
    """Yield the events of all channels.

    Clients expect a checkpoint before its values, and LangGraph emits it after them.
    """
    values = None  # the root graph's values, held back until the next event
    stream = await graph.astream_events(**arguments, version="v3", transformers=[_AllChannels])
    async with stream as events:
        async for event in events:
            params = event["params"]
            for part in _convert(event["method"], params["namespace"], params["data"]):
                if values and part.mode == "checkpoints":
                    yield part
                    yield values
                    values = None
                    continue
                if values:
                    yield values
                if part.mode == "values" and not part.namespace:
                    values = part
                else:
                    values = None
                    yield part
    if values:
        yield values


def _convert(method: str, namespace: list[str], data: Any) -> Iterator[Part]:
    if method == "messages":
        yield from _message_parts(namespace, *data)
    elif method == "updates":
        if "__interrupt__" in data:
            yield PAUSED
        for node in data:
            if not node.startswith("__"):
                yield Part(method, {"node": node, "values": data[node] or {}}, namespace, node)
    elif method == "checkpoints":
        configs = {"id": data["config"], "parent_id": data.get("parent_config")}
        ids = {
            name: config["configurable"]["checkpoint_id"]
            for name, config in configs.items()
            if config
        }
        yield Part(method, {**ids, **pick(data["metadata"], ("step", "source"))}, namespace)
    elif method == "lifecycle":
        if data["event"] != "drained":  # another process continues the subgraph
            yield Part(method, data, data["namespace"])
    elif method == f"custom:{TASKS}":  # a task's input repeats the state
        task = {name: value for name, value in data["data"].items() if name != "input"}
        yield Part("tasks", task, data["namespace"])
    elif method.startswith("custom"):
        name = method.partition(":")[2]
        yield Part(
            "custom", {"name": name, "payload": data} if name else {"payload": data}, namespace
        )
    elif method in ("values", "tools"):
        yield Part(method, data, namespace)


def _message_parts(namespace: list[str], message: Any, metadata: Json) -> Iterator[Part]:
    events: Any = [message] if isinstance(message, dict) and "event" in message else []
    if isinstance(message, AIMessage) and not isinstance(message, AIMessageChunk) and message.text:
        events = message_to_events(message, message_id=message.id)
    node = metadata.get("langgraph_node", "")
    for event in events:
        data = dict(event)
        if event["event"] == "message-start":
            data["metadata"] = {**event.get("metadata", {}), "langgraph_node": node}
        is_token = event["event"] == "content-block-delta"
        yield Part("messages", data, namespace, node, is_token=is_token)
