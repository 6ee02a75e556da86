# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The table of routes, with the permission and the options of each."""

from __future__ import annotations

import importlib.metadata
import types
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from .._common.wire import Fields, Json
from .._resources import admission, assistants, crons, deletion, items, runs, state, threads
from .._resources.backend import ApiCall
from . import run_protocol, thread_protocol

ANY_USER = ""  # the permission of a route that reads no record
THREAD = "/threads/{thread_id}"
ASSISTANT = "/assistants/{assistant_id}"
CRON = "/runs/crons/{cron_id}"
RUN = THREAD + "/runs/{run_id}"
# For these requests, the mounts and patterns of http.app take precedence.
ADDED_ROUTES = {("GET", "/runs/{run_id}/stream"), ("PATCH", THREAD + "/state")}


class Row(NamedTuple):
    """A route.

    ``permission`` selects the ``Auth`` handler. An option outside of ``fields`` gets 422.
    """

    method: str
    path: str
    permission: str
    handle: Callable[[ApiCall], Awaitable[object]]
    fields: Fields = types.MappingProxyType({})
    required: tuple[str, ...] = ()

    @property
    def group(self) -> str:
        """The name with which a key ``http.disable_NAME`` removes the route."""
        if "/runs" in self.path or self.permission == "threads.create_run":
            return "runs"
        return "meta" if self.permission == ANY_USER else self.permission.partition(".")[0]


async def _info(_: ApiCall) -> Json:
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
        run_protocol.stream,
        run_protocol.ATTACHED,
    ),
    Row(
        "POST",
        THREAD + "/runs/wait",
        "threads.create_run",
        run_protocol.wait,
        run_protocol.WAIT,
    ),
    Row("POST", THREAD + "/runs", "threads.create_run", run_protocol.create, admission.CREATE),
    Row(
        "POST",
        THREAD + "/commands",
        "threads.create_run",
        thread_protocol.send,
        thread_protocol.SEND,
        ("id", "method"),
    ),
    Row(
        "POST",
        THREAD + "/stream/events",
        "threads.read",
        thread_protocol.subscribe,
        thread_protocol.SUBSCRIBE,
        ("channels",),
    ),
    Row(
        "GET",
        THREAD + "/stream",
        "threads.read",
        run_protocol.join_thread,
        run_protocol.JOIN_THREAD,
    ),
    Row("GET", THREAD + "/runs", "threads.read", runs.search, runs.LIST),
    Row("GET", RUN, "threads.read", runs.read),
    Row("GET", RUN + "/join", "threads.read", run_protocol.join, run_protocol.JOIN),
    Row("GET", RUN + "/stream", "threads.read", run_protocol.join_stream, run_protocol.JOIN_STREAM),
    Row("POST", RUN + "/cancel", "threads.update", run_protocol.cancel, run_protocol.CANCEL),
    Row("DELETE", RUN, "threads.delete", runs.delete),
    Row("POST", "/runs/stream", "threads.create_run", run_protocol.stream, run_protocol.ATTACHED),
    Row("POST", "/runs/wait", "threads.create_run", run_protocol.wait, run_protocol.WAIT),
    Row("POST", "/runs", "threads.create_run", run_protocol.create, admission.CREATE),
    Row(
        "GET",
        "/runs/{run_id}/stream",
        "threads.read",
        run_protocol.join_stateless,
        run_protocol.JOIN_STREAM,
    ),
    Row(
        "POST",
        "/runs/batch",
        "threads.create_run",
        run_protocol.create_batch,
        {"items": [dict]},
        ("items",),
    ),
    Row("POST", "/runs/cancel", "threads.update", runs.cancel_many, runs.CANCEL_MANY),
    Row("POST", "/threads", "threads.create", threads.create, threads.CREATE),
    Row("POST", "/threads/search", "threads.search", threads.search, threads.SEARCH),
    Row("POST", "/threads/count", "threads.search", threads.count, threads.COUNT),
    Row(
        "POST", "/threads/prune", "threads.delete", deletion.prune, deletion.PRUNE, ("thread_ids",)
    ),
    Row("GET", THREAD, "threads.read", threads.read, {"include": [{"ttl"}]}),
    Row("PATCH", THREAD, "threads.update", threads.update, threads.UPDATE),
    Row("DELETE", THREAD, "threads.delete", deletion.delete),
    Row("POST", THREAD + "/copy", "threads.read", threads.copy),
    Row("GET", THREAD + "/state", "threads.read", state.read, state.READ),
    Row("GET", THREAD + "/state/{checkpoint_id}", "threads.read", state.read, state.READ),
    Row("POST", THREAD + "/state/checkpoint", "threads.read", state.read, state.READ),
    Row("POST", THREAD + "/state", "threads.update", state.update, state.UPDATE),
    Row("PATCH", THREAD + "/state", "threads.update", threads.update, {"metadata": dict}),
    Row("GET", THREAD + "/history", "threads.read", state.history, state.HISTORY),
    Row("POST", THREAD + "/history", "threads.read", state.history, state.HISTORY),
    Row(
        "POST",
        "/assistants",
        "assistants.create",
        assistants.create,
        assistants.CREATE,
        ("graph_id",),
    ),
    Row("POST", "/assistants/search", "assistants.search", assistants.search, assistants.SEARCH),
    Row("POST", "/assistants/count", "assistants.search", assistants.count, assistants.COUNT),
    Row("GET", ASSISTANT, "assistants.read", assistants.read),
    Row("PATCH", ASSISTANT, "assistants.update", assistants.update, assistants.UPDATE),
    Row("DELETE", ASSISTANT, "assistants.delete", assistants.delete, {"delete_threads": bool}),
    Row(
        "POST",
        ASSISTANT + "/latest",
        "assistants.update",
        assistants.update,
        {"version": assistants.POSITIVE},
        ("version",),
    ),
    Row(
        "POST",
        ASSISTANT + "/versions",
        "assistants.read",
        assistants.versions,
        assistants.VERSIONS,
    ),
    Row("GET", ASSISTANT + "/graph", "assistants.read", assistants.drawing, {"xray": (bool, int)}),
    Row("GET", ASSISTANT + "/schemas", "assistants.read", assistants.schemas),
    Row(
        "GET", ASSISTANT + "/subgraphs", "assistants.read", assistants.subgraphs, {"recurse": bool}
    ),
    Row(
        "GET",
        ASSISTANT + "/subgraphs/{namespace}",
        "assistants.read",
        assistants.subgraphs,
        {"recurse": bool},
    ),
    Row("POST", THREAD + "/runs/crons", "crons.create", crons.create, crons.FIELDS, ("schedule",)),
    Row("POST", "/runs/crons", "crons.create", crons.create, crons.FIELDS, ("schedule",)),
    Row("POST", "/runs/crons/search", "crons.search", crons.search, crons.SEARCH),
    Row("POST", "/runs/crons/count", "crons.search", crons.count, crons.COUNT),
    Row("GET", CRON, "crons.read", crons.read),
    Row("PATCH", CRON, "crons.update", crons.update, crons.FIELDS),
    Row("DELETE", CRON, "crons.delete", crons.delete),
    Row("PUT", "/store/items", "store.put", items.put, items.PUT, ("namespace", "key", "value")),
    Row("GET", "/store/items", "store.get", items.get, items.GET, ("namespace", "key")),
    Row("DELETE", "/store/items", "store.delete", items.delete, items.DELETE, ("namespace", "key")),
    Row("POST", "/store/items/search", "store.search", items.search, items.SEARCH),
    Row("POST", "/store/namespaces", "store.list_namespaces", items.namespaces, items.NAMESPACES),
)
