# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the events of a plan, and then leads every run to its end."""

from __future__ import annotations

import contextlib
import copy
import itertools
import math
import pathlib
import re
import time

import hawserdb
from hawserdb import durable
from model.invariants import Invariant, Violation
from model.plans import Invalid, Plan
from model.runs import programs
from model.runs.observer import DOUBT
from model.runs.reference import Reference, Run
from model.runs.results import check_result, check_stream
from model.runs.session import Event, Session, pick
from model.runs.workers import SHORT_TTL, Workers
from model.stage import Stage

PREFIX = "shop"
CRASHES = {"kill", "pause", "kill-node", "pause-node", "restore"}
MAX_FINAL_ROUNDS = 200
MAX_LATE_POLLS = 200  # for a late outcome; after that the test answers the question itself


def play(plan: Plan, stage: Stage) -> None:
    if not programs.is_sound(plan):
        raise Invalid
    Director(plan, stage).play()


def _is_crash(event: Event) -> bool:
    return event["kind"] in CRASHES or event.get("stop") == "kill"


class Director:
    def __init__(self, plan: Plan, stage: Stage) -> None:
        self.plan, self.stage, self.hawser = plan, stage, stage.hawser
        self.session = Session(plan, stage, any(map(_is_crash, plan["events"])))
        self.workers = Workers(self.session, plan.get("workers", 1))
        self.numbers = itertools.count(1)
        self.archive: tuple[pathlib.Path, Reference, dict[str, durable.RunStatus]] | None = None
        self.has_edits = any(map(programs.edits_of, programs.workflows_of(plan["workflows"])))

    def play(self) -> None:
        self.workers.fill()
        for event in self.plan["events"]:
            self.apply(event)
            # Otherwise the next event races with this one's consequences.
            if self.has_edits or not event.get("hasty"):
                self.session.settle()
        self.finish()

    def apply(self, event: Event) -> None:
        kind = event["kind"]
        if _is_crash(event) and self.has_crashed_run():
            # Workers execute runs that have crashed twice one at a time, and held calls would stall
            # that.
            if kind != "deploy":
                self.session.note("skipped", kind)
                return
            event = {**event, "stop": "terminate"}
        if kind not in ("release", "kill", "kill-node", "pause-node") and self.session.workers:
            self.session.settle()
        getattr(self, kind.replace("-", "_"))(event)

    def has_crashed_run(self) -> bool:
        return any(run.events & CRASHES for run in self.session.in_state("open"))

    # Inputs.

    def start(self, event: Event) -> None:
        for workflow in [
            each for each in self.plan["workflows"] if each["id"] == event["workflow"]
        ]:
            name = f"r{next(self.numbers)}"
            with self.stage.lock:
                self.session.reference.runs[name] = Run(name, workflow, id=f"{PREFIX}/{name}")
            self.session.note("start", f"{name} of {workflow['id']}")
            declaration = durable.workflow(lambda run, name: None, name=workflow["id"])
            declaration.start(f"{PREFIX}/{name}", name, hawser=self.hawser)
            for inner in event["events"]:
                self.session.settle()
                self.feed(inner, self.session.reference.runs[name])

    def feed(self, event: Event, root: Run | None = None) -> bool:
        """Give a run or its children one thing that they await; report whether there was any."""
        with self.stage.lock:
            runs = [
                run
                for run in self.session.runs()
                if not root or run in self.session.reference.tree(root)
            ]
        sleeping = [run for run in self.session.in_state("sleeping") if run in runs]
        receivers = [
            run for run in sleeping if any(op["kind"] == "receive" for op in run.pending())
        ]
        if held := [each for each in self.session.held() if not root or each[0] in runs]:
            self.session.release_calls(held if event.get("all") else pick(event, held))
        elif questions := [each for each in self.questions() if each[0] in runs]:
            self.answer_question(*pick(event, questions)[0])
        elif failed := [
            run
            for run in self.session.in_state("failed")
            if run in runs and not self.is_seen_by_parent(run)
        ]:
            self.retry_runs(pick(event, failed))
        elif receivers and not event.get("timeout"):
            self.send_to(pick(event, receivers)[0])
        elif sleeping:
            self.advance({})
        else:
            return False
        return True

    def release(self, event: Event) -> None:
        self.session.release_calls(
            self.session.held() if event.get("all") else pick(event, self.session.held())
        )

    def send(self, event: Event) -> None:
        active = self.session.in_state("open", "sleeping", "waiting", "failed")
        for run in pick(
            event,
            [run for run in active if any(op["kind"] == "receive" for op in run.ops().values())],
        ):
            self.send_to(run)

    def send_to(self, run: Run) -> None:
        message = f"message {next(self.numbers)}", self.session.reference.now
        self.session.note("send", f"{message[0]} to {run.name}")
        with self.stage.lock:
            run.inbox.append(message)
        try:
            # The subject served tests lasting senders.
            with hawserdb.Hawser(self.stage.node.url, timeout=120) as sender:
                durable.send(run.id, message[0], hawser=sender)
        except hawserdb.Invalid as error:
            if durable.status(run.id, hawser=self.hawser).state not in ("done", "cancelled"):
                raise run.violation(Invariant.MESSAGES, "refused", str(error)) from None
            with self.stage.lock:
                run.inbox.remove(message)

    def questions(self) -> list[tuple[Run, str]]:
        """Return the questions that can be answered at once.

        One that the code no longer reaches may be withdrawn.
        """
        self.session.statuses |= {
            run.name: durable.status(run.id, hawser=self.hawser)
            for run in self.session.in_state("waiting")
        }
        asking = [
            run
            for run in self.session.in_state("waiting")
            if not self.session.statuses[run.name].owner
        ]
        found = [
            (run, text) for run in asking for text in self.session.statuses[run.name].questions
        ]
        return [
            (run, text)
            for run, text in found
            if text[:-1] not in run.ops() or text[:-1] in run.executions[-1].reached
        ]

    def answer(self, event: Event) -> None:
        for run, text in pick(event, self.questions()):
            self.answer_question(run, text)

    def answer_question(self, run: Run, text: str) -> None:
        if text.endswith(DOUBT) and self.is_answered_late(run, text):
            return
        if text.endswith(DOUBT):
            value, run.repeats = "again", run.repeats + 1
        elif (name := text.removesuffix("?")) in run.ops():
            run.records[name].answers = [value := f"answer {next(self.numbers)}"]
        else:
            # The rules allow this question, and the reference does not follow a person's decision.
            self.session.note("allowed question", text)
            self.cancel_tree(self.session.reference.runs[run.name.partition("/")[0]])
            self.cancel_tree(run)
            return
        self.session.note("answer", f"{run.name} {text} {value}")
        # A late outcome has answered it.
        with contextlib.suppress(*[hawserdb.Invalid] * text.endswith(DOUBT)):
            durable.answer(run.id, value, question=text, hawser=self.hawser)

    def is_answered_late(self, run: Run, text: str) -> bool:
        """Give a worker that has lost a run time to record the outcome of its call.

        Report whether the worker has recorded it.
        """
        resumed = self.session.observer.resumed - self.session.observer.gone
        with self.stage.lock:
            calls = [
                record.calls[-1]
                for record in run.records.values()
                if record.calls and not record.outcomes
            ]
            has_outcome = any(
                call.pid in resumed and call.is_interrupted and not call.is_held for call in calls
            )
        for _ in range(MAX_LATE_POLLS if has_outcome else 0):
            if text not in durable.status(run.id, hawser=self.hawser).questions:
                self.session.note("late outcome", run.name)
                return True
            time.sleep(0.05)
        return False

    def advance(self, event: Event) -> None:
        """Advance the clock past the next deadline, or by half the time until then."""
        with self.stage.lock:
            waits = [
                (run, op)
                for run in self.session.runs()
                if run.executions
                for op in run.pending()
                if "hours" in op
            ]
            ends = [
                min(
                    self.session.reference.deadline(run, op),
                    self.session.reference.now + op["hours"] + 1,
                )
                for run, op in waits
            ]
            hours = min(
                (
                    end - self.session.reference.now
                    for end in ends
                    if end > self.session.reference.now
                ),
                default=0,
            )
            hours = hours // 2 if event.get("short") else math.ceil(hours)
        if hours:
            for run in self.session.in_state("done"):  # streams expire
                check_stream(self.session, run)
            with self.stage.lock:
                self.session.reference.now += hours
                self.session.reference.advancing = hours
            self.session.note("advance", f"by {hours} hours")
            self.stage.node.advance(3600 * hours)
            with self.stage.lock:
                self.session.reference.advancing = 0

    # Operators.

    def retry(self, event: Event) -> None:
        """Retry a run or the prefix.

        A child whose error its parent has seen continues only through its parent.
        """
        failed = [run for run in self.session.in_state("failed") if not run.retry]
        needed = [run for run in failed if not self.is_seen_by_parent(run)]
        if not event.get("prefix"):
            self.retry_runs(pick(event, needed))
        elif failed:
            self.session.note("retry-prefix", runs=failed)
            self.expect_retries(needed)
            durable.retry_all(PREFIX, hawser=self.hawser)

    def retry_runs(self, runs: list[Run]) -> None:
        self.expect_retries(runs)
        for run in runs:
            self.session.note("retry", run.name, [run])
            durable.retry(run.id, hawser=self.hawser)

    def expect_retries(self, runs: list[Run]) -> None:
        with self.stage.lock:
            for run in runs:
                run.retry = "due"
                while run.culprit and (
                    run := self.session.reference.runs.get(f"{run.name}/{run.culprit['id']}")
                ):
                    run.retry = "allowed"

    def is_seen_by_parent(self, run: Run) -> bool:
        parent, _, op = run.name.rpartition("/")
        return bool(parent and self.session.reference.runs[parent].records[op].outcomes)

    def cancel(self, event: Event) -> None:
        for run in pick(
            event,
            [
                run
                for run in self.session.in_state("open", "sleeping", "waiting", "failed")
                if "/" not in run.name
            ],
        ):
            self.cancel_tree(run)

    def cancel_tree(self, root: Run) -> None:
        self.session.note("cancel", root.name, [root])
        try:
            durable.cancel(root.id, hawser=self.hawser)
        except hawserdb.Invalid:  # the run is done
            return
        with self.stage.lock:
            for run in self.session.reference.tree(root):
                run.is_cancelled = True
                run.before_cancel = {
                    name for execution in run.executions for name in execution.reached
                }

    def backup(self, _: Event) -> None:
        if self.has_crashed_run():  # the restore would be its second crash
            self.session.note("skipped", "backup")
            return
        changes, archive = self.session.reference.changes, self.stage.node.backup()
        with self.stage.lock:
            is_exact = changes == self.session.reference.changes and all(
                not status.owner or self.session.reference.runs[name].held()
                for name, status in self.session.statuses.items()
            )
            if is_exact:
                self.session.note("backup")
                self.archive = (
                    archive,
                    copy.deepcopy(self.session.reference),
                    self.session.statuses.copy(),
                )

    def restore(self, _: Event) -> None:
        """Lose the cluster and the workers.

        The reference returns to the time of the backup, and the clock does not.
        """
        if not self.archive:
            return
        (archive, reference, statuses), self.archive = self.archive, None
        self.workers.stop_all("kill")
        self.stage.node.restore(archive)
        self.session.statuses = {}
        with self.stage.lock:
            reference.now, self.session.observer.reference = self.session.reference.now, reference
            for run in reference.runs.values():
                self.workers.forget_calls(run)
        self.session.note("restore", runs=list(reference.runs.values()))
        found = {
            status.id: (status.state, status.questions)
            for status in durable.list(PREFIX, ended=True, hawser=self.hawser)
        }
        for name, status in statuses.items():
            if not status.owner and found.get(status.id) != (status.state, status.questions):
                text = f"the backup had {status}, and the restore has {found.get(status.id)}"
                raise reference.runs[name].violation(Invariant.RESTORES, "status", text)
        self.workers.fill()

    # Processes.

    def kill(self, event: Event) -> None:
        self.workers.replace(event)

    terminate = kill

    def pause(self, event: Event) -> None:
        self.workers.pause(event)

    def outage(self, event: Event) -> None:
        """Stop all workers, let inputs arrive, and start workers again."""
        self.workers.stop_all(event.get("stop", "terminate"))
        for inner in event["events"]:
            self.session.statuses |= {
                run.name: durable.status(run.id, hawser=self.hawser) for run in self.session.runs()
            }
            self.apply(inner)
        self.workers.fill()

    def deploy(self, event: Event) -> None:
        """Switch to the other version.

        Without ``stop``, a worker of the old version continues beside the new one.
        """
        self.workers.version = 1 - self.workers.version
        self.session.note("deploy", f"version {self.workers.version}")
        if "stop" in event:
            self.outage(event)
        else:
            self.workers.start()

    def kill_node(self, _: Event) -> None:
        self.session.note("kill-node", runs=self.session.runs())
        self.stage.node.restart()
        self.session.extra += 5

    def pause_node(self, _: Event) -> None:
        self.session.note("pause-node", runs=self.session.runs())
        self.stage.node.pause()
        time.sleep(SHORT_TTL + 0.5)
        self.stage.node.resume()
        self.session.extra += 5

    # The end.

    def finish(self) -> None:
        """Give every run what it waits for, until all have ended, and check their results."""
        for _ in range(MAX_FINAL_ROUNDS):
            self.session.settle()
            if not self.feed({"all": True}):
                break
        else:
            raise Violation(
                Invariant.PROGRESS, "endless", f"the runs do not end: {self.session.statuses}"
            )
        # Every failure that is left was handled, so this must change nothing.
        self.retry({"prefix": True})
        self.session.settle()
        for run in self.session.in_state("done"):
            check_result(self.session, run)
            check_stream(self.session, run)
        for run in self.session.in_state("done"):
            if run.inbox and not re.search("unread|message", str(self.session.statuses[run.name])):
                raise run.violation(
                    Invariant.MESSAGES, "unread", f"its status omits the unread {run.inbox[0][0]!r}"
                )
