# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One user's thread on the servers, and the encoding of requests in the two protocols."""

from __future__ import annotations

import copy
from dataclasses import dataclass
from typing import Any

from hawserdb import Hawser
from model.graphs.application import human_text
from model.graphs.grammar import Part
from model.server.kit import INVALID
from model.server.states import answers_to, origins_of, questions_of
from model.server.users import User


@dataclass(frozen=True)
class Page:
    """The questions that a browser's tab shows, and their checkpoint.

    The user may answer them much later.
    """

    checkpoint_id: str
    questions: Part

    @classmethod
    def of(cls, state: Part) -> Page:
        return cls(state["checkpoint"]["checkpoint_id"], questions_of(state))


class Remote:
    """Creates a thread. ``assistant`` is the id or the name with which its runs start."""

    def __init__(self, user: User, hawser: Hawser, assistant: str) -> None:
        self.user, self._hawser, self._assistant = user, hawser, assistant
        self.id = user.call("/threads", {"metadata": {"title": user.secret}})["thread_id"]

    def call(
        self, path: str, body: Part | None = None, status: int = 200, *, check: str = "status"
    ) -> Any:
        return self.user.call(f"/threads/{self.id}{path}", body, status, check=check)

    def state(self) -> Part:
        return self.call("/state", check="readable")

    def history(self) -> list[Part]:
        return self.call("/history", {"limit": 1000}, check="readable")

    def page(self) -> Page:
        return Page.of(self.state())

    def record(self) -> Part:
        """Return the record that the servers keep in the cluster."""
        return self._hawser.agent(f"server/threads/{self.id}").load()

    def fence(self) -> str | None:
        """Return the fence of the claim under which the thread's runs are executed, or None."""
        work = self._hawser.agent(f"server/work/{self.id}")
        holders = work._db.call("GET", f"claims/{work.name}").json()["holders"]
        return holders[0]["fence"] if holders else None

    def is_idle(self) -> bool:
        return not self.record()["open"]

    def heads(self) -> set[tuple[str, int]]:
        """Return the newest version of each agent with the thread's record or checkpoints."""
        names = (f"{prefix}/{self.id}" for prefix in ("langgraph", "server/threads"))
        return {
            (agent.name, agent.head)
            for name in names
            for agent in self._hawser.agents(name)
            if agent.head
        }

    def encode(self, request: Part, strategy: str = "enqueue") -> tuple[str, Part]:
        """Return the path and the body that start a run."""
        config = {
            key: copy.copy(request[key])
            for key in ("configurable", "metadata", "recursion_limit")
            if key in request
        }
        body = {"config": config, "context": request["context"], "multitask_strategy": strategy}
        checkpoint_id = self.page().checkpoint_id if "pinned" in request else None
        answers = {}
        if request["kind"] in ("message", "invalid"):
            body["input"] = {"messages": [{"type": "human", "content": human_text(request)}]}
            body["input"] |= {"budget": INVALID} if request["kind"] == "invalid" else {}
        elif request["kind"] == "regenerate":
            checkpoint_id = origins_of(self.history())[request["origin"]]
        elif "without_answer" not in request:
            answers = answers_to(self.page().questions, request)
        if checkpoint_id:
            config.setdefault("configurable", {})["checkpoint_id"] = checkpoint_id
        return self._in_protocol(request, body, answers)

    def encode_stale(self, request: Part, page: Page) -> tuple[str, Part]:
        """Return the path and the body that answer an old page."""
        body: Part = {"context": request["context"]}
        if request["place"] == "checkpoint":
            body["checkpoint"] = {"checkpoint_id": page.checkpoint_id, "checkpoint_ns": ""}
        elif request["place"] == "checkpoint_id":
            body["checkpoint_id"] = page.checkpoint_id
        else:
            body["config"] = {"configurable": {"checkpoint_id": page.checkpoint_id}}
        protocol = {"protocol": "thread"} if request["place"] == "thread protocol" else {}
        return self._in_protocol(request | protocol, body, answers_to(page.questions, request))

    def _in_protocol(self, request: Part, body: Part, answers: Part) -> tuple[str, Part]:
        if "protocol" in request and answers:
            responses = [{"interrupt_id": key, "response": value} for key, value in answers.items()]
            return "/commands", {
                "id": 1,
                "method": "input.respond",
                "params": {**body, "responses": responses},
            }
        body = {**body, "assistant_id": self._assistant}
        if "protocol" in request:
            return "/commands", {"id": 1, "method": "run.start", "params": body}
        body |= {
            "durability": request["durability"],
            "stream_mode": ["values", "messages-tuple", *request.get("modes", [])],
        }
        body |= {"stream_subgraphs": True} if "modes" in request else {}
        body |= {
            f"interrupt_{side}": request[side] for side in ("before", "after") if request.get(side)
        }
        if answers:
            body["command"] = {
                "resume": answers
                if len(answers) > 1 or "by_id" in request
                else next(iter(answers.values()))
            }
        return "/runs", body
