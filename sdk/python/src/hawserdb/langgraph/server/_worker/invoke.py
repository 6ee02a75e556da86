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
from .._storage.events import UNTRACKED, Part
from .run_parts import PAUSED, run_parts
from .thread_parts import thread_parts


async def invoke(
    backend: Backend, run: Json, caller: Caller, *, continues: bool
) -> AsyncGenerator[Part]:
    """Run the graph, and yield its events and ``PAUSED``. ``continues`` means that the thread has stored the run's input."""
    request = run["request"]
    ids = pick(run, IDS)
    checkpoint = (
        {} if "resume" in request["command"] else request["checkpoint"]
    )  # release 0.4.0 has admitted both
    config = config_for(
        request["config"], caller, {**ids, **(CONTINUE if continues else checkpoint)}
    )
    config["metadata"] = {**config.get("metadata", {}), **run["metadata"], **ids}
    if not continues:
        config["run_id"] = uuid.UUID(run["run_id"])  # the id of the trace
    arguments = {"input": None if continues else _input(request), "config": config}
    arguments["durability"] = (
        backend.project.config.durability if request.get("checkpoint_during", True) else "exit"
    )
    arguments |= pick(request, ("interrupt_before", "interrupt_after", "durability"))
    if arguments["input"] is None or request["command"]:
        yield PAUSED
    context = RunContext.of(request, await _assistant_defaults(backend, run))
    async with backend.graph(config, caller, "threads.create_run", context) as graph:
        arguments["context"] = context.typed(graph.context_schema)
        async with contextlib.aclosing(_parts(graph, arguments, run)) as parts:
            async for part in parts:
                yield part


async def _assistant_defaults(backend: Backend, run: Json) -> Json:
    """Return the ``configurable`` of a run's assistant, if the run's context could replace one of its values."""
    request = run["request"]
    if request["context"].keys().isdisjoint(request["config"].get("configurable", {})):
        return {}
    _, assistant = await backend.records.find("assistants", run["assistant_id"])
    return dict(assistant["config"].get("configurable", {})) if assistant else {}


async def _parts(graph: Any, arguments: Json, run: Json) -> AsyncGenerator[Part]:
    """Yield the events of a graph, and then the final values that its checkpoints omit."""
    modes = set(listed(run["request"].get("stream_mode") or "values"))
    names = [
        name
        for name in listed(graph.output_channels)
        if isinstance(graph.channels.get(name), UntrackedValue)
    ]
    if run["protocol"] == "run":
        parts = run_parts(
            graph,
            arguments,
            modes | {"values"} if names else modes,
            run["request"].get("stream_subgraphs", False),
        )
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
    goto = [
        each if isinstance(each, str) else Send(each["node"], each.get("input"))
        for each in listed(command.get("goto", []))
    ]
    update = command.get("update")
    if isinstance(update, list) and all(
        isinstance(pair, list) and len(pair) == 2 for pair in update
    ):
        update = [tuple(pair) for pair in update]
    return Command(resume=command.get("resume"), update=update, goto=goto)
