# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls a graph with the stored request of a run."""

from __future__ import annotations

import contextlib
import dataclasses
import uuid
from collections.abc import AsyncGenerator
from typing import Any

from langgraph.channels import UntrackedValue
from langgraph.types import Command, Send
from pydantic import BaseModel

from ._auth import Caller
from ._backend import Backend, config_for
from ._events import UNTRACKED, Part
from ._run_parts import PAUSED, run_parts
from ._saver import CONTINUE
from ._thread_parts import thread_parts
from ._wire import Json, listed, pick


async def invoke(backend: Backend, run: Json, caller: Caller, *, continues: bool) -> AsyncGenerator[Part]:
    """Run the graph, and yield its events and ``PAUSED``. ``continues`` means that the thread has stored the run's input."""
    request = run["request"]
    ids = pick(run, ("thread_id", "run_id", "assistant_id", "graph_id"))
    checkpoint = {} if "resume" in request["command"] else request["checkpoint"]  # release 0.4.0 has admitted both
    config = config_for(request["config"], caller, {**ids, **(CONTINUE if continues else checkpoint)})
    config["metadata"] = {**config.get("metadata", {}), **run["metadata"], **ids}
    if not continues:
        config["run_id"] = uuid.UUID(run["run_id"])  # the id of the trace
    arguments = {"input": None if continues else _input(request), "config": config}
    arguments["durability"] = "sync" if request.get("checkpoint_during", True) else "exit"
    arguments |= pick(request, ("interrupt_before", "interrupt_after", "durability"))
    if arguments["input"] is None or request["command"]:
        yield PAUSED
    async with backend.graph(config, caller, "threads.create_run", request["context"] or None) as graph:
        arguments["context"] = request["context"] or _default_context(graph.context_schema, request["config"])
        async with contextlib.aclosing(_parts(graph, arguments, run)) as parts:
            async for part in parts:
                yield part


async def _parts(graph: Any, arguments: Json, run: Json) -> AsyncGenerator[Part]:
    """Yield the events of a graph, and then the final values that its checkpoints omit."""
    modes = set(listed(run["request"].get("stream_mode") or "values"))
    names = [name for name in listed(graph.output_channels) if isinstance(graph.channels.get(name), UntrackedValue)]
    if run["protocol"] == "run":
        parts = run_parts(graph, arguments, modes | {"values"} if names else modes, run["request"].get("stream_subgraphs", False))
    else:
        parts = thread_parts(graph, arguments)
    untracked: Json = {}
    async with contextlib.aclosing(parts):
        async for part in parts:
            if part.mode == "values" and not part.namespace and isinstance(part.data, dict):
                untracked |= pick(part.data, names)
            if part.mode != "values" or "values" in modes:
                yield part
    if untracked:
        yield Part(UNTRACKED, untracked)


def _input(request: Json) -> object:
    if not (command := request["command"]):
        return request.get("input")
    goto = [each if isinstance(each, str) else Send(each["node"], each.get("input")) for each in listed(command.get("goto", []))]
    update = command.get("update")
    if isinstance(update, list) and all(isinstance(pair, list) and len(pair) == 2 for pair in update):
        update = [tuple(pair) for pair in update]
    return Command(resume=command.get("resume"), update=update, goto=goto)


def _default_context(schema: Any, config: Json) -> object:
    """Return ``configurable`` as the context of a run that has none, or None if it does not fit the graph's schema."""
    given = config_for(config, None, {})["configurable"]
    if not isinstance(schema, type) or not (issubclass(schema, BaseModel) or dataclasses.is_dataclass(schema)):
        return given if schema or given else None
    names = list(schema.model_fields) if issubclass(schema, BaseModel) else [field.name for field in dataclasses.fields(schema)]
    try:
        return schema(**pick(given, names))
    except (TypeError, ValueError):
        return None
