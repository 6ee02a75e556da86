# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The reference: one user's thread in plain LangGraph.

It has an InMemorySaver and an InMemoryStore of its own.
"""

from __future__ import annotations

import asyncio
import copy
import importlib.util
import pathlib
import traceback
from collections.abc import AsyncIterator, Container
from dataclasses import dataclass
from typing import Any

from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.types import INTERRUPT, RESUME
from langgraph.store.memory import InMemoryStore
from langgraph.types import Command, StateSnapshot

from hawserdb.langgraph.server import compat
from model.graphs.application import human_text, wait
from model.graphs.grammar import Part
from model.graphs.kit import Halt
from model.plans import Plan
from model.server import kit
from model.server.states import answers_to, origins_of, questions_of

MAX_ITEMS = 1000
Items = dict[tuple[tuple[str, ...], str], Part]  # the values of a store, by namespace and key


@dataclass(frozen=True)
class Snapshot:
    checkpoints: Any
    items: Items


class Saver(InMemorySaver):
    """Also knows which questions are closed, although LangGraph still shows them."""

    def __init__(self) -> None:
        super().__init__()
        # For each question, the tasks that have raised it, with their numbers of earlier answers.
        self._askers: dict[str, list[tuple[Part, str, int]]] = {}

    def put_writes(self, config: Any, writes: Any, task_id: str, task_path: str = "") -> None:
        super().put_writes(config, writes, task_id, task_path)
        answers = len(dict(writes).get(RESUME, ())) if INTERRUPT in dict(writes) else 0
        for question in dict(writes).get(INTERRUPT, ()):
            asker = config["configurable"], task_id, answers
            self._askers.setdefault(question.id, []).append(asker)

    def is_closed(self, question: str) -> bool:
        """Report whether a task has saved a question's answer, or its graph has continued."""
        for where, task_id, answers in self._askers.get(question, ()):
            graph = {key: where[key] for key in ("thread_id", "checkpoint_ns")}
            newest = self.get_tuple({"configurable": graph})
            is_later = newest.checkpoint["id"] != where["checkpoint_id"]
            if is_later and newest.metadata["source"] != "update":
                return True
            saved = {write[:2]: write[2] for write in newest.pending_writes}
            if len(saved.get((task_id, RESUME), ())) > answers:
                return True
        return False


class Plain:
    """Performs requests.

    ``configurable`` has the thread's id, and the keys that the server adds for a user.
    """

    def __init__(self, plan: Plan, path: pathlib.Path, configurable: Part) -> None:
        # LangGraph fails on such a subgraph with the durability sync.
        compat.allow_subgraphs_without_checkpoints()
        spec: Any = importlib.util.spec_from_file_location("app", path)
        spec.loader.exec_module(module := importlib.util.module_from_spec(spec))
        self._plan, self._configurable = plan, configurable
        self._saver, self.store = Saver(), InMemoryStore()
        self._graph = module.build(self._saver).copy({"store": self.store})

    def items(self) -> Items:
        return {
            (item.namespace, item.key): item.value
            for item in self.store.search((), limit=MAX_ITEMS)
        }

    def save(self) -> Snapshot:
        return Snapshot(
            copy.deepcopy((self._saver.storage, self._saver.writes, self._saver.blobs)),
            self.items(),
        )

    def load(self, snapshot: Snapshot) -> None:
        self._saver.storage, self._saver.writes, self._saver.blobs = copy.deepcopy(
            snapshot.checkpoints
        )
        for namespace, key in self.items():
            self.store.delete(namespace, key)
        for (namespace, key), value in snapshot.items.items():
            self.store.put(namespace, key, value)

    def state(self) -> Part:
        state = _as_json(self._graph.get_state(self._config()))
        for task in state["tasks"]:
            shown = task["interrupts"]
            task["interrupts"] = [each for each in shown if not self._saver.is_closed(each["id"])]
        return state

    def origins(self) -> dict[str, str]:
        return origins_of(map(_as_json, self._graph.get_state_history(self._config())))

    def follows_by_edits(self, checkpoint_id: str, earlier: Container[str]) -> bool:
        """Report whether a checkpoint is among earlier ones, or follows one by edits alone."""
        state = self._graph.get_state(self._config(checkpoint_id=checkpoint_id))
        parent = state.metadata["source"] == "update" and state.parent_config
        return checkpoint_id in earlier or bool(
            parent and self.follows_by_edits(parent["configurable"]["checkpoint_id"], earlier)
        )

    def go_back(self, checkpoint_id: str) -> None:
        """Make a copy of a checkpoint the newest one."""
        self._graph.update_state(
            self._config(checkpoint_id=checkpoint_id, checkpoint_ns=""), None, "__copy__"
        )

    def update(self, values: Part, namespace: str) -> None:
        self._graph.update_state(self._config(checkpoint_ns=namespace), values)

    def perform(self, request: Part) -> Part:
        """Perform a run, and describe its error."""
        try:
            self._invoke(request, questions_of(self.state()))
        except (Exception, Halt) as error:
            return {"error": type(error).__name__, "trace": traceback.format_exc()}
        return {"error": "", "trace": ""}

    def _config(self, **configurable: object) -> Any:
        return {"configurable": {**self._configurable, **configurable}}

    def _invoke(self, request: Part, questions: Part) -> None:
        config = self._config(**request.get("configurable", {}))
        config |= {key: request[key] for key in ("metadata", "recursion_limit") if key in request}
        given: Any = None
        if request["kind"] == "message":
            given = {"messages": [{"type": "human", "content": human_text(request)}]}
        elif request["kind"] == "regenerate":
            config["configurable"]["checkpoint_id"] = self.origins()[request["origin"]]
        elif questions and "without_answer" not in request:
            # LangGraph gives an answer without an id to later questions too.
            given = Command(resume=answers_to(questions, request))
        if "pinned" in request and (key := self.state()["checkpoint"].get("checkpoint_id")):
            config["configurable"]["checkpoint_id"] = key
        options = {key: request[key] for key in ("context", "durability")}
        options |= {
            f"interrupt_{side}": request[side] for side in ("before", "after") if request.get(side)
        }
        if "waived" in request:  # no node starts after an ignored answer
            options["interrupt_after"] = "*"
        graph = kit.configured(self._graph, config) if "factory" in self._plan else self._graph
        # This call has LangChain's defaults for the config.
        if "events" in request.get("modes", []):
            wait(
                _with_all_tasks(
                    _exhaust(graph.astream_events(given, config, version="v2", **options))
                )
            )
        elif "async" in self._plan:
            wait(_with_all_tasks(graph.ainvoke(given, config, **options)))
        else:
            graph.invoke(given, config, **options)


async def _exhaust(events: AsyncIterator[Any]) -> None:
    async for _ in events:
        pass


async def _with_all_tasks(run: Any) -> None:
    """Await a run, and end the tasks that a failed ``gather`` has left."""
    try:
        await run
    finally:
        while others := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in others:
                task.cancel()
            await asyncio.gather(*others, return_exceptions=True)


def _as_json(state: StateSnapshot) -> Part:
    messages = [
        {"type": message.type, "content": message.text}
        for message in state.values.get("messages", [])
    ]
    tasks = [
        {
            "name": task.name,
            "result": task.result,
            "error": task.error,
            "interrupts": [{"id": each.id, "value": each.value} for each in task.interrupts],
            "checkpoint": task.state and task.state["configurable"],
        }
        for task in state.tasks
    ]
    fields = {
        "next": state.next,
        "tasks": tasks,
        "metadata": state.metadata or {},
        "checkpoint": state.config["configurable"],
    }
    return {"values": {**state.values, "messages": messages}, **fields}
