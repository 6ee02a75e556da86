# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Predicts a run with plain LangGraph, for each version of the code that can continue it."""

from __future__ import annotations

import contextlib
import copy
from dataclasses import dataclass, field
from typing import Any

from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command

from model.graphs.application import wait
from model.graphs.grammar import Part
from model.graphs.kit import Halt
from model.server.deploys.project import Code, Path


def text_of(question: Any) -> str:
    return question if isinstance(question, str) else question["action_requests"][0]["description"]


def answer_of(request: Part) -> Part:
    return {"decisions": [{"type": "reject" if "reject" in request else "approve"}]}


def _path(namespace: tuple[str, ...], node: str) -> Path:
    return *(part.partition(":")[0] for part in namespace), node


@dataclass
class Thread:
    """A thread in plain LangGraph. It has at most one open question."""

    messages: list[Any] = field(default_factory=list)
    question: str = ""
    question_id: str = ""
    next: dict[tuple[str, ...], list[str]] = field(default_factory=dict)
    """The next nodes by namespace, as the graph that has last run has announced them."""
    needs: set[Path] = field(default_factory=set)
    """The nodes that code must have to continue the thread."""
    calls: list[str] = field(default_factory=list)
    """The finished calls of the node that has asked. Code must make the same calls."""
    stored: Any = None

    @property
    def asker(self) -> str:
        return self.question.partition(" ")[0]

    def after(self, code: Code, request: Part, last_node: str = "") -> Thread:
        """Return the thread after a run, which stops after the root graph's ``last_node``."""
        saver, given = InMemorySaver(), None
        if request["kind"] == "message":  # new input discards the pending work
            thread = Thread()
            given = {"messages": [*self.messages, ("human", request["text"])]}
        else:
            thread = Thread(self.messages, next=dict(self.next))
            saver.storage, saver.writes, saver.blobs = copy.deepcopy(self.stored)
            if self.question:
                given = Command(resume={self.question_id: answer_of(request)})
        events = code.graph.copy({"checkpointer": saver}).astream(
            given,
            {"configurable": {"thread_id": "plain", "langgraph_auth_user_id": request["user"]}},
            stream_mode=["checkpoints", "updates"],
            subgraphs=True,
            durability="sync",
            interrupt_after=[last_node] if last_node else None,
        )
        wait(thread._follow(events))
        thread.stored = saver.storage, saver.writes, saver.blobs
        thread.calls = code.calls.get(thread.asker, [])
        thread.needs = {
            _path(where, node) for where, nodes in thread.next.items() for node in nodes
        }
        for target, sources in code.joins.items():
            has_finished_branch = thread.question and len(sources & thread.needs) > 1
            if target in thread.needs or has_finished_branch:
                thread.needs |= {target, *sources}
        return thread

    async def _follow(self, events: Any) -> None:
        with contextlib.suppress(Halt):
            async for namespace, mode, data in events:
                if mode == "checkpoints":
                    self.next[namespace] = data["next"]
                    if not namespace:
                        self.messages = data["values"].get("messages", [])
                for question in data.get("__interrupt__", ()):
                    self.question, self.question_id = text_of(question.value), question.id
