# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The objects that all requests and runs of a process share."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

from langgraph.graph import StateGraph
from langgraph.pregel import Pregel
from starlette.exceptions import HTTPException
from starlette.requests import Request

from ...aio import AsyncHawser
from ..compat import PRIVATE_PREFIX
from ._auth import Caller, Filter
from ._exits import catching_exits
from ._project import Project, factory_parameters
from ._records import Records
from ._saver import ServerSaver, ServerStore, cluster_clock
from ._user import user_for_graphs
from ._user_store import UserStore
from ._wire import Json, id_of
from .compat import has_handlers, server_runtime

GRACE = 25.0  # seconds for the current steps of graphs at a shutdown; Kubernetes kills a process after 30 s
# A client cannot set these keys. RemoteGraph forwards those of its own process, so they are dropped instead of refused.
RESERVED = (PRIVATE_PREFIX, "__hawser_", "langgraph_auth_", "checkpoint_id", "checkpoint_ns", "checkpoint_map", "thread_tags")


def config_for(given: Json, caller: Caller | None, ids: Json) -> Json:
    """Return a graph's config: a client's config with the server's ids and the user."""
    configurable = {key: value for key, value in given.get("configurable", {}).items() if not key.startswith(RESERVED)}
    if user := caller and caller.stored_user:
        configurable["langgraph_auth_user"] = user_for_graphs(user)
        configurable["langgraph_auth_user_id"] = user["identity"]
        configurable["langgraph_auth_permissions"] = user.get("permissions", [])
    return {**given, "configurable": {**configurable, **ids}}


class Backend:
    """A project with its storage."""

    def __init__(self, project: Project, hawser: AsyncHawser, ttl: float, run_timeout: float) -> None:
        self.project, self.hawser, self.ttl, self.run_timeout = project, hawser, ttl, run_timeout
        self.records = Records(hawser, cluster_clock(hawser.sync))
        self.saver = ServerSaver(hawser.sync)
        self.store = ServerStore(hawser.sync, **project.store)
        self.started = asyncio.Event()
        """Set when the project's lifespan has started."""
        self.needs_worker = asyncio.Event()
        self._awaited: set[str] = set()  # the threads for which the project's lifespan waits
        self.draining = asyncio.Event()
        """Set to take no further runs, and to stop each run after the current step of its root graph."""
        self.drained = asyncio.Event()
        """Set when the worker has stopped. The readers of streams then reconnect to another process."""
        self.grace = GRACE
        """The seconds after which a draining worker gives up its runs."""
        self.attempts: set[tuple[str, str, int]] = set()
        """The thread id, run id and number of each running attempt."""

    def await_thread(self, thread_id: str) -> None:
        """Record that a request waits for a thread. Before the start, that request comes from the project's lifespan."""
        if not self.started.is_set():
            self._awaited.add(thread_id)
            self.needs_worker.set()

    def may_execute(self, thread_id: str) -> bool:
        """Report whether a run may begin. Other runs than the lifespan's own may need the resources that it opens."""
        return self.started.is_set() or thread_id in self._awaited

    @contextlib.asynccontextmanager
    async def graph(self, config: Json, caller: Caller, purpose: str, context: object = None) -> AsyncIterator[Any]:
        """Yield the graph that a config names, with the server's saver and the caller's view of the store."""
        name, user = config["configurable"]["graph_id"], config["configurable"].get("langgraph_auth_user")
        if name not in self.project.graphs:
            raise HTTPException(404, f"graph {name!r} is not in langgraph.json")
        graph = self.project.graphs[name]
        store = UserStore(self.store, caller) if caller.auth and has_handlers(caller.auth) else self.store
        async with contextlib.AsyncExitStack() as stack:
            stack.enter_context(catching_exits())
            if not isinstance(graph, Pregel):
                offered = {"config": config, "runtime": server_runtime(purpose, user, store, context)}
                graph = graph(**{parameter: offered[kind] for parameter, kind in factory_parameters(graph).items()})
                if inspect.isawaitable(graph):
                    graph = await graph
                if isinstance(graph, contextlib.AbstractAsyncContextManager):
                    graph = await stack.enter_async_context(graph)
                elif isinstance(graph, contextlib.AbstractContextManager):
                    graph = stack.enter_context(graph)
                if isinstance(graph, StateGraph):
                    graph = graph.compile()
            yield graph.copy({"checkpointer": self.saver, "store": store})


@dataclass
class Call:
    """An authenticated request. ``options`` has the checked fields of its query and its body."""

    backend: Backend
    caller: Caller
    request: Request
    permission: str
    options: Json

    @property
    def records(self) -> Records:
        """The server's records."""
        return self.backend.records

    def id(self, name: str) -> str:
        """Return an id from the path."""
        return id_of(self.request.path_params[name], name)

    async def authorize(self, value: Json) -> Filter:
        """Call the route's authorization handler."""
        return await self.caller.authorize(self.permission, value)

    async def thread(self, **value: object) -> tuple[Json, Filter]:
        """Authorize the request for the thread in its path, and return that thread with the filter."""
        ids: Json = {name: self.id(name) for name in ("thread_id", "run_id") if name in self.request.path_params}
        allowed = await self.authorize({**ids, **value})
        return (await self.records.get("threads", ids["thread_id"], allowed))[1], allowed
