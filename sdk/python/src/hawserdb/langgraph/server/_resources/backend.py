# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The objects that all requests and runs of a process share."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from typing import Any

from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.store.base import BaseStore
from starlette.exceptions import HTTPException
from starlette.requests import Request

from ....aio import AsyncHawser
from ..._request import UNSTORED
from ...compat import PRIVATE_PREFIX
from .._access.auth import Caller, Filter
from .._access.user import user_for_graphs
from .._access.user_store import UserStore
from .._common.wire import Json, id_of
from .._graph.exits import catching_exits
from .._graph.saver import ServerSaver, ServerStore, cluster_clock
from .._project.embedder import AsyncEmbedder
from .._project.factory import Factory, typed_context
from .._project.headers import with_headers
from .._project.loader import Project
from .._storage.records import Records
from ..compat import IS_RUN, ambient_store, copy_of, has_handlers, server_runtime

GRACE = 25.0  # seconds for the current steps of graphs at a shutdown; Kubernetes kills a process after 30 s
# A client cannot set these keys. RemoteGraph forwards those of its own process, so they are dropped instead of refused.
RESERVED = (
    PRIVATE_PREFIX,
    "__hawser_",
    "langgraph_auth_",
    "checkpoint_id",
    "checkpoint_ns",
    "checkpoint_map",
    IS_RUN,
)
IDS = ("thread_id", "run_id", "assistant_id", "graph_id")


def _allowed(entries: Json) -> Json:
    return {key: value for key, value in entries.items() if not key.startswith(RESERVED)}


def config_for(given: Json, caller: Caller | None, ids: Json) -> Json:
    """Return a graph's config: a client's config with the server's ids, the request's headers and the user."""
    configurable = with_headers(
        _allowed(given.get("configurable", {})), _allowed(caller.headers) if caller else {}
    )
    if user := caller and caller.stored_user:
        configurable["langgraph_auth_user"] = user_for_graphs(user)
        configurable["langgraph_auth_user_id"] = user["identity"]
        configurable["langgraph_auth_permissions"] = user.get("permissions", [])
    return {**given, "configurable": {**configurable, **ids}}


@dataclass(frozen=True)
class RunContext:
    """The context of a run. Only the run's request stores it."""

    given: Json
    configurable: Json
    """The client's ``configurable``, which replaces an empty context."""
    for_factory: Json
    """The entries of the context that a factory receives in its ``configurable``."""

    @classmethod
    def of(cls, request: Json, defaults: Json) -> RunContext:
        """Return the context of a request. In ``configurable``, it replaces only the assistant's values in ``defaults``."""
        given, configurable = (
            request["context"],
            _allowed(request["config"].get("configurable", {})),
        )
        own = [
            key
            for key, value in configurable.items()
            if key not in defaults or defaults[key] != value
        ]
        return cls(
            given,
            configurable,
            {key: value for key, value in _allowed(given).items() if key not in (*own, *IDS)},
        )

    def typed(self, schema: Any) -> object:
        """Return the context for a graph or a factory."""
        return typed_context(schema, self.given, self.configurable)


class Backend:
    """A project with its storage."""

    def __init__(
        self, project: Project, hawser: AsyncHawser, ttl: float, run_timeout: float
    ) -> None:
        self.project, self.hawser, self.ttl, self.run_timeout = project, hawser, ttl, run_timeout
        self.records = Records(hawser, cluster_clock(hawser.sync))
        self.saver = ServerSaver(
            hawser.sync,
            serde=JsonPlusSerializer(**project.config.serde) if project.config.serde else None,
        )
        self.store = ServerStore(hawser.sync, **project.store)
        self.started = asyncio.Event()
        """Set when the project's lifespan has started."""
        self.needs_worker = asyncio.Event()
        self._awaited: set[str] = set()  # the threads for which the project's lifespan waits
        self.draining = asyncio.Event()
        """Set to take no further runs, and to stop each run after the current step of its root graph."""
        self.drained = asyncio.Event()
        """Set when the worker has stopped. The readers of streams then reconnect to another process."""
        self.grace = math.inf
        """The seconds after which a draining worker gives up its runs. That would cancel nodes, so the command exits instead."""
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

    def store_for(self, caller: Caller) -> BaseStore:
        """Return a caller's view of the store. Call this method on the server's event loop."""
        if isinstance(self.store.embeddings, AsyncEmbedder):
            self.store.embeddings.loop = asyncio.get_running_loop()
        return (
            UserStore(self.store, caller)
            if caller.auth and has_handlers(caller.auth)
            else self.store
        )

    def providing_store(self, caller: Caller) -> contextlib.AbstractContextManager[None]:
        """Make ``get_store()`` return a caller's view of the store in a block."""
        return ambient_store(self.store_for(caller), {})

    @contextlib.asynccontextmanager
    async def graph(
        self, config: Json, caller: Caller, purpose: str, context: RunContext | None = None
    ) -> AsyncIterator[Any]:
        """Yield the graph that a config names, with the server's saver and the caller's view of the store.

        Only a run has a ``context``. This method updates ``config``, with which the graph must be called.
        """
        configurable = config["configurable"]
        if (name := configurable["graph_id"]) not in self.project.graphs:
            raise HTTPException(404, f"graph {name!r} is not in {self.project.config.file.name}")
        graph, store, user = (
            self.project.graphs[name],
            self.store_for(caller),
            configurable.get("langgraph_auth_user"),
        )
        if self.project.config.is_for_aegra and (
            stored := caller.stored_user
        ):  # Aegra's graphs expect these keys
            configurable.setdefault("user_id", stored["identity"])
            configurable.setdefault(
                "user_display_name", stored.get("display_name") or stored["identity"]
            )
        async with contextlib.AsyncExitStack() as stack:
            stack.enter_context(catching_exits())
            if isinstance(graph, Factory):
                runtime = server_runtime(
                    purpose, user, store, context.typed(graph.context_schema) if context else None
                )
                with _factory_config(config, context) as own:
                    stack.enter_context(ambient_store(store, own))
                    graph = await graph.call(stack, own, runtime)
            yield copy_of(graph, checkpointer=self.saver, store=store)


@contextlib.contextmanager
def _factory_config(config: Json, context: RunContext | None) -> Iterator[Json]:
    """Yield a copy of a config with the run's context, and then apply the factory's changes to the original config."""
    before, added = config["configurable"], context.for_factory if context else {}
    if added:  # a factory can bind its config to the graph
        before[UNSTORED] = [*before.get(UNSTORED, ()), *added]
    offered = {**before, **added, IS_RUN: context is not None}
    own = {**config, "configurable": dict(offered)}
    yield own
    changed = {
        key: value
        for key, value in own["configurable"].items()
        if key not in offered or offered[key] is not value
    }
    kept = {key: value for key, value in before.items() if key in own["configurable"]}
    config.update(own, configurable={**kept, **changed})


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
        ids: Json = {
            name: self.id(name)
            for name in ("thread_id", "run_id")
            if name in self.request.path_params
        }
        allowed = await self.authorize({**ids, **value})
        return (await self.records.get("threads", ids["thread_id"], allowed))[1], allowed
