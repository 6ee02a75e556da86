# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The table of routes, with the permission and the options of each."""

from __future__ import annotations

import importlib.metadata
import types
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from .._common.wire import Fields, Json
from .._resources import admission as _admission
from .._resources import assistants as _assistants
from .._resources import crons as _crons
from .._resources import items as _items
from .._resources import runs as _runs
from .._resources import state as _state
from .._resources import threads as _threads
from .._resources.backend import Call
from . import run_protocol as _run_protocol
from . import thread_protocol as _thread_protocol

ANY_USER = ""  # the permission of a route that reads no record
THREAD, ASSISTANT, CRON = (
    "/threads/{thread_id}",
    "/assistants/{assistant_id}",
    "/runs/crons/{cron_id}",
)
RUN = THREAD + "/runs/{run_id}"
# Release 0.4.0 passed these requests to http.app, whose mounts and patterns therefore keep their precedence.
ADDED_ROUTES = {("GET", "/runs/{run_id}/stream"), ("PATCH", THREAD + "/state")}


class Row(NamedTuple):
    """A route. ``permission`` selects the ``Auth`` handler. An option outside of ``fields`` gets 422."""

    method: str
    path: str
    permission: str
    handle: Callable[[Call], Awaitable[object]]
    fields: Fields = types.MappingProxyType({})
    required: tuple[str, ...] = ()

    @property
    def group(self) -> str:
        """The name with which a key ``http.disable_NAME`` removes the route."""
        if "/runs" in self.path or self.permission == "threads.create_run":
            return "runs"
        return "meta" if self.permission == ANY_USER else self.permission.partition(".")[0]


async def _info(_: Call) -> Json:
    flags = {"assistants": True, "crons": True, "langsmith": False}
    return {
        "server": "hawser",
        "langgraph_py_version": importlib.metadata.version("langgraph"),
        "flags": flags,
    }


ROUTES = (
    Row("GET", "/info", ANY_USER, _info),
    Row(
        "POST",
        THREAD + "/runs/stream",
        "threads.create_run",
        _run_protocol.stream,
        _run_protocol.ATTACHED,
    ),
    Row(
        "POST",
        THREAD + "/runs/wait",
        "threads.create_run",
        _run_protocol.wait,
        _run_protocol.ATTACHED,
    ),
    Row("POST", THREAD + "/runs", "threads.create_run", _run_protocol.create, _admission.CREATE),
    Row(
        "POST",
        THREAD + "/commands",
        "threads.create_run",
        _thread_protocol.send,
        _thread_protocol.SEND,
        ("id", "method"),
    ),
    Row(
        "POST",
        THREAD + "/stream/events",
        "threads.read",
        _thread_protocol.subscribe,
        _thread_protocol.SUBSCRIBE,
        ("channels",),
    ),
    Row(
        "GET",
        THREAD + "/stream",
        "threads.read",
        _run_protocol.join_thread,
        _run_protocol.JOIN_THREAD,
    ),
    Row("GET", THREAD + "/runs", "threads.read", _runs.search, _runs.LIST),
    Row("GET", RUN, "threads.read", _runs.read),
    Row("GET", RUN + "/join", "threads.read", _run_protocol.join, _run_protocol.JOIN),
    Row(
        "GET", RUN + "/stream", "threads.read", _run_protocol.join_stream, _run_protocol.JOIN_STREAM
    ),
    Row("POST", RUN + "/cancel", "threads.update", _run_protocol.cancel, _run_protocol.CANCEL),
    Row("DELETE", RUN, "threads.delete", _runs.delete),
    Row("POST", "/runs/stream", "threads.create_run", _run_protocol.stream, _run_protocol.ATTACHED),
    Row("POST", "/runs/wait", "threads.create_run", _run_protocol.wait, _run_protocol.ATTACHED),
    Row("POST", "/runs", "threads.create_run", _run_protocol.create, _admission.CREATE),
    Row(
        "GET",
        "/runs/{run_id}/stream",
        "threads.read",
        _run_protocol.join_stateless,
        _run_protocol.JOIN_STREAM,
    ),
    Row(
        "POST",
        "/runs/batch",
        "threads.create_run",
        _run_protocol.create_batch,
        {"items": [dict]},
        ("items",),
    ),
    Row("POST", "/runs/cancel", "threads.update", _runs.cancel_many, _runs.CANCEL_MANY),
    Row("POST", "/threads", "threads.create", _threads.create, _threads.CREATE),
    Row("POST", "/threads/search", "threads.search", _threads.search, _threads.SEARCH),
    Row("POST", "/threads/count", "threads.search", _threads.count, _threads.COUNT),
    Row(
        "POST", "/threads/prune", "threads.delete", _threads.prune, _threads.PRUNE, ("thread_ids",)
    ),
    Row("GET", THREAD, "threads.read", _threads.read, {"include": [{"ttl"}]}),
    Row("PATCH", THREAD, "threads.update", _threads.update, _threads.UPDATE),
    Row("DELETE", THREAD, "threads.delete", _threads.delete),
    Row("POST", THREAD + "/copy", "threads.read", _threads.copy),
    Row("GET", THREAD + "/state", "threads.read", _state.read, _state.READ),
    Row("GET", THREAD + "/state/{checkpoint_id}", "threads.read", _state.read, _state.READ),
    Row("POST", THREAD + "/state/checkpoint", "threads.read", _state.read, _state.READ),
    Row("POST", THREAD + "/state", "threads.update", _state.update, _state.UPDATE),
    Row("PATCH", THREAD + "/state", "threads.update", _threads.update, {"metadata": dict}),
    Row("GET", THREAD + "/history", "threads.read", _state.history, _state.HISTORY),
    Row("POST", THREAD + "/history", "threads.read", _state.history, _state.HISTORY),
    Row(
        "POST",
        "/assistants",
        "assistants.create",
        _assistants.create,
        _assistants.CREATE,
        ("graph_id",),
    ),
    Row("POST", "/assistants/search", "assistants.search", _assistants.search, _assistants.SEARCH),
    Row("POST", "/assistants/count", "assistants.search", _assistants.count, _assistants.COUNT),
    Row("GET", ASSISTANT, "assistants.read", _assistants.read),
    Row("PATCH", ASSISTANT, "assistants.update", _assistants.update, _assistants.UPDATE),
    Row("DELETE", ASSISTANT, "assistants.delete", _assistants.delete, {"delete_threads": bool}),
    Row(
        "POST",
        ASSISTANT + "/latest",
        "assistants.update",
        _assistants.update,
        {"version": _assistants.POSITIVE},
        ("version",),
    ),
    Row(
        "POST",
        ASSISTANT + "/versions",
        "assistants.read",
        _assistants.versions,
        _assistants.VERSIONS,
    ),
    Row("GET", ASSISTANT + "/graph", "assistants.read", _assistants.drawing, {"xray": (bool, int)}),
    Row("GET", ASSISTANT + "/schemas", "assistants.read", _assistants.schemas),
    Row(
        "GET", ASSISTANT + "/subgraphs", "assistants.read", _assistants.subgraphs, {"recurse": bool}
    ),
    Row(
        "GET",
        ASSISTANT + "/subgraphs/{namespace}",
        "assistants.read",
        _assistants.subgraphs,
        {"recurse": bool},
    ),
    Row(
        "POST", THREAD + "/runs/crons", "crons.create", _crons.create, _crons.FIELDS, ("schedule",)
    ),
    Row("POST", "/runs/crons", "crons.create", _crons.create, _crons.FIELDS, ("schedule",)),
    Row("POST", "/runs/crons/search", "crons.search", _crons.search, _crons.SEARCH),
    Row("POST", "/runs/crons/count", "crons.search", _crons.count, _crons.COUNT),
    Row("GET", CRON, "crons.read", _crons.read),
    Row("PATCH", CRON, "crons.update", _crons.update, _crons.FIELDS),
    Row("DELETE", CRON, "crons.delete", _crons.delete),
    Row("PUT", "/store/items", "store.put", _items.put, _items.PUT, ("namespace", "key", "value")),
    Row("GET", "/store/items", "store.get", _items.get, _items.GET, ("namespace", "key")),
    Row(
        "DELETE", "/store/items", "store.delete", _items.delete, _items.DELETE, ("namespace", "key")
    ),
    Row("POST", "/store/items/search", "store.search", _items.search, _items.SEARCH),
    Row("POST", "/store/namespaces", "store.list_namespaces", _items.namespaces, _items.NAMESPACES),
)
