# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls a graph with the stored request of a run."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import AsyncGenerator
from typing import Any

from langgraph.channels import UntrackedValue
from langgraph.types import Command, Send

from .._access.auth import Caller
from .._common.wire import Json, listed, pick
from .._graph.saver import CONTINUE
from .._resources.backend import IDS, Backend, RunContext, config_for
from .._schema.run import RunRequest, StoredRun, is_answer, stream_modes
from .._storage.events import UNTRACKED, Part
from .run_parts import run_parts
from .thread_parts import thread_parts


async def invoke(
    backend: Backend, run: StoredRun, caller: Caller, *, continues: bool
) -> AsyncGenerator[Part]:
    """Run the graph, and yield its events and ``PAUSED``.

    ``continues`` means that the thread has stored the run's input.
    """
    request = run["request"]
    ids = pick(run, IDS)
    config = config_for(request["config"], caller, {**ids, **_start(request, continues)})
    config["metadata"] = {**config.get("metadata", {}), **run["metadata"], **ids}
    if not continues:
        config["run_id"] = uuid.UUID(run["run_id"])  # the id of the trace
    arguments: Json = {"input": None if continues else _input(request), "config": config}
    arguments["durability"] = (
        backend.project.config.durability if request.get("checkpoint_during", True) else "exit"
    )
    arguments |= pick(request, ("interrupt_before", "interrupt_after", "durability"))
    context = RunContext.of(request, await _assistant_defaults(backend, run))
    async with backend.graph(config, caller, "threads.create_run", context) as graph:
        arguments["context"] = context.typed(graph.context_schema)
        async with contextlib.aclosing(_parts(graph, arguments, run)) as parts:
            async for part in parts:
                yield part


async def _assistant_defaults(backend: Backend, run: StoredRun) -> Json:
    """Return the ``configurable`` of a run's assistant, if the context has one of its keys."""
    request = run["request"]
    if request["context"].keys().isdisjoint(request["config"].get("configurable", {})):
        return {}
    _, assistant = await backend.records.find_assistant(run["assistant_id"])
    return dict(assistant["config"].get("configurable", {})) if assistant else {}


async def _parts(graph: Any, arguments: Json, run: StoredRun) -> AsyncGenerator[Part]:
    """Yield the events of a graph, and then the final values that its checkpoints omit."""
    modes = set(stream_modes(run["request"]))
    names = [
        name
        for name in listed(graph.output_channels)
        if isinstance(graph.channels.get(name), UntrackedValue)
    ]
    if run["protocol"] == "run":
        needed = modes | {"values"} if names else modes
        parts = run_parts(graph, arguments, needed, run["request"].get("stream_subgraphs", False))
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


def _start(request: RunRequest, continues: bool) -> Json:
    """Return the keys of ``configurable`` that select the point at which the graph starts."""
    if continues:
        return CONTINUE
    # A stored answer may also name a checkpoint.
    return {} if is_answer(request["command"]) else request["checkpoint"]


def _input(request: RunRequest) -> object:
    command = request["command"]
    if not command:
        return request.get("input")
    goto = [
        each if isinstance(each, str) else Send(each["node"], each.get("input"))
        for each in listed(command.get("goto", []))
    ]
    update = command.get("update")
    if isinstance(update, list) and all(map(_is_pair, update)):
        update = [tuple(pair) for pair in update]
    return Command(resume=command.get("resume"), update=update, goto=goto)


def _is_pair(value: object) -> bool:
    return isinstance(value, list) and len(value) == 2
