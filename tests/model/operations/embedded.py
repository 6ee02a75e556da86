# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The application of the subject ``graphs``: a graph on HawserSaver, in the process of the test."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable

from hawserdb import Hawser
from hawserdb.langgraph import HawserSaver, HawserStore
from model.graphs.application import Application
from model.graphs.grammar import Part
from model.graphs.server import outcome_of
from model.invariants import Invariant, Violation
from model.node import TIMEOUT
from model.operations.service import Service, Thread, View
from model.plans import Plan
from model.stage import Stage


class Embedded(Service):
    """One saver performs all turns, so that its caches meet the operator's changes.

    Another saver reads the threads. With ``memories``, each turn also stores an item, because the
    graphs of this subject have no store.
    """

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._stage, self._ids, self._path = (
            stage,
            itertools.chain(plan["operator"]["ids"], map("extra-{}".format, itertools.count())),
            stage.folder / "v0" / "app.py",
        )
        self._saver = HawserSaver(Hawser(stage.node.url, timeout=TIMEOUT), stream="stream" in plan)
        self._application = Application(self._path, self._saver, is_async="async" in plan)
        self._reader = Application(self._path, HawserSaver(stage.hawser), is_async=False)
        self._store = HawserStore(self._saver.hawser) if "memories" in plan["operator"] else None
        self._runs: list[threading.Thread] = []

    def create(self, user: str, *, ttl_minutes: float = 0) -> Thread:
        thread_id = next(self._ids)
        return Thread(user, thread_id, self._saver.agent(thread_id).name)

    def begin(self, thread: Thread, request: Part) -> Callable[[], str | None]:
        if self._store:
            self._store.put((thread.user, "memories"), str(request["number"]), request)
        request = request | {
            "kind": "continue" if request["kind"] == "answer" else "message",
            "thread": thread.id,
        }
        tags = request.pop("tags", [self.tag(thread.user)])
        request |= {"configurable": {"thread_tags": tags}, "durability": "sync"}
        outcomes: list[Part] = []
        self._runs.append(
            threading.Thread(
                target=lambda: outcomes.append(outcome_of(self._application, request)), daemon=True
            )
        )
        self._runs[-1].start()
        return lambda: (outcomes[0]["trace"] or "success") if outcomes else None

    def view(self, thread: Thread) -> View:
        view = self._reader.view({"thread": thread.id})
        tagged = [
            each.name
            for each in self._stage.hawser.agents("langgraph", tags=[self.tag(thread.user)])
        ]
        if view.step is not None and thread.checkpoints not in tagged:
            raise Violation(
                Invariant.RESTORES,
                "search",
                f"the tag of {thread.user} finds {tagged}, without {thread.checkpoints}",
            )
        return View(view.messages, view.next, view.questions)

    def delete(self, thread: Thread) -> None:
        self._saver.delete_thread(thread.id)

    def recreate(self, thread: Thread) -> None:
        """Do nothing, because the first turn creates a thread."""

    def tag(self, user: str) -> str:
        return f"user={user}"

    def close(self) -> None:
        self._saver.hawser.close()
