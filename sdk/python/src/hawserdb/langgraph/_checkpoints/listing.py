# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the agents of threads, and loads their checkpoints in batches."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from langchain_core.runnables import RunnableConfig

from ..._client.client import Hawser
from ..._store.several import LazyStates, load_all, time_for
from ..place import Place, place_at, place_of, thread_of
from ..record import Unpacked, Write, unpack
from .thread import RecordVersion

BATCH = 16  # checkpoints that are read together
BATCH_SIZE = 16 << 20  # bytes of a response after which a listing requests no further checkpoint
BATCH_STATES = 2  # the same limit as a multiple of the largest state, if that allows more
MAX_SAVING = 8  # a listing expects that deltas and compression save at most this factor

# The writes that checkpoints carry for their parents, by agent and version.
Carried = dict[tuple[str, int], tuple[Write, ...]]


def selected_agents(hawser: Hawser, prefix: str, config: RunnableConfig | None) -> Iterator[str]:
    """Yield the names of the agents that a config selects.

    Only a config without a thread_id selects all threads.
    """
    where = (config or {}).get("configurable", {})
    if "thread_id" in where and where.get("checkpoint_ns") is None:
        yield from agents_of(hawser, prefix, where["thread_id"])
    elif "thread_id" in where or where.get("checkpoint_ns") is not None:
        yield place_of(config or {}).agent(hawser, prefix)
    else:
        yield from (agent.name for agent in hawser.agents(prefix) if agent.version)


def agents_of(hawser: Hawser, prefix: str, thread_id: object) -> Iterator[str]:
    """Yield the agents of a thread and of its subgraphs. An empty id has none."""
    thread = thread_of(thread_id)
    if thread:
        place = Place(thread)
        for name in dict.fromkeys([place.agent(hawser, prefix), place.path(prefix)]):
            yield from (agent.name for agent in hawser.agents(name) if agent.version)


def places_of(prefix: str, names: Iterable[str]) -> dict[str, Place]:
    """Return the places of agents by name, without the agents that no thread id maps to."""
    return {name: place for name in names if (place := place_at(prefix, name))}


def next_batch(candidates: Iterator[RecordVersion], limit: int) -> list[RecordVersion]:
    """Return the next versions that a listing reads together.

    The node sends a delta for most versions that it stores in few bytes.
    """
    batch, size = [], 0
    for entry in itertools.islice(candidates, min(limit, BATCH)):
        batch.append(entry)
        size += min(max(MAX_SAVING * entry.stored_size, entry.size // MAX_SAVING), entry.size)
        if size >= max(BATCH_SIZE, BATCH_STATES * max(each.size for each in batch)):
            break
    return batch


def load_states(
    hawser: Hawser, wanted: Sequence[RecordVersion], carried: Carried
) -> Iterator[tuple[str, bytes, Unpacked]]:
    """Return the agent's name, the state and the contents of each existing version.

    The contents lack the channels' values, and include the writes that a child carries.
    ``carried`` keeps such writes for the next call, which then need not load the child again.
    """
    own = {(entry.agent, entry.version) for entry in wanted}
    carriers = {(entry.agent, entry.carrier) for entry in wanted if entry.carrier}
    for key in carried.keys() - carriers:
        del carried[key]
    # Request the versions in ascending order, so that the node can send each as a delta against
    # the previous one.
    versions = sorted(own | (carriers - carried.keys()))
    wait = time_for(max((entry.size for entry in wanted), default=0))
    states: LazyStates | dict[tuple[str, int], bytes]
    if sum(entry.size for entry in wanted) > BATCH_SIZE:
        states = LazyStates(hawser, versions, wait)
    else:
        loaded = load_all(hawser, versions, wait)
        states = {(name, version): state for name, version, state in loaded}

    def contents(version: tuple[str, int]) -> tuple[bytes, Unpacked] | None:
        state = states.get(version)
        if state is None:
            return None
        stored = unpack(state, with_values=False)
        carried[version] = stored.record.carried
        return state, stored

    def complete(entry: RecordVersion) -> tuple[str, bytes, Unpacked] | None:
        carrier = entry.agent, entry.carrier
        if entry.carrier and carrier not in carried:
            contents(carrier)
        found = contents((entry.agent, entry.version))
        if not found:
            return None
        (state, stored), writes = found, carried.get(carrier)
        if writes and not stored.record.writes:
            stored = replace(stored, record=stored.record.add(writes))
        return entry.agent, state, stored

    return filter(None, map(complete, wanted))
