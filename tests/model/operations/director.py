# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the turns and the commands of a plan with an operator.

It compares each thread with the view that the thread must have.
"""

from __future__ import annotations

import contextlib
import datetime
import itertools
import os
import pathlib
import random
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from model.graphs.grammar import Part
from model.invariants import Invariant, Violation
from model.operations import memories, quota, traces
from model.operations.eraser import Eraser
from model.operations.grammar import MARKERS
from model.operations.scheduled import Schedule
from model.operations.service import Service, Thread, View
from model.plans import Plan
from model.stage import Stage

LARGE = 10_000  # bytes, so that the server stores an event outside the stream
# These waits, in seconds, only make an order of events likely. Every order is correct.
LAST_WRITES, SWEEP = 0.5, 2.5
Views = dict[Thread, View | None]


@dataclass
class Backup:
    """An archive. ``views`` and ``items`` omit the thread and the user whose run was open."""

    archive: pathlib.Path
    time: str
    views: Views
    items: dict[str, memories.Items]


def play(plan: Plan, stage: Stage, new_service: Callable[[Plan, Stage], Service]) -> None:
    """Play a plan against a subject's application."""
    os.environ["WORLD"] = str(stage.port)
    with stage.lock:  # the handler must know a server before its first message
        service = new_service(plan, stage)
        director = Director(plan, stage, service)
        stage.listen(director.handle)
    with contextlib.closing(service):
        director.play()
    director.check_remains()


class Director:
    """``_views`` has the view that each thread must show, and ``_items`` the store of each user.

    A thread or a user is missing while an event leaves its state open.
    """

    def __init__(self, plan: Plan, stage: Stage, service: Service) -> None:
        self._plan, self._stage, self._service, self._numbers = (
            plan,
            stage,
            service,
            itertools.count(1),
        )
        self._threads: dict[tuple[str, int], Thread] = {}  # by user and slot
        self._views: Views = {}
        self._memories = memories.Memories(stage.hawser)
        self._items: dict[str, memories.Items] = {}
        self._backups: list[Backup] = []
        self._schedule = Schedule(stage) if "scheduled" in plan["operator"] else None
        self._eraser = Eraser(stage, self._memories, self._schedule)
        self._erased: set[str] = set()
        # The world's handler shares these fields under the stage's lock.
        self._held_turn = ""  # the number of the turn whose calls wait
        self._calls_before_hold = 0
        self._is_holding = False

    def play(self) -> None:
        if self._schedule:
            self._schedule.start()
        self._service.start()
        for user, slot in itertools.product(MARKERS, range(2)):
            self._threads[user, slot] = self._service.create(user)
            self._eraser.add(user, self._threads[user, slot].name)
        self._check()
        for event in self._plan["events"]:
            thread = self._threads[event.get("user", "ann"), event.get("slot", 0)]
            if thread.user not in self._erased:
                self._stage.note(f"{thread.name}: {event}")
                self._play(event, thread)
                self._check()
        for thread in self._threads.values():
            if thread.user not in self._erased and self._views[thread]:
                self._stage.note(f"{thread.name}: the last message")
                self._turn({"kind": "message"}, thread)
        self._check()

    def check_remains(self) -> None:
        """Search the cluster, its trash and the archives for the erased users.

        All writers have stopped by then.
        """
        archives = [backup.archive for backup in self._backups]
        if self._schedule and self._erased:
            archives += self._schedule.stop()
        for marker in (MARKERS[user] for user in sorted(self._erased)):
            traces.check_cluster(self._stage.hawser, marker)
            for archive in archives:
                traces.check_archive(archive, marker, self._stage.folder)
        for user in sorted(self._erased):
            traces.check_trash(self._stage.node, self._stage.hawser, MARKERS[user])

    def handle(self, message: Part) -> Any:
        """Respond to a message for the world, and hold the calls of a run during a command."""
        if message["type"] != "call":
            return self._service.respond(message)
        number = (message["config"]["context"] or {}).get("user", "0")
        if number == self._held_turn:
            self._calls_before_hold -= 1
            if self._calls_before_hold < 0:
                self._is_holding = True
                self._stage.lock.notify_all()
                self._stage.hold(lambda: number != self._held_turn)
        return {"number": int(number), "failure": ""}

    def _check(self) -> None:
        """Compare each thread with its expected view, and remember the views of the others."""
        for thread in self._threads.values():
            view = self._service.view(thread)
            if thread.user in self._erased:
                if view and view.messages:
                    raise Violation(
                        Invariant.ERASURE,
                        "shown",
                        f"the erased thread {thread.name} shows {view}"[:1000],
                    )
            elif view != self._views.get(thread, view):
                raise Violation(
                    Invariant.RESTORES,
                    "state",
                    f"{thread.name} shows {view}, not {self._views[thread]}"[:3000],
                )
            self._views[thread] = view
        self._check_items()

    def _check_items(self) -> None:
        for user in MARKERS.keys() - self._erased:
            items = self._memories.items(user)
            if items != self._items.get(user, items):
                raise Violation(
                    Invariant.RESTORES,
                    "store",
                    f"{user} has the items {items}, not {self._items[user]}"[:3000],
                )
            self._items[user] = items

    def _until(self, what: str, is_reached: Callable[[], object]) -> None:
        self._stage.until(
            lambda: None if is_reached() else Violation(Invariant.PROGRESS, "stuck", what)
        )

    def _play(self, event: Part, thread: Thread) -> None:
        self._stage.count(f"operator: {event['kind']}")
        if event["kind"] == "stateless":
            self._items.pop(thread.user, None)
            temporary = self._service.run_stateless(thread.user, self._request(event, thread))
            self._eraser.add(thread.user, temporary.name)
        elif event["kind"] in ("message", "answer"):
            self._turn(event, thread)
        else:
            getattr(self, f"_{event['kind']}")(event, thread)

    # Turns

    def _request(self, event: Part, thread: Thread) -> Part:
        number = next(self._numbers)
        padding = random.Random(number).randbytes(LARGE // 2).hex() if "large" in event else ""
        topic = f"{MARKERS[thread.user]}-{padding}"
        return {
            "kind": event["kind"],
            "number": number,
            "topic": topic,
            "context": {"user": str(number)},
        }

    def _turn(self, event: Part, thread: Thread) -> None:
        before = self._views[thread]
        if not before:
            return
        del self._views[thread]
        self._items.pop(thread.user, None)
        request = self._request(event if before.next else {**event, "kind": "message"}, thread)
        command = event.get("during")
        with self._stage.lock:
            self._held_turn, self._is_holding = str(request["number"]) if command else "", False
            self._calls_before_hold = command["at"] if command else 0
        outcomes = [self._service.begin(thread, request)]
        if command:
            self._until("the run neither calls nor ends", lambda: self._is_holding or outcomes[0]())
            if "queued" in event:
                outcomes.append(
                    self._service.begin(thread, self._request({"kind": "message"}, thread))
                )
            self._stage.count(f"operator: {command['kind']} during a run", self._is_holding)
            if "race" in command:
                threading.Timer(0.02, self._release).start()
            self._play(command, thread)
            self._views.pop(thread, None)
            self._items.pop(thread.user, None)
            self._release()
        for outcome in outcomes:
            self._until(f"{thread.name} does not answer", outcome)
            if (
                not command or command["kind"] in ("backup", "retention")
            ) and outcome() != "success":
                raise Violation(
                    Invariant.PROGRESS, "answer", f"a run of {thread.name} ends with {outcome()}"
                )
        if thread.user in self._erased:
            time.sleep(LAST_WRITES)
        elif not command and request["kind"] == "message" and self._service.view(thread) == before:
            raise Violation(
                Invariant.PROGRESS, "answer", f"a message has not changed {thread.name}"
            )

    def _derive(self, event: Part, thread: Thread) -> None:
        if event["way"] == "copy" and not self._views[thread]:
            return
        self._stage.count(f"operator: records by {event['way']}")
        request = self._request({"kind": "message"}, thread)
        for name in self._service.derive(thread, event, request):
            self._eraser.add(thread.user, name, is_attributed=event["way"] != "anonymous")

    def _say(self, thread: Thread, **options: object) -> None:
        """Perform a turn in a thread whose view is not checked."""
        request = self._request({"kind": "message"}, thread) | options
        self._until(f"{thread.name} does not answer", self._service.begin(thread, request))
        self._items.pop(thread.user, None)

    def _retag(self, event: Part, thread: Thread) -> None:
        """Let a later run give a new thread the tag of a third person."""
        thread = self._service.create(thread.user)
        self._eraser.add(thread.user, thread.name, is_attributed=not self._service.uses_tags)
        self._say(thread)
        self._say(thread, tags=[self._service.tag("cy")])
        if "keep" not in event:
            self._service.delete(thread)

    def _pass_id(self, event: Part, thread: Thread) -> None:
        """Delete a thread without tags, and let the other user have its id."""
        [other] = MARKERS.keys() - {thread.user}
        if other in self._erased or not self._service.uses_tags:
            return
        first = self._service.create(thread.user)
        second = replace(first, user=other)
        for user in MARKERS:
            self._eraser.add(user, first.name, is_attributed=False)
        self._say(first, tags=[])
        self._service.delete(first)
        self._service.recreate(second)
        self._say(second)
        if "keep" not in event:
            self._service.delete(second)
            if second.record:
                traces.check_stays_deleted(self._stage, second.checkpoints)

    def _release(self) -> None:
        with self._stage.lock:
            self._held_turn = ""
            self._stage.lock.notify_all()

    # Commands

    def _backup(self, _: Part, __: Thread) -> None:
        moment = self._now()
        archive = self._stage.node.backup()
        self._backups.append(Backup(archive, moment, dict(self._views), dict(self._items)))

    def _restore(self, event: Part, thread: Thread) -> None:
        """Lose the cluster.

        After an outage that is longer than its time to live, a thread must last until retention
        resumes.
        """
        node = self._stage.node
        if "outage_hours" not in event:
            if self._backups:
                node.restore(self._backups[-1].archive)
                self._views = dict(self._backups[-1].views)
                self._items = dict(self._backups[-1].items)
            return
        expiring = self._service.create(thread.user, ttl_minutes=30)
        self._eraser.add(thread.user, expiring.name)
        self._backup(event, thread)
        node.restore(self._backups[-1].archive)
        node.advance(3600 * event["outage_hours"])
        time.sleep(SWEEP)
        if not self._service.view(expiring):
            raise Violation(
                Invariant.RESTORES, "pause", "a thread has expired while retention is paused"
            )
        node.cli("retention", "resume")
        self._until("a thread outlasts its time to live", lambda: not self._exists(expiring.name))

    def _partial(self, event: Part, _: Thread) -> None:
        """Restore a part of the namespace from the last archive, or a new one as of that time."""
        if not self._backups:
            return
        node, backup, part = self._stage.node, self._backups[-1], event["part"]
        source: list[Any] = [backup.archive]
        if "at_time" in event:
            source = [node.backup(), "--at", backup.time]
        prefixes = {
            "checkpoints": ["langgraph"],
            "record": ["server/threads"],
            "all": ["langgraph", "server"],
        }[part]
        is_served = any(thread.record for thread in self._threads.values())
        is_complete = all(
            self._try("snapshot", "restore", *source, "--prefix", prefix, "--force") is not None
            for prefix in (prefixes if is_served else ["langgraph"])
        )
        if part == "all":  # a run that was open at the backup stores its items again
            self._items = {user: self._items[user] for user in self._items.keys() & backup.items}
        for thread, now in list(self._views.items()):
            then = backup.views.get(thread)
            if not (is_complete and now and then):
                del self._views[thread]
            elif part != "record" and then.messages and now.messages:
                self._views[thread] = then
            elif part != "record" and now != then:
                del self._views[thread]

    def _undo_turn(self, event: Part, thread: Thread) -> None:
        """Restore a thread to the time before a turn, after retention has thinned its record."""
        before = self._views[thread]
        if not (before and before.messages):
            return
        node, moment = self._stage.node, self._now()
        self._turn({"kind": "message"}, thread)
        self._retention(event, thread)
        selection = "--agent", thread.checkpoints, "--at", moment
        if self._try("snapshot", "restore", node.backup(), *selection, "--force") is None:
            raise Violation(Invariant.RESTORES, "refused", f"{thread.name} cannot be restored")
        self._views[thread] = before

    def _rollback(self, event: Part, thread: Thread) -> None:
        name = thread.record if event["part"] == "record" else thread.checkpoints
        if not self._exists(name):
            return
        self._roll_back(name, event["back"])
        if event["part"] != "record":
            self._views.pop(thread, None)

    def _roll_back(self, name: str, count: int) -> None:
        *_, version = self._stage.hawser.agent(name).versions(limit=count + 1)
        self._try("state", "rollback", name, str(version.number), "--force")

    def _rollback_store(self, event: Part, thread: Thread) -> None:
        for name in self._memories.agents(thread.user):
            self._roll_back(name, event["back"])
        self._items.pop(thread.user, None)

    def _restore_store(self, _: Part, thread: Thread) -> None:
        """Restore one user's items from the last archive, if it is known to contain some."""
        if not (self._backups and (items := self._backups[-1].items.get(thread.user))):
            return
        prefix = f"{memories.PREFIX}/{thread.user}"
        self._stage.node.cli(
            "snapshot", "restore", self._backups[-1].archive, "--prefix", prefix, "--force"
        )
        self._items[thread.user] = items

    def _forget(self, _: Part, thread: Thread) -> None:
        self._memories.forget(thread.user)
        self._items[thread.user] = {}

    def _forget_item(self, event: Part, thread: Thread) -> None:
        self._memories.forget_one(thread.user, quota.exceeded(self._stage, event["limit"]))

    def _delete(self, _: Part, thread: Thread) -> None:
        if self._exists(thread.name):
            self._service.delete(thread)
            self._views.pop(thread, None)

    def _undelete(self, event: Part, thread: Thread) -> None:
        """Let a user delete a thread by mistake, and undelete it."""
        if not self._exists(thread.name):
            return
        self._service.delete(thread)
        self._stage.node.cli("agent", "undelete", thread.name)
        if not self._exists(thread.name) or (
            thread in self._views and not self._service.view(thread)
        ):
            raise Violation(Invariant.RESTORES, "undelete", f"{thread.name} stays deleted")

    def _retention(self, _: Part, __: Thread) -> None:
        """Keep only the newest versions of the server's records.

        Each change of a policy applies it at once.
        """
        for prefix, last in (
            ("server/runs", 2),
            ("server/runs", 1),
            ("server/threads", 4),
            ("server/large", 1),
        ):
            self._stage.node.cli("retention", "set", prefix, "--keep-last", str(last))
        self._stage.node.cli("retention", "set", "langgraph", "--keep-within", "24h")

    def _fork(self, _: Part, thread: Thread) -> None:
        if self._exists(thread.checkpoints):
            name = f"langgraph/ticket-{next(self._numbers)}"
            self._stage.node.cli("agent", "fork", thread.checkpoints, name)
            self._eraser.add_fork(thread, name)

    def _reuse(self, _: Part, thread: Thread) -> None:
        """Let a user clear a chat by using its id again. An undelete must then refuse."""
        if not self._views[thread]:
            return
        self._service.delete(thread)
        self._service.recreate(thread)
        self._views[thread] = View([], [], [])
        for name in (thread.record, thread.checkpoints):
            if self._try("agent", "undelete", name) is not None:
                raise Violation(Invariant.RESTORES, "reuse", f"{name} is undeleted while in use")

    def _quota(self, event: Part, thread: Thread) -> None:
        """Delete a thread while the namespace is over a limit."""
        if event["way"] == "expire":
            thread = self._service.create(thread.user, ttl_minutes=2)
            self._eraser.add(thread.user, thread.name)
            self._try("retention", "resume")
        elif not self._exists(thread.name):
            return
        with quota.exceeded(self._stage, event["limit"]):
            if event["way"] == "expire":
                self._stage.node.advance(120)
            else:
                getattr(self._service, event["way"])(thread)
            self._until(
                f"{thread.name} stays in a full namespace",
                lambda: not self._exists(thread.name) and not self._exists(thread.checkpoints),
            )
        self._views.pop(thread, None)

    def _erase_thread(self, _: Part, thread: Thread) -> None:
        """Let a program erase a new thread that has a marker of its own."""
        thread = self._service.create(thread.user)
        request = self._request({"kind": "message"}, thread)
        request["topic"] += (marker := f"otter{request['number']}x")
        self._until(f"{thread.name} does not answer", self._service.begin(thread, request))
        self._items.pop(thread.user, None)
        self._eraser.erase_thread(thread, marker)

    def _erase(self, event: Part, thread: Thread) -> None:
        self._erased.add(thread.user)
        archives = [backup.archive for backup in self._backups]
        tag = self._service.tag(thread.user)
        self._eraser.erase_user(thread.user, tag, archives, is_careful="careful" in event)

    def _now(self) -> str:
        seconds = self._stage.node.now() + 0.001
        return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat()

    def _exists(self, name: str) -> bool:
        return traces.exists(self._stage.hawser, name)

    def _try(self, *arguments: Any) -> str | None:
        return traces.try_command(self._stage, *arguments)
