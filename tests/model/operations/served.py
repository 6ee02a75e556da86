# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The application of the subject ``server``.

It has two processes of the LangGraph server, and the requests of its users.
"""

from __future__ import annotations

import datetime
import json
from collections.abc import Callable
from typing import Any

from model.graphs.application import human_text
from model.graphs.grammar import Part
from model.invariants import Invariant, Violation
from model.operations.grammar import MARKERS
from model.operations.service import Service, Thread, View
from model.plans import Plan
from model.server.conversation import CRON_DELAY
from model.server.deployment import Deployment
from model.server.states import answers_to
from model.server.users import User
from model.stage import Stage

CROWD = {f"key{number}": "text" for number in range(20)}  # more strings than a record has tags


def _thread(user: str, thread_id: str) -> Thread:
    return Thread(user, thread_id, f"langgraph/{thread_id}", f"server/threads/{thread_id}")


class Served(Service):
    """Each turn also renames its thread.

    A restore therefore changes the metadata by which a search finds the thread.
    """

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._plan, self._stage, self.uses_tags = plan, stage, "thread_tags" in plan["operator"]
        self._deployment = Deployment(stage, 2, [])
        self._has_handlers = plan.get("handlers") != "none"
        self._users = {
            name: User(name, self._deployment, is_isolated=self._has_handlers) for name in MARKERS
        }

    def start(self) -> None:
        for _ in range(2):
            self._deployment.start()

    def respond(self, message: Part) -> Any:
        server = self._deployment.servers[message["pid"]]
        self._stage.hold(lambda: server.inbox)
        return server.inbox.pop()

    def create(self, user: str, *, ttl_minutes: float = 0) -> Thread:
        return self._create(user, {"ttl": {"ttl": ttl_minutes}} if ttl_minutes else {})

    def recreate(self, thread: Thread) -> None:
        self._create(thread.user, {"thread_id": thread.id})

    def _create(self, user: str, options: Part) -> Thread:
        metadata = {
            **(CROWD if "crowded" in self._plan["operator"] else {}),
            **self._owner(user),
            "title": self._title(user, 0),
        }
        created = self._users[user].call("/threads", {"metadata": metadata, **options})
        return _thread(user, created["thread_id"])

    def _owner(self, user: str) -> Part:
        """Return the metadata with which a client names its user, unless a handler does that."""
        return {} if self._has_handlers else {"owner": user}

    def _title(self, user: str, turn: int) -> str:
        """Return a title.

        It has no marker if the erasure selects by ``thread_tags``, which a thread without runs
        lacks.
        """
        return f"turn {turn} of {user if self.uses_tags else MARKERS[user]}"

    def _body(self, user: str, request: Part) -> Part:
        body = {
            "assistant_id": "chat",
            "context": request["context"],
            "stream_mode": ["values", "updates"],
            "metadata": self._owner(user),
        }
        if self.uses_tags:
            tags = request.get("tags", [self.tag(user)])
            body["config"] = {"configurable": {"thread_tags": tags}}
        return body | {"input": {"messages": [{"role": "user", "content": human_text(request)}]}}

    def begin(self, thread: Thread, request: Part) -> Callable[[], str | None]:
        user, path, body = (
            self._users[thread.user],
            f"/threads/{thread.id}",
            self._body(thread.user, request),
        )
        user.call(
            path,
            {"metadata": {"title": self._title(thread.user, request["number"])}},
            method="PATCH",
        )
        if request["kind"] == "answer":
            tasks = user.call(f"{path}/state")["tasks"]
            questions = {
                each["id"]: each["value"]
                for task in tasks
                if task["result"] is None
                for each in task["interrupts"]
            }
            del body["input"]
            body |= {"command": {"resume": answers_to(questions, request)}} if questions else {}
        run_id = user.call(f"{path}/runs", body)["run_id"]

        def outcome() -> str | None:
            response = user.send("GET", f"{path}/runs/{run_id}")
            status = json.loads(response.text)["status"] if response.is_success else "removed"
            return None if status in ("pending", "running") else status

        return outcome

    def run_stateless(self, user: str, request: Part) -> Thread:
        run = self._users[user].call("/runs", self._body(user, request))
        self._users[user].call(f"/threads/{run['thread_id']}/runs/{run['run_id']}/join")
        return _thread(user, run["thread_id"])

    def derive(self, thread: Thread, event: Part, request: Part) -> list[str]:
        user = self._users[thread.user]
        body = self._body(thread.user, request) | {"assistant_id": "echo"}
        completion = "keep" if "keep" in event else "delete"
        if event["way"] == "cron":
            return self._run_cron(user, body | {"on_run_completed": completion})
        if event["way"] == "copy":
            copy = user.call(f"/threads/{thread.id}/copy", {})
            return [f"server/threads/{copy['thread_id']}"]
        if event["way"] == "node":
            body["assistant_id"] = "delegating"
        elif event["way"] == "assistant":
            body["assistant_id"] = "configuring"
        else:
            body |= {"metadata": {}, "config": {}}
        run = user.call("/runs", body | {"on_completion": completion})
        result = user.call(f"/threads/{run['thread_id']}/runs/{run['run_id']}/join")
        names = [f"server/threads/{run['thread_id']}"]
        if kind := {"node": "threads", "assistant": "assistants"}.get(event["way"]):
            names.append(f"server/{kind}/{result['messages'][-1]['content']}")
        return names

    def _run_cron(self, user: User, body: Part) -> list[str]:
        """Create a cron, and move the clock to its run. Return the cron and the run's thread."""
        node, hawser = self._stage.node, self._stage.hawser
        due = datetime.datetime.fromtimestamp(node.now() + CRON_DELAY, datetime.UTC)
        schedule = f"{due.minute} {due.hour} {due.day} {due.month} *"
        cron = user.call("/runs/crons", body | {"schedule": schedule})
        agent = hawser.agent(f"server/crons/{cron['cron_id']}")
        before = {each.name for each in hawser.agents("server/threads")}
        node.advance(CRON_DELAY)
        self._deployment.until(
            "the cron starts no run", lambda: agent.load()["next_run_date"] != cron["next_run_date"]
        )
        [name] = {each.name for each in hawser.agents("server/threads")} - before
        self._deployment.until(
            "the cron's run does not end", lambda: not hawser.agent(name).load()["open"]
        )
        return [agent.name, name]

    def view(self, thread: Thread) -> View | None:
        views: list[View | None] = []

        def pending() -> Violation | None:
            self._deployment.check()
            return self._read(thread, views)

        self._stage.until(pending)
        return views[-1]

    def _read(self, thread: Thread, views: list[View | None]) -> Violation | None:
        """Append a thread's view if the searches agree with its state.

        They precede the GET, which could repair the thread.
        """
        user, path = self._users[thread.user], f"/threads/{thread.id}"

        def search(**query: object) -> list[Part]:
            found = user.call(
                "/threads/search",
                {**query, "limit": 100, "select": ["thread_id", "status", "metadata"]},
            )
            return [each for each in found if each["thread_id"] == thread.id]

        listed, response = search(), user.send("GET", f"{path}/state")
        if not listed and response.status == 404:
            return views.append(None)
        if not listed or not response.is_success:
            return Violation(
                Invariant.RESTORES, "listed", f"the list has {listed}, but the state is {response}"
            )
        state, status, title = (
            json.loads(response.text),
            listed[0]["status"],
            listed[0]["metadata"]["title"],
        )
        tasks = [task for task in state["tasks"] if task["result"] is None]
        questions = sorted(str(each["value"]) for task in tasks for each in task["interrupts"])
        if status == "busy":
            return Violation(Invariant.PROGRESS, "busy", f"{thread.name} stays busy")
        is_true = (
            status == "interrupted"
            if questions
            else (status == "idle" or (status == "interrupted" and state["next"]))
        )
        if not is_true:
            return Violation(
                Invariant.RESTORES,
                "status",
                f"{thread.name} is {status}, with {questions} before {state['next']}",
            )
        for query in ({"status": status}, {"metadata": {"title": title}}):
            if not search(**query):
                return Violation(
                    Invariant.RESTORES, "search", f"the search for {query} omits {thread.name}"
                )
        if (shown := user.call(path)["status"]) != status:
            return Violation(
                Invariant.RESTORES,
                "status",
                f"{thread.name} is listed as {status}, and shown as {shown}",
            )
        messages = [
            f"{each['type']}: {each['content']}"
            for each in (state["values"] or {}).get("messages", [])
        ]
        return views.append(View(messages, sorted(state["next"]), questions, status))

    def delete(self, thread: Thread) -> None:
        self._users[thread.user].call(f"/threads/{thread.id}", method="DELETE")

    def prune(self, thread: Thread) -> None:
        self._users[thread.user].call("/threads/prune", {"thread_ids": [thread.id]})

    def tag(self, user: str) -> str:
        if self.uses_tags:
            return f"person={user}"
        return f"{'members' if self._plan.get('handlers') == 'members' else 'owner'}={user}"

    def close(self) -> None:
        self._deployment.close()
