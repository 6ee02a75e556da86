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
from ..._runs.request import UNSTORED
from ...compat import PRIVATE_PREFIX
from .._access.auth import AuthFilter, Caller
from .._access.user import user_for_graphs
from .._access.user_store import UserStore
from .._common.wire import Json, id_of
from .._graph.exits import catching_exits
from .._graph.saver import ServerSaver, ServerStore, cluster_clock
from .._project.embedder import AsyncEmbedder
from .._project.factory import Factory, typed_context
from .._project.headers import with_headers
from .._project.loader import Project
from .._schema.run import RunRequest
from .._schema.thread import StoredThread
from .._storage.records import ServerRecords
from ..compat import IS_RUN, ambient_store, copy_of, has_handlers, server_runtime
from .awaited import AwaitedThreads, note_request

# Seconds for the current steps of graphs at a shutdown; Kubernetes kills a process after 30 s.
GRACE = 25.0
# A client cannot set these keys. RemoteGraph forwards those of its own process, so they are dropped
# instead of refused.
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
    """Return a client's config with the server's ids, the request's headers and the user."""
    headers = _allowed(caller.headers) if caller else {}
    configurable = with_headers(_allowed(given.get("configurable", {})), headers)
    user = caller.stored_user if caller else None
    if user:
        configurable["langgraph_auth_user"] = user_for_graphs(user)
        configurable["langgraph_auth_user_id"] = user["identity"]
        configurable["langgraph_auth_permissions"] = user.get("permissions", [])
    return {**given, "configurable": {**configurable, **ids}}


@dataclass(frozen=True)
class RunContext:
    """The context of a run. Only the run's request stores it."""

    given: Json
    """The context of the request."""
    configurable: Json
    """The client's ``configurable``, which replaces an empty context."""
    for_factory: Json
    """The entries of the context that a factory receives in its ``configurable``."""

    @classmethod
    def of(cls, request: RunRequest, defaults: Json) -> RunContext:
        """Return the context of a request.

        ``defaults`` is the ``configurable`` of the run's assistant. For a factory, the context
        overrides those defaults, but not the values that the client has put into ``configurable``.
        """
        given = request["context"]
        configurable = _allowed(request["config"].get("configurable", {}))
        from_client = [
            key
            for key, value in configurable.items()
            if key not in defaults or defaults[key] != value
        ]
        protected = (*from_client, *IDS)
        for_factory = {key: value for key, value in _allowed(given).items() if key not in protected}
        return cls(given, configurable, for_factory)

    def typed(self, schema: Any) -> object:
        """Return the context for a graph or a factory."""
        return typed_context(schema, self.given, self.configurable)


class Backend:
    """A project with its storage."""

    def __init__(
        self,
        project: Project,
        hawser: AsyncHawser,
        ttl: float,
        run_timeout: float,
        deploy_timeout: float,
    ) -> None:
        self.project = project
        self.hawser = hawser
        self.ttl = ttl
        self.run_timeout = run_timeout
        self.deploy_timeout = deploy_timeout
        self.records = ServerRecords(hawser, cluster_clock(hawser.sync))
        serde = JsonPlusSerializer(**project.config.serde) if project.config.serde else None
        self.saver = ServerSaver(hawser.sync, serde=serde)
        self.store = ServerStore(hawser.sync, **project.store)
        self.started = asyncio.Event()
        """Set when the project's lifespan has started."""
        self.needs_worker = asyncio.Event()
        """Set when the project's lifespan has started, or earlier if it waits for a run."""
        self._awaited: set[str] = set()  # the threads for which the project's lifespan waits
        self.draining = asyncio.Event()
        """Set to take no further runs, and to stop each run after its root graph's current step."""
        self.drained = asyncio.Event()
        """Set when the worker has stopped.

        The readers of streams then reconnect to another process.
        """
        self.grace = math.inf
        """The seconds after which a draining worker gives up its runs.

        That would cancel nodes, so the command exits instead.
        """
        self.attempts: set[tuple[str, str, int]] = set()
        """The thread id, run id and number of each running attempt."""
        self.awaited_by_nodes = AwaitedThreads()

    def must_hand_over(self, thread_id: str) -> bool:
        """Report whether the process is draining, and none of its nodes waits for a thread."""
        return self.draining.is_set() and thread_id not in self.awaited_by_nodes

    def await_thread(self, thread_id: str) -> None:
        """Record that a request waits for a thread.

        Before the start, that request comes from the project's lifespan.
        """
        if not self.started.is_set():
            self._awaited.add(thread_id)
            self.needs_worker.set()

    def may_execute(self, thread_id: str) -> bool:
        """Report whether a thread's run may begin.

        Until the project's lifespan has started, only the runs that it waits for may begin. Other
        runs may need the resources that it opens.
        """
        return self.started.is_set() or thread_id in self._awaited

    def store_for(self, caller: Caller) -> BaseStore:
        """Return a caller's view of the store. Call this method on the server's event loop."""
        if isinstance(self.store.embeddings, AsyncEmbedder):
            self.store.embeddings.loop = asyncio.get_running_loop()
        if caller.auth and has_handlers(caller.auth):
            return UserStore(self.store, caller)
        return self.store

    def providing_store(self, caller: Caller) -> contextlib.AbstractContextManager[None]:
        """Make ``get_store()`` return a caller's view of the store in a block."""
        return ambient_store(self.store_for(caller), {})

    @contextlib.asynccontextmanager
    async def graph(
        self, config: Json, caller: Caller, purpose: str, context: RunContext | None = None
    ) -> AsyncIterator[Any]:
        """Yield the graph that a config names, with the server's saver and the caller's store.

        Only a run has a ``context``. This method updates ``config``, with which the graph must be
        called.
        """
        configurable = config["configurable"]
        name = configurable["graph_id"]
        if name not in self.project.graphs:
            raise HTTPException(404, f"graph {name!r} is not in {self.project.config.file.name}")
        graph = self.project.graphs[name]
        store = self.store_for(caller)
        if self.project.config.is_for_aegra and caller.stored_user:
            _add_keys_of_aegra(configurable, caller.stored_user)
        async with contextlib.AsyncExitStack() as stack:
            stack.enter_context(catching_exits())
            if isinstance(graph, Factory):
                user = configurable.get("langgraph_auth_user")
                typed = context.typed(graph.context_schema) if context else None
                runtime = server_runtime(purpose, user, store, typed)
                with _factory_config(config, context) as own:
                    stack.enter_context(ambient_store(store, own))
                    graph = await graph.call(stack, own, runtime)
            yield copy_of(graph, checkpointer=self.saver, store=store)


def _add_keys_of_aegra(configurable: Json, user: Json) -> None:
    """Add the keys in which graphs that were written for Aegra expect their user."""
    configurable.setdefault("user_id", user["identity"])
    configurable.setdefault("user_display_name", user.get("display_name") or user["identity"])


@contextlib.contextmanager
def _factory_config(config: Json, context: RunContext | None) -> Iterator[Json]:
    """Yield a copy of a config with the run's context, for a graph factory.

    After the block, apply the factory's changes to the original config.
    """
    before = config["configurable"]
    added = context.for_factory if context else {}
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
class ApiCall:
    """An authenticated request. ``options`` has the checked fields of its query and its body."""

    backend: Backend
    caller: Caller
    request: Request
    permission: str
    options: Json

    @property
    def records(self) -> ServerRecords:
        """The server's records."""
        return self.backend.records

    def id(self, name: str) -> str:
        """Return an id from the path."""
        return id_of(self.request.path_params[name], name)

    async def authorize(self, value: Json) -> AuthFilter:
        """Call the route's authorization handler."""
        return await self.caller.authorize(self.permission, value)

    async def thread(self, **value: object) -> tuple[StoredThread, AuthFilter]:
        """Authorize the request for the thread in its path. Return that thread and the filter."""
        names = [name for name in ("thread_id", "run_id") if name in self.request.path_params]
        ids: Json = {name: self.id(name) for name in names}
        allowed = await self.authorize({**ids, **value})
        _, thread = await self.records.get_thread(ids["thread_id"], allowed)
        note_request(self.request.scope, thread["thread_id"])
        return thread, allowed
