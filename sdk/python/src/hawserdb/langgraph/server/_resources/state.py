# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads and updates the checkpoints of a thread."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import time
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from typing import Any, cast

from langgraph.constants import END
from langgraph.types import StateSnapshot
from starlette.exceptions import HTTPException

from ....aio import AsyncOwned
from ....errors import HawserError
from .._access.auth import AuthFilter, Caller
from .._common.response import ListResponse
from .._common.wire import PAGE, Fields, Json, checked, pick, selected
from .._graph.changes import missing_parts
from .._graph.snapshots import with_saved_tasks
from .._graph.stepwise import states_of
from .._project.factory import Factory
from .._schema.thread import StoredThread, ThreadStatus, has_graph
from .._storage.records import retried
from ..compat import subgraph_of, without_validation
from .backend import ApiCall, Backend, config_for
from .forks import inherit_from_origins

CHECKPOINT: Fields = {
    "thread_id": str,
    "checkpoint_ns": str,
    "checkpoint_id": str,
    "checkpoint_map": dict,
}
READ: Fields = {"subgraphs": bool, "select": [str], "checkpoint": dict}
UPDATE: Fields = {"values": object, "as_node": str, "checkpoint": dict, "checkpoint_id": str}
HISTORY: Fields = {
    "limit": PAGE["limit"],
    "before": (str, dict),
    "metadata": dict,
    "checkpoint": dict,
    "select": [str],
}
OWN_TIMEOUT = 30.0  # seconds
RECHECK = 1.0  # seconds between two checks of a thread whose history is being sent
MAX_GRAPHS = 20  # graphs that one listing builds at a time
BREAKPOINT = "breakpoint"  # replaces the id of an interrupt among the answers of a run


def checkpoint_in(options: Json) -> Json:
    """Return the keys of ``configurable`` that select a checkpoint.

    They never select another thread.
    """
    given = {
        **checked(options.get("checkpoint", {}), CHECKPOINT, within="checkpoint"),
        **pick(options, ["checkpoint_id"]),
    }
    return {key: value for key, value in given.items() if value and key != "thread_id"}


def _config(
    backend: Backend, thread: StoredThread, caller: Caller, checkpoint: Json
) -> Json | None:
    """Return the config of a thread, or None if the thread has no graph yet."""
    if not has_graph(thread) and _graph_id(thread) not in backend.project.graphs:
        return None
    return _config_at(thread, caller, checkpoint)


def _config_at(thread: StoredThread, caller: Caller, checkpoint: Json) -> Json:
    """Return the config of a thread that has a graph."""
    ids = {
        "checkpoint_ns": "",
        **checkpoint,
        "thread_id": thread["thread_id"],
        "graph_id": _graph_id(thread),
        **pick(thread, ["assistant_id"]),
    }
    return config_for(thread["config"], caller, ids)


def _graph_id(thread: StoredThread) -> str:
    """Return the name of a thread's graph. Before the first run, the metadata can name one."""
    return thread.get("graph_id") or str(thread["metadata"].get("graph_id"))


class StateReader:
    """Reads the states of one thread, also those that its state class or its reducers reject."""

    def __init__(self, graph: Any, config: Json) -> None:
        self.graph = graph
        self._config = config
        self.thread_id: str = config["configurable"]["thread_id"]

    def config_at(self, checkpoint: Any) -> Json:
        """Return the thread's config with the checkpoint that another config names."""
        given = checkpoint["configurable"] if checkpoint else {}
        named = pick(given, ("checkpoint_ns", "checkpoint_id"))
        return {**self._config, "configurable": {**self._config["configurable"], **named}}

    async def state(self, checkpoint: Any = None, *, subgraphs: bool = False) -> StateSnapshot:
        """Return a state, with the tasks and the questions that its checkpoint has."""
        config = self.config_at(checkpoint)
        state = await self._state_of_graph(config, subgraphs=subgraphs)
        is_newest = "checkpoint_id" not in config["configurable"]
        saver = self.graph.checkpointer
        return await asyncio.to_thread(with_saved_tasks, saver, state, is_newest=is_newest)

    async def _state_of_graph(self, config: Json, *, subgraphs: bool) -> StateSnapshot:
        """Return a state as the graph sees it.

        Omit its pending writes if a reducer rejects them, as after a run with a malformed message.
        """
        if state := await try_state(self.graph, config, subgraphs=subgraphs):
            return state
        lenient = without_validation(self.graph)
        if state := await try_state(lenient, config, subgraphs=subgraphs):
            return state
        saved = await self.graph.checkpointer.aget_tuple(config)
        config = self.config_at(saved.config) if saved else config
        return cast("StateSnapshot", await lenient.aget_state(config, subgraphs=subgraphs))


async def try_state(graph: Any, config: Json, *, subgraphs: bool = False) -> StateSnapshot | None:
    """Return a state, or None if the project's code rejects it."""
    try:
        return cast("StateSnapshot", await graph.aget_state(config, subgraphs=subgraphs))
    except HawserError:
        raise
    except Exception:  # validators and reducers raise errors of any type
        return None


@contextlib.asynccontextmanager
async def reading(
    backend: Backend, thread: StoredThread, caller: Caller
) -> AsyncIterator[StateReader]:
    """Yield a reader for a thread that has a graph."""
    config = _config_at(thread, caller, {})
    async with backend.graph(config, caller, "threads.read") as graph:
        yield StateReader(graph, config)


async def snapshot(
    backend: Backend,
    thread: StoredThread,
    caller: Caller,
    checkpoint: Json | None = None,
    *,
    subgraphs: bool = False,
) -> StateSnapshot:
    """Return the state of a thread, by default its newest state."""
    state = _empty_state(thread["thread_id"])
    if config := _config(backend, thread, caller, checkpoint or {}):
        async with backend.graph(config, caller, "threads.read") as graph:
            state = await StateReader(graph, config).state(subgraphs=subgraphs)
    if checkpoint and "checkpoint_id" in checkpoint and not state.created_at:
        raise HTTPException(404, f"checkpoint {checkpoint['checkpoint_id']!r} not found")
    return state


async def without_values(backend: Backend, thread_id: str) -> StateSnapshot:
    """Return the tasks and the questions of a thread's newest state. This needs no graph."""
    state = _empty_state(thread_id)
    step = await asyncio.to_thread(backend.saver.step_at, thread_id)
    if not step:
        return state
    state.config["configurable"]["checkpoint_id"] = step.checkpoint["id"]
    state = state._replace(metadata=cast("Any", step.metadata))
    return await asyncio.to_thread(with_saved_tasks, backend.saver, state, is_newest=True)


def _empty_state(thread_id: str) -> StateSnapshot:
    return StateSnapshot(
        values={},
        next=(),
        config={"configurable": {"thread_id": thread_id}},
        metadata=None,
        created_at=None,
        parent_config=None,
        tasks=(),
        interrupts=(),
    )


async def snapshots(
    backend: Backend, threads: Sequence[StoredThread], caller: Caller
) -> dict[str, StateSnapshot | Exception]:
    """Return the newest states of threads by their ids, or the errors of their graphs.

    Similar threads share one graph.
    """
    found: dict[str, StateSnapshot | Exception] = {}
    groups: dict[object, list[StoredThread]] = {}
    limit = asyncio.Semaphore(MAX_GRAPHS)

    async def read_group(group: list[StoredThread]) -> None:
        try:
            async with limit:
                await _read_with_one_graph(backend, group, caller, found)
        except HawserError as error:
            found.update({thread["thread_id"]: error for thread in group})
        except Exception as error:  # the project's code can fail for a single thread
            if unread := [thread for thread in group if thread["thread_id"] not in found]:
                found[unread[0]["thread_id"]] = error
                await asyncio.gather(*(read_group([thread]) for thread in unread[1:]))

    for thread in threads:
        groups.setdefault(await _graph_key(backend, thread), []).append(thread)
    await asyncio.gather(*map(read_group, groups.values()))
    return found


async def _read_with_one_graph(
    backend: Backend,
    group: list[StoredThread],
    caller: Caller,
    found: dict[str, StateSnapshot | Exception],
) -> None:
    if len(group) == 1:
        found[group[0]["thread_id"]] = await snapshot(backend, group[0], caller)
        return
    async with reading(backend, group[0], caller) as first:
        for thread in group:
            reader = StateReader(first.graph, _config_at(thread, caller, {}))
            found[thread["thread_id"]] = await reader.state()


async def _graph_key(backend: Backend, thread: StoredThread) -> object:
    """Return a value that is equal for the threads that one graph can read.

    A factory with a config can build another graph for each thread. The state of a thread without
    tasks consists only of its channels, so such threads share a graph if they have the same config
    and have written the same channels. A factory without that parameter can still choose its graph
    by the assistant or the config, through ``get_config()``.
    """
    name = thread.get("graph_id", "")
    graph = backend.project.graphs.get(name)
    if graph is not None and not isinstance(graph, Factory):
        return name
    settings = name, thread.get("assistant_id"), json.dumps(thread.get("config"), sort_keys=True)
    if graph is not None and not graph.takes_config:
        return settings
    if graph is None or thread["status"] != "idle":
        return (thread["thread_id"],)
    saved = await backend.saver.aget_tuple({"configurable": {"thread_id": thread["thread_id"]}})
    channels = frozenset(saved.checkpoint["channel_versions"] if saved else ())
    return settings, channels


def checkpoint_id_of(state: StateSnapshot) -> str:
    """Return the id of a state's checkpoint, or an empty string."""
    return str(state.config["configurable"].get("checkpoint_id", ""))


def questions(state: StateSnapshot) -> list[Any]:
    """Return the interrupts that wait for an answer.

    The state at a checkpoint id also lists those of finished tasks.
    """
    return [each for task in state.tasks if task.result is None for each in task.interrupts]


def status_of(state: StateSnapshot) -> ThreadStatus:
    """Return the status of a thread that has no open run."""
    return "interrupted" if state.next or questions(state) else "idle"


def checkpoint_of(config: Any) -> Json | None:
    """Return the checkpoint that a config names, as clients see it."""
    if not config:
        return None
    return {"checkpoint_ns": "", "checkpoint_id": None, **pick(config["configurable"], CHECKPOINT)}


def view(state: StateSnapshot) -> Json:
    """Return a state as clients see it."""
    tasks = [
        {
            **pick(task._asdict(), ("id", "name", "path", "interrupts", "result")),
            "error": str(task.error) if task.error else None,
            "checkpoint": checkpoint_of(task.state) if isinstance(task.state, dict) else None,
            "state": view(task.state) if isinstance(task.state, StateSnapshot) else None,
        }
        for task in state.tasks
    ]
    return {
        **pick(state._asdict(), ("values", "next", "created_at", "interrupts")),
        "tasks": tasks,
        "metadata": state.metadata or {},
        "checkpoint": checkpoint_of(state.config),
        "parent_checkpoint": checkpoint_of(state.parent_config),
    }


async def read(call: ApiCall) -> Json:
    """Return one state of a thread."""
    thread, _ = await call.thread()
    checkpoint = checkpoint_in({**call.options, **call.request.path_params})
    state = await snapshot(
        call.backend,
        thread,
        call.caller,
        checkpoint,
        subgraphs=call.options.get("subgraphs", False),
    )
    return selected(view(state), call.options)


def _before(given: str | Json) -> Json:
    """Return the config for the option ``before``: a checkpoint's id, a checkpoint or a config."""
    if isinstance(given, str):
        given = {"checkpoint_id": given}
    checkpoint = given.get("configurable", given)
    return {
        "configurable": checked(checkpoint, CHECKPOINT, required=["checkpoint_id"], within="before")
    }


async def history(call: ApiCall) -> ListResponse:
    """Return the states of a thread, newest first."""
    thread, allowed = await call.thread()
    return ListResponse(_history(call, thread, allowed))


async def _history(
    call: ApiCall, thread: StoredThread, allowed: AuthFilter
) -> AsyncGenerator[Json]:
    options = call.options
    before = options.get("before")
    if before:
        before = _before(before)
    config = _config(call.backend, thread, call.caller, checkpoint_in(options))
    if not config:
        return
    async with call.backend.graph(config, call.caller, "threads.read") as graph:
        read = functools.partial(
            without_validation(graph).aget_state_history,
            config,
            filter=options.get("metadata"),
            before=before,
            limit=options.get("limit", 10),
        )
        check_at = time.monotonic() + RECHECK
        is_named = "checkpoint_id" in config["configurable"]
        is_newest = not (before or options.get("metadata") or is_named)
        async with contextlib.aclosing(states_of(read)) as steps:
            async for states in steps:
                # While a slow client reads, the thread may be deleted, and its id may be reused.
                if time.monotonic() >= check_at:
                    await call.records.get_thread(thread["thread_id"], allowed)
                    check_at = time.monotonic() + RECHECK
                if states and is_newest:  # chat frontends take their questions from this state
                    states[0] = await asyncio.to_thread(
                        with_saved_tasks, call.backend.saver, states[0], is_newest=True
                    )
                    is_newest = False
                while states:  # a state that was sent must not stay in memory
                    yield selected(view(states.pop(0)), options)


@contextlib.asynccontextmanager
async def own_idle(
    backend: Backend, thread_id: str, allowed: AuthFilter
) -> AsyncIterator[AsyncOwned]:
    """Keep workers away from the checkpoints of a thread during a block.

    Raise 409 if the thread has an open run.
    """

    async def check() -> None:
        _, thread = await backend.records.get_thread(thread_id, allowed)
        if thread["open"]:
            raise HTTPException(
                409, f"thread {thread_id} has an unfinished run; wait for that run, or cancel it"
            )

    await check()
    async with backend.saver.own(thread_id, ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
        await check()
        yield own


def _graph_at(graph: Any, namespace: str) -> Any:
    """Return the graph or subgraph of a namespace, or None if LangGraph cannot discover it."""
    for part in namespace.split("|"):
        if graph and part and not part.isdigit():  # a number counts the calls within one node
            graph, _ = subgraph_of(graph, part.partition(":")[0])
    return graph


async def _check_editable(call: ApiCall, root: Any, config: Json) -> None:
    """Raise 409 if an update would drop pending nodes, because the graph lacks them.

    With ``as_node``, the graph's edges select the next nodes, so runs must have the same graph.
    """
    where, as_node = config["configurable"], call.options.get("as_node")
    source = call.backend.project.graphs[where["graph_id"]]
    may_differ = isinstance(source, Factory) and source.takes_arguments
    graph = _graph_at(root, where["checkpoint_ns"])
    if not graph or as_node == END or (as_node and not may_differ):
        return
    place = where["thread_id"], where["checkpoint_ns"], where.get("checkpoint_id")
    step = await asyncio.to_thread(call.backend.saver.step_at, *place)
    if step and (missing := missing_parts(step, graph, keeps_results=False)):
        remedy = "pass as_node to continue after another node"
        if may_differ:
            remedy = "let the factory build the whole graph for updates"
        raise HTTPException(
            409,
            f"the graph lacks {min(missing)}, which the thread has pending; "
            f"{remedy}, or send new input",
        )


async def update(call: ApiCall) -> Json:
    """Save a checkpoint with changed values."""
    thread, allowed = await call.thread()
    backend, options, caller = call.backend, call.options, call.caller
    config = _config(backend, thread, caller, checkpoint_in(options))
    if not config:
        raise HTTPException(
            409,
            "the thread has no graph yet; start a run, or set graph_id in the thread's metadata",
        )

    async def inherit() -> None:
        agent, current = await call.records.get_thread(thread["thread_id"])
        if await inherit_from_origins(backend, current):
            await call.records.save(agent, current)

    async def set_status() -> None:
        agent, current = await call.records.get_thread(thread["thread_id"])
        replaces_node = options.get("as_node") and "checkpoint_ns" not in checkpoint_in(options)
        ends_stop = replaces_node and current.pop("ignored_answer", None)
        if not current["open"]:
            current["status"] = status_of(await snapshot(backend, current, caller))
            current["state_updated_at"] = call.records.timestamp()
        if ends_stop or not current["open"]:
            await call.records.save(agent, current)

    async with (
        own_idle(backend, thread["thread_id"], allowed) as own,
        backend.graph(config, caller, "threads.update") as graph,
    ):
        await _check_editable(call, graph, config)
        await retried(inherit)
        before = await asyncio.to_thread(backend.saver.last_change, thread["thread_id"])
        try:
            updated = await graph.aupdate_state(
                config, options.get("values"), options.get("as_node")
            )
            # Reading the state validates the input of the next nodes.
            await graph.aget_state(StateReader(graph, config).config_at(updated))
        except HawserError:
            raise
        except Exception as error:  # reducers raise errors of any type
            if not await asyncio.to_thread(backend.saver.roll_back, own.sync, before):
                raise HTTPException(
                    500,
                    "the graph rejects the saved update, and retention has removed the earlier "
                    "state; update the state with valid values",
                ) from None
            # The message can quote the state.
            reason = error if await caller.may_read(thread) else type(error).__name__
            raise HTTPException(422, f"the graph rejects the update: {reason}") from None
        await retried(set_status)
    saved = checkpoint_of(updated)
    return {"checkpoint": saved, "configurable": saved}
