# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Assistants, which are versioned settings for a graph.

Each graph also has a default assistant, which is not stored.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Callable, Iterator, Mapping
from typing import Any, cast

from pydantic import TypeAdapter
from starlette.exceptions import HTTPException
from starlette.responses import Response

from .._access.auth import ANY, AuthFilter, Caller
from .._common.response import json_response
from .._common.wire import (
    IF_EXISTS,
    PAGE,
    SORTED,
    Fields,
    Json,
    checked,
    exact,
    id_of,
    is_equal,
    new_id,
    pick,
    selection,
    unsupported,
)
from .._project.defaults import common_id, old_id
from .._schema.assistant import AssistantVersion, StoredAssistant
from .._storage.records import retried
from .._storage.search import contains, count_of, matches, page_of
from .backend import ApiCall, Backend, config_for

POSITIVE = range(1, 2**31)
CONFIG: Fields = {"configurable": dict, "metadata": dict, "tags": [str], "run_name": str}
CONFIG = {**CONFIG, "recursion_limit": POSITIVE, "max_concurrency": POSITIVE}
UPDATE: Fields = {
    "graph_id": str,
    "name": str,
    "description": str,
    "config": dict,
    "context": dict,
    "metadata": dict,
}
CREATE: Fields = {**UPDATE, "assistant_id": str, "if_exists": IF_EXISTS}
COUNT: Fields = {"metadata": dict, "graph_id": str, "name": str}
SEARCH: Fields = {
    **COUNT,
    **SORTED,
    "sort_by": {"assistant_id", "graph_id", "name", "created_at", "updated_at"},
}
VERSIONS: Fields = {**PAGE, "metadata": dict}
SHOWN = ("assistant_id", *UPDATE, "version", "created_at", "updated_at")
FOR_RUNS = ("graph_id", "config", "context")  # the settings that determine what a run does
MAX_VERSIONS = 1000


async def find_default(backend: Backend, name: str) -> StoredAssistant | None:
    """Return the default assistant that an id or the name of a graph means, or None."""
    defaults = backend.project.assistants
    default = defaults.find(name)
    if not default or defaults.is_reserved(name):
        return default
    _, stored = await backend.records.find_assistant(name)
    return None if stored else default


async def equivalent_ids(backend: Backend, key: str) -> list[str]:
    """Return all ids that mean the same assistant as an id, which searches treat alike."""
    default = await find_default(backend, key)
    if not default or key == default["graph_id"]:
        return [key]
    both = common_id(default["graph_id"]), old_id(default["graph_id"])
    return [each for each in both if await find_default(backend, each)]


async def _id(backend: Backend, name: str) -> str:
    if default := await find_default(backend, name):
        return default["assistant_id"]
    try:
        return id_of(name, "assistant_id")
    except HTTPException:
        raise HTTPException(
            404,
            f"assistant {name!r} not found; pass an assistant's id, or a graph of langgraph.json",
        ) from None


async def _load(backend: Backend, caller: Caller, name: str) -> StoredAssistant:
    key = await _id(backend, name)
    allowed = await caller.authorize("assistants.read", {"assistant_id": key, "metadata": {}})
    default = await find_default(backend, key)
    if default and allowed.allows(default):
        return default
    _, assistant = await backend.records.get_assistant(key, allowed)
    return assistant


async def for_run(backend: Backend, caller: Caller, options: Mapping[str, Any]) -> StoredAssistant:
    """Return the assistant of a run or a cron.

    The default assistants need no permission of their own.
    """
    if "assistant_id" not in options:
        raise HTTPException(422, "assistant_id is required")
    name = options["assistant_id"]
    return await find_default(backend, name) or await _load(backend, caller, name)


async def _in_path(call: ApiCall) -> StoredAssistant:
    return await _load(call.backend, call.caller, call.request.path_params["assistant_id"])


async def _authorize_change(call: ApiCall, value: Json) -> tuple[str, AuthFilter]:
    key = value["assistant_id"] = await _id(call.backend, call.request.path_params["assistant_id"])
    allowed = await call.authorize(value)
    if await find_default(call.backend, key):
        raise HTTPException(
            409, "the default assistant of a graph cannot be changed; create another assistant"
        )
    return key, allowed


def _with_version(
    call: ApiCall, assistant: Mapping[str, Any], value: Json, allowed: AuthFilter
) -> StoredAssistant:
    """Return an assistant with a new version, which has the settings in ``value``.

    For the first version, ``assistant`` has no settings yet, and ``value`` has all of them.
    """
    history: list[AssistantVersion] = assistant["versions"]
    if len(history) >= MAX_VERSIONS:
        raise HTTPException(
            409, f"the assistant has {MAX_VERSIONS} versions; create another assistant"
        )
    settings = exact(pick(value, UPDATE), "the assistant")
    changed = cast("StoredAssistant", {**assistant, **settings, "version": len(history) + 1})
    changed["metadata"] = {**assistant["metadata"], **changed["metadata"]}
    changed["config"] = checked(changed["config"], CONFIG, within="config")
    if changed["graph_id"] not in call.backend.project.graphs:
        raise HTTPException(404, f"graph {changed['graph_id']!r} is not in langgraph.json")
    allowed.check_write(changed)
    # An authorization handler may have removed a setting.
    version = cast("AssistantVersion", pick(changed, ("assistant_id", "version", *UPDATE)))
    version["created_at"] = call.records.timestamp()
    changed["versions"] = [*history, version]
    return changed


async def create(call: ApiCall) -> Json:
    """Create an assistant."""
    key = id_of(call.options.get("assistant_id") or new_id(), "assistant_id")
    value = {
        "name": "Untitled",
        "description": None,
        "config": {},
        "context": {},
        "metadata": {},
        **call.options,
        "assistant_id": key,
    }
    allowed = await call.authorize(value)

    async def change() -> StoredAssistant:
        agent, existing = await call.records.find_assistant(key)
        if existing or call.backend.project.assistants.is_reserved(key):
            if call.options.get("if_exists") != "do_nothing":
                raise HTTPException(409, f"assistant {key} already exists")
            return await _load(call.backend, call.caller, key)
        empty = {
            "assistant_id": key,
            "created_at": call.records.timestamp(),
            "metadata": {},
            "versions": [],
            "user_id": call.caller.user_id,
        }
        assistant = _with_version(call, empty, value, allowed)
        call.caller.attribution.add_to(assistant, assistant["metadata"])
        await call.records.save(agent, assistant)
        return assistant

    return pick(await retried(change), SHOWN)


async def read(call: ApiCall) -> Json:
    """Return an assistant."""
    return pick(await _in_path(call), SHOWN)


async def _check_creators_crons(call: ApiCall, assistant: StoredAssistant) -> None:
    """Raise 403 if another user's settings would run in a cron of the assistant's creator."""
    creator, key = assistant.get("user_id"), assistant["assistant_id"]
    if not creator or call.caller.user_id in (None, creator):
        return
    crons = await call.records.scan("crons", ANY, {"assistant_id": key, "enabled": True})
    if await asyncio.to_thread(any, (cron.get("user_id") == creator for cron in crons)):
        raise HTTPException(
            403,
            f"only its creator may change the graph, config or context of assistant {key}, "
            "because a cron runs it with the creator's rights; "
            "disable that cron, or create your own assistant",
        )


async def update(call: ApiCall) -> Json:
    """Add a version to an assistant, or select the existing version in the option ``version``."""
    value = {"metadata": {}, **call.options}
    key, allowed = await _authorize_change(call, value)

    async def change() -> StoredAssistant:
        agent, assistant = await call.records.get_assistant(key, allowed)
        before = pick(assistant, FOR_RUNS)
        number: int | None = call.options.get("version")
        if not number:
            assistant = _with_version(call, assistant, value, allowed)
        elif number > len(assistant["versions"]):
            raise HTTPException(404, f"version {number} of assistant {key} not found")
        else:
            version = assistant["versions"][number - 1]
            assistant = {**assistant, **version, "created_at": assistant["created_at"]}
            allowed.check_write(assistant)
        if not is_equal(before, pick(assistant, FOR_RUNS)):
            await _check_creators_crons(call, assistant)
        await call.records.save(agent, assistant)
        return assistant

    return pick(await retried(change), SHOWN)


async def delete(call: ApiCall) -> None:
    """Delete an assistant."""
    if call.options.get("delete_threads"):
        raise unsupported("delete_threads")
    key, allowed = await _authorize_change(call, {})
    agent, _ = await call.records.get_assistant(key, allowed)
    await agent.delete()


async def versions(call: ApiCall) -> list[AssistantVersion]:
    """Return a page of an assistant's versions, newest first."""
    assistant = await _in_path(call)
    history: list[AssistantVersion] = assistant.get("versions") or [assistant]
    wanted = call.options.get("metadata", {})
    found = (each for each in reversed(history) if contains(each["metadata"], wanted))
    return await page_of(found, call.options)


async def _scan(call: ApiCall) -> Iterator[StoredAssistant]:
    options = {"metadata": {}, **call.options}
    allowed = await call.authorize(options)
    stored = await call.records.scan("assistants", allowed, options)
    all_defaults = call.backend.project.assistants
    defaults = (each for each in all_defaults if matches(each, allowed, options))
    name = call.options.get("name", "").casefold()
    return (each for each in itertools.chain(stored, defaults) if name in each["name"].casefold())


async def search(call: ApiCall) -> Response:
    """Return a page of assistants, with the offset of the next page in a header."""
    names, limit = selection(call.options, SHOWN), call.options.get("limit", 10)
    found = await page_of(await _scan(call), {**call.options, "limit": limit + 1})
    headers = {}
    if len(found) > limit:
        headers["X-Pagination-Next"] = str(call.options.get("offset", 0) + limit)
    return json_response([pick(each, names) for each in found[:limit]], headers)


async def count(call: ApiCall) -> int:
    """Count assistants."""
    return await count_of(await _scan(call))


def _graph(
    call: ApiCall, assistant: StoredAssistant
) -> contextlib.AbstractAsyncContextManager[Any]:
    ids = {"graph_id": assistant["graph_id"], "assistant_id": assistant["assistant_id"]}
    config = config_for(assistant["config"], call.caller, ids)
    return call.backend.graph(config, call.caller, "assistants.read")


def _schemas(assistant: StoredAssistant, graph: Any) -> Json:
    def schema(build: Callable[[], object]) -> object:
        try:
            return build()
        except Exception:  # the protocol has null for a type without a JSON schema
            return None

    found = {
        "input_schema": schema(graph.get_input_jsonschema),
        "output_schema": schema(graph.get_output_jsonschema),
        "state_schema": schema(lambda: TypeAdapter(graph.builder.state_schema).json_schema()),
        "context_schema": schema(graph.get_context_jsonschema),
    }
    return {"graph_id": assistant["graph_id"], **found, "config_schema": found["context_schema"]}


async def drawing(call: ApiCall) -> object:
    """Return the nodes and edges of an assistant's graph."""
    async with _graph(call, await _in_path(call)) as graph:
        return (await graph.aget_graph(xray=call.options.get("xray", False))).to_json()


async def schemas(call: ApiCall) -> Json:
    """Return the JSON schemas of an assistant's graph."""
    assistant = await _in_path(call)
    async with _graph(call, assistant) as graph:
        return _schemas(assistant, graph)


async def subgraphs(call: ApiCall) -> Json:
    """Return the JSON schemas of the subgraphs of an assistant's graph."""
    assistant = await _in_path(call)
    async with _graph(call, assistant) as graph:
        found = graph.aget_subgraphs(
            namespace=call.request.path_params.get("namespace"), **call.options
        )
        return {name: _schemas(assistant, subgraph) async for name, subgraph in found}
