# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operator: one method for each kind of event."""

from __future__ import annotations

import collections
import contextlib
import copy
import datetime
import itertools
import os
import pathlib
import time
from collections.abc import Iterable
from dataclasses import dataclass

from hawserdb import HawserError, dev
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.repeats import children, commands
from model.repeats.commands import AGENT, Output
from model.repeats.grammar import PREFIXES, Event, has
from model.repeats.ledger import Ledger
from model.repeats.oracle import THREAD_ID, Reports, is_below
from model.repeats.shop import Record, Shop, thread_id
from model.repeats.workers import Workers
from model.stage import Stage

KILL_POLL = 0.005  # seconds


class Inapplicable(Exception):
    """An event has no object, such as a restore before the first backup."""


@dataclass(frozen=True)
class Mark:
    """A moment with an archive, a cut of all agents, and a cut of each prefix."""

    name: str
    time: str
    archive: pathlib.Path
    agents: dict[str, Record]
    ledger: Ledger
    activity: collections.Counter[str]
    reports: Reports


def play(plan: Plan, stage: Stage) -> None:
    os.environ["WORLD"] = str(stage.port)
    with stage.lock:  # the handler must know a process before its first message
        workers = Workers(plan, stage)
        shop = Shop(plan, stage, workers)
        stage.listen(shop.handle)
    with contextlib.closing(workers):
        operator = Operator(plan, stage, shop, workers)
        shop.start()
        for event in plan["events"]:
            operator.play(event)
        shop.drain()
    stage.counts.update(shop.oracle.counts)


def _pick(names: Iterable[str], event: Event) -> str:
    """Return the agent that an event selects. Of the server's records, it selects only threads."""
    prefix = "server/threads" if event["prefix"] == "server" else event["prefix"]
    choices = sorted(name for name in names if is_below(name, prefix))
    if not choices:
        raise Inapplicable
    return choices[event.get("pick", 0) % len(choices)]


class Operator:
    def __init__(self, plan: Plan, stage: Stage, shop: Shop, workers: Workers) -> None:
        self._stage, self._shop, self._workers = stage, shop, workers
        self._needs_cuts = has(plan, "rollback_cut")
        self._numbers = itertools.count(1)
        self._marks: list[Mark] = []
        self._trash: set[str] = set()

    def play(self, event: Event) -> None:
        kind = event["kind"]
        with contextlib.suppress(Inapplicable):
            if kind in PREFIXES:
                self._stage.note(f"{kind} {event['id']}")
                self._shop.order(event)
            else:
                self._stage.note(kind)
                getattr(self, f"_{kind}")(event)
            self._stage.count(kind)
        self._shop.settle()

    def _advance(self, _: Event) -> None:
        self._shop.advance()

    def _answer(self, _: Event) -> None:
        self._shop.answer()

    def _drain(self, _: Event) -> None:
        self._shop.drain()

    def _hold(self, _: Event) -> None:
        self._shop.hold()

    def _stop(self, _: Event) -> None:
        self._shop.interrupt()
        self._workers.kill()
        self._shop.release()
        self._shop.settle()

    def _kill(self, event: Event) -> None:
        self._stop(event)
        self._shop.start()

    def _restart(self, _: Event) -> None:
        self._stage.node.restart()

    def _mark(self, _: Event) -> None:
        node, agents = self._stage.node, self._shop.agents()
        if not agents:
            raise Inapplicable
        name = f"cut{next(self._numbers)}"
        now = datetime.datetime.fromtimestamp(node.advance(1), datetime.UTC).isoformat()
        node.advance(1)
        if self._needs_cuts:
            node.cli("cut", "create", name, *agents)
            for prefix in {agent.partition("/")[0] for agent in agents} - {children.SENTINEL}:
                node.cli("cut", "create", f"{name}-{prefix}", "--prefix", prefix)
        self._shop.expect_messages()
        with self._stage.lock:
            ledger = copy.deepcopy(self._shop.ledger)
            activity = self._shop.oracle.activity.copy()
            reports = self._shop.oracle.open_reports()
        self._marks.append(Mark(name, now, node.backup(), agents, ledger, activity, reports))

    def _choose_mark(self, event: Event) -> Mark:
        if not self._marks:
            raise Inapplicable
        mark = self._marks[-1 - event.get("back", 0) % len(self._marks)]
        with self._stage.lock:
            self._shop.oracle.rewind(
                collections.Counter() if "old_version" in event else mark.activity
            )
        return mark

    def _version(self, mark: Mark, name: str, event: Event) -> int:
        version = mark.agents[name]["version"]
        if "old_version" in event and version["parent"]:
            return version["parent"]
        return version["version"]

    def _rollback(self, event: Event) -> None:
        mark = self._choose_mark(event)
        name = _pick(mark.agents, event)
        version = ["--at", mark.time] if "by_time" in event else [self._version(mark, name, event)]
        self._go_back(event, ["state", "rollback", name, *version, "--force"])
        self._continue(event)

    def _rollback_cut(self, event: Event) -> None:
        cut = self._choose_mark(event).name
        if "by_prefix" in event:
            cut += f"-{event['prefix']}"
        self._go_back(event, ["cut", "rollback", cut, "--leave-out"])
        self._continue(event)

    def _restore(self, event: Event) -> None:
        mark = self._choose_mark(event)
        name = _pick(mark.agents, event)
        archive, flags = mark.archive, ["--force"]
        if "by_time" in event:
            flags += ["--at", mark.time]
            if name in self._shop.agents():
                archive = self._stage.node.backup()
        elif "old_version" in event and "by_prefix" not in event:
            flags += ["--version", str(self._version(mark, name, event))]
        # The server's records contain their ids, and no worker would own the copy of an account.
        if "copy" in event and event["prefix"] not in ("server", "bank"):
            flags += ["--as", self._name_copy(mark, name)]
            if "by_prefix" in event:  # a killed command leaves copies, which need a confirmation
                flags.append("--yes")
        elif "by_prefix" in event:
            name = event["prefix"]
        flags += ["--prefix" if "by_prefix" in event else "--agent", name]
        self._go_back(event, ["snapshot", "restore", archive, *flags])
        self._continue(event)

    def _name_copy(self, mark: Mark, source: str) -> str:
        """Return an unused name, and record the effects that the copy must not repeat."""
        number = next(self._numbers)
        if THREAD_ID.search(source):
            name = THREAD_ID.sub(thread_id(str(number)), source)
            self._shop.oracle.note_activity(name)  # no customer answers the copy's question
            return name
        name = f"{source}-copy{number}"
        ledger, live = self._shop.ledger, self._shop.agents().get(source)
        if live and live["created_at"] == mark.agents[source]["created_at"]:
            ledger.inherited[name] = set(ledger.journals.get(source, ()))
            self._stage.count("effects of copies", len(ledger.inherited[name]))
        elif is_below(source, "desk"):  # the report cannot know the source's later effects
            self._shop.oracle.has_lost_history = True
        return name

    def _delete(self, event: Event) -> None:
        shop, before = self._shop, self._shop.agents()
        name = _pick(before, event)
        if event["prefix"] == "bank":  # a running owner would create its account again
            raise Inapplicable
        shop.interrupt()
        shop.oracle.supersede()
        pending = {agent: shop.pending(agent) for agent in before}
        shop.expect_messages()
        named = self._run_delete(name, event)
        deleted = before.keys() - shop.agents().keys()
        shop.oracle.deleted |= deleted
        for agent in deleted:
            shop.ledger.forget(agent, pending[agent])
        if "purge" in event:
            self._trash -= deleted
            shop.oracle.has_lost_history = True
            children.check_named(self._stage, "erasure", name, before.keys() - deleted, named)
        else:
            self._trash |= deleted
        if "by_prefix" not in event and not THREAD_ID.search(name) and deleted - {name}:
            message = f"the delete of {name} has removed {sorted(deleted)}"
            raise Violation(Invariant.STATE, "deleted", message)

    def _run_delete(self, name: str, event: Event) -> set[str]:
        """Delete an agent or its prefix, and return the agents that the output mentions."""
        if "api" in event and "purge" in event:
            self._stage.note(f"  erase() of {name}")
            try:
                return set(AGENT.findall(" ".join(self._stage.hawser.agent(name).erase())))
            except HawserError as error:
                if error.reason_code != "erasure_incomplete":
                    raise
                left = self._shop.agents()  # erasing a remaining agent names those below it
                below = {one for one in left if any(is_below(one, x) for x in error.remaining)}
                return below.union(error.remaining)
        words = ["agent", "delete", name]
        if "by_prefix" in event:
            words[2:] = ["--prefix", event["prefix"], "--force", "--yes"]
        if "purge" in event:
            words.append("--purge")
        return self._run(words).names()

    def _undelete(self, event: Event) -> None:
        name = _pick(self._trash, event)
        if "by_prefix" in event:
            self._go_back(event, ["agent", "undelete", "--prefix", event["prefix"], "--yes"])
        else:
            named = self._go_back(event, ["agent", "undelete", name]).names()
            left = self._trash - self._shop.agents().keys()
            children.check_named(self._stage, "undelete", name, left, named)
        self._trash -= self._shop.agents().keys()
        self._continue(event)

    def _permit(self, _: Event) -> None:
        """Permit the blocked ids that are undone for both accounts. Each may commit once more."""
        self._shop.drain()
        ledger = self._shop.ledger
        for order in sorted(ledger.blocked):
            if self._stage.node.run("txn", "permit", order).returncode == 0:
                self._stage.count("permitted ids")
                ledger.committed.remove(order)
                ledger.blocked.remove(order)

    def _lose(self, event: Event) -> None:
        """Replace the cluster with an empty one."""
        self._mark(event)
        self._stop(event)
        self._stage.node.replace()
        self._change_cluster()
        self._shop.ledger.lose_cluster()

    def _restore_all(self, event: Event) -> None:
        """Restore the whole cluster. Later work may repeat, so the ledger and reports go back."""
        self._shop.drain()
        mark = self._choose_mark(event)
        self._stop(event)
        self._stage.node.restore(mark.archive)
        self._shop.oracle.announce(mark.reports.entries, mark.reports.existing)
        self._change_cluster()
        self._shop.ledger = copy.deepcopy(mark.ledger)

    def _change_cluster(self) -> None:
        del self._stage.hawser  # a client refuses another cluster
        self._trash.clear()
        self._shop.oracle.supersede()
        self._shop.oracle.has_lost_history = True

    def _go_back(self, event: Event, words: list[object]) -> Output:
        """Pass a command's dry run to the oracle, and then execute the command."""
        stage, shop = self._stage, self._shop
        shop.interrupt()
        shop.expect_messages()
        before = shop.agents()
        planned = commands.run(stage, [*words, "--dry-run"])
        if planned.code == commands.USAGE:
            raise Inapplicable
        report = planned.report()
        with stage.lock:
            shop.oracle.announce(report, before)
        for entry in report:
            stage.note(f"  the dry run warns of {entry.agent}: {entry.kind}")
            stage.count(f"entries {entry.kind}")
        if not report:
            stage.count("empty reports")
        with children.writes(stage) as written:
            done = self._execute(event, words)
        if not done.stdout:
            stage.count("refusals")
            raise Inapplicable
        returned = planned.names() - before.keys()
        shop.ledger.gone -= returned.intersection(written)
        if "by_prefix" in event:
            children.check_order(stage, [name for name in written if name in returned])
        if "killed" not in event:
            _compare_reports(planned, done, before)
        return done

    def _execute(self, event: Event, words: list[object]) -> Output:
        if "api" in event and "by_prefix" not in event:
            route = f"undelete/{words[-1]}"
            self._stage.note(f"  POST /v1/{route}")
            return Output(0, self._stage.hawser.call("POST", route).body.decode(), "")
        if "killed" in event:
            self._kill_command(words)
        return self._run(words)

    def _kill_command(self, words: list[object]) -> None:
        """Start a command, and kill it after its first write. The next dry run counts too."""
        stage, shop = self._stage, self._shop
        before = shop.agents()
        variables = {"HAWSER_ENDPOINTS": stage.node.endpoint}
        process = stage.start("command", [dev.binary(), *words], env=variables)
        while process.is_alive and shop.agents() == before:
            time.sleep(KILL_POLL)
        process.kill()
        stage.count("killed commands", int(process.code < 0))
        stage.note("  the command is killed, and repeated")
        shop.settle()
        shop.expect_messages()
        report = commands.run(stage, [*words, "--dry-run"]).report()
        with stage.lock:
            shop.oracle.announce(report, before)

    def _run(self, words: list[object]) -> Output:
        self._stage.note(f"  {commands.show(self._stage, words)}")
        done = commands.run(self._stage, words)
        if done.code:
            self._stage.note(f"  exit code {done.code}: {done.stderr.strip()}")
        return done

    def _continue(self, event: Event) -> None:
        self._shop.release()
        if "hurried" not in event:
            self._shop.drain()


def _compare_reports(planned: Output, done: Output, agents: Iterable[str]) -> None:
    """Compare two reports. A parent polls its children, so it may save between the two."""
    parents = {name.rpartition("/")[0] for name in agents if is_below(name, "runs")}
    expected, actual = (
        sorted(
            {(entry.agent, entry.kind) for entry in output.report() if entry.agent not in parents}
        )
        for output in (planned, done)
    )
    if actual != expected:
        message = f"the dry run reports {expected}, but the command reports {actual}"
        raise Violation(Invariant.REPORTS, "dry-run", message)
