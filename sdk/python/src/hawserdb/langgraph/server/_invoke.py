# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls a graph with the stored request of a run."""

from __future__ import annotations

import contextlib
import dataclasses
import uuid
from typing import Any

from langgraph.runtime import RunControl
from langgraph.types import Command, Send
from pydantic import BaseModel

from ._auth import Caller
from ._backend import Backend, config_for
from ._events import EventWriter
from ._local import run_caller
from ._run_parts import PAUSED, run_parts
from ._saver import CONTINUE
from ._thread_parts import thread_parts
from ._wire import Json, listed, pick


async def invoke(backend: Backend, run: Json, caller: Caller, events: EventWriter, *, continues: bool) -> bool:
    """Run the graph, and report whether it may have paused. ``continues`` means that the thread has stored the run's input."""
    request, control = run["request"], RunControl()
    ids = pick(run, ("thread_id", "run_id", "assistant_id", "graph_id"))
    config = config_for(request["config"], caller, {**ids, **(CONTINUE if continues else request["checkpoint"])})
    config["metadata"] = {**config.get("metadata", {}), **run["metadata"], **ids}
    if not continues:
        config["run_id"] = uuid.UUID(run["run_id"])  # the id of the trace
    arguments = {"input": None if continues else _input(request), "config": config, "control": control}
    arguments["durability"] = "sync" if request.get("checkpoint_during", True) else "exit"
    arguments |= pick(request, ("interrupt_before", "interrupt_after", "durability"))
    may_have_paused = arguments["input"] is None or bool(request["command"])
    run_caller.set(caller)
    with backend.controlling(control):
        async with backend.graph(config, caller, "threads.create_run", request["context"] or None) as graph:
            arguments["context"] = request["context"] or _default_context(graph.context_schema, request["config"])
            parts = run_parts(graph, arguments, request) if run["protocol"] == "run" else thread_parts(graph, arguments)
            async with contextlib.aclosing(parts):
                async for part in parts:
                    if part is PAUSED:
                        may_have_paused = True
                    else:
                        await events.add(part)
    return may_have_paused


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
