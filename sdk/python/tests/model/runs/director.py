# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the events of a plan. After each one, it waits until every run has done what the reference expects."""

from __future__ import annotations

import collections
import contextlib
import copy
import itertools
import math
import pathlib
import re
import signal
import threading
import time
from collections.abc import Sequence
from typing import Any, TypeVar

import hawserdb
from hawserdb import durable
from model.invariants import Invariant, Violation
from model.plans import Invalid, Plan
from model.process import Process
from model.runs import hosts, programs
from model.runs.observer import DOUBT, Observer
from model.runs.reference import Call, Reference, Run
from model.stage import Stage

T = TypeVar("T")
Event = dict[str, Any]

PREFIX = "shop"
SHORT_TTL, LONG_TTL = 2, 120  # seconds; only a plan with a crash needs claims that expire soon
CRASHES = {"kill", "pause", "kill-node", "pause-node", "restore"}
QUIET, MAX_QUIET_WAITS = 0.02, 200  # seconds without a report after which the statuses are read
STREAM_TIMEOUT = 120  # seconds
MAX_FINAL_ROUNDS = 200


def play(plan: Plan, stage: Stage) -> None:
    if not programs.is_sound(plan):
        raise Invalid
    try:
        Director(plan, stage).play()
    except Violation as violation:
        violation.facts |= {option for option in ("uvloop", "threads") if plan.get(option)}
        raise


def _is_crash(event: Event) -> bool:
    return event["kind"] in CRASHES or event.get("stop") == "kill"


def _exited(worker: Process) -> Violation:
    return Violation(Invariant.PROGRESS, "worker-exited", f"a worker exited with {worker.code}: {worker.output()[-2000:]}")


def _pick(event: Event, items: Sequence[T]) -> list[T]:
    """Return the item that an event selects, or no item if there is none."""
    return [items[event.get("pick", 0) % len(items)]] if items else []


class Director:
    def __init__(self, plan: Plan, stage: Stage) -> None:
        self.plan, self.stage, self.hawser = plan, stage, stage.hawser
        self.observer = Observer(stage, Reference(any(map(_is_crash, plan["events"]))), plan.get("threads", 8))
        self.workers: list[Process] = []
        self.statuses: dict[str, durable.RunStatus] = {}
        self.version = 0
        self.numbers = itertools.count(1)
        self.archive: tuple[pathlib.Path, Reference, dict[str, durable.RunStatus]] | None = None
        ops = [op for workflow in programs.workflows_of(plan["workflows"]) for op in programs.operations(workflow["body"])]
        self.has_edits = any("edit" in op for op in ops)
        self.block_seconds = max((hosts.SLICE * hosts.SLICES for op in ops if op.get("host") in ("blocking", "slices")), default=0)
        self.extra = 0.0  # seconds by which the last events may delay progress

    @property
    def reference(self) -> Reference:
        return self.observer.reference

    def play(self) -> None:
        self.start_workers()
        for event in self.plan["events"]:
            self.apply(event)
            if self.has_edits or not event.get("hasty"):  # otherwise the next event races with this one's consequences
                self.settle()
        self.finish()

    def apply(self, event: Event) -> None:
        kind = event["kind"]
        if _is_crash(event) and any(run.events & CRASHES for run in self.in_state("open")):
            if kind != "deploy":  # workers execute runs that have crashed twice one at a time, and held calls would stall that
                self.note("skipped", kind)
                return
            event = {**event, "stop": "terminate"}
        if kind not in ("release", "kill", "kill-node", "pause-node") and self.workers:
            self.settle()
        getattr(self, kind.replace("-", "_"))(event)

    def note(self, kind: str, text: str = "", runs: Sequence[Run] = ()) -> None:
        self.stage.note(f"{kind} {text}".strip())
        self.stage.count(kind)
        with self.stage.lock:
            for run in runs:
                run.events.add(kind)

    def runs(self) -> list[Run]:
        """Return the runs that have an id and are not cancelled."""
        with self.stage.lock:
            return [run for _, run in sorted(self.reference.runs.items()) if run.id and not run.is_cancelled]

    def in_state(self, *states: str) -> list[Run]:
        return [run for run in self.runs() if run.name in self.statuses and self.statuses[run.name].state in states]

    def settle(self) -> None:
        self.stage.until(self.unsettled, extra=self.extra)
        self.extra = 0

    def unsettled(self) -> Violation | None:
        """Return the first difference between the runs and the reference."""
        for worker in self.workers:
            if not worker.is_alive:
                raise _exited(worker)
        with self.stage.lock:
            for _ in range(MAX_QUIET_WAITS):  # reading the statuses costs CPU time, so let the reports end first
                if not self.stage.lock.wait(QUIET):
                    break
            changes, ids = self.reference.changes, {name: run.id for name, run in self.reference.runs.items() if run.id}
        done = {name: status for name, status in self.statuses.items() if status.state == "done" and not status.owner}
        self.statuses = {name: done.get(name) or durable.status(run_id, hawser=self.hawser) for name, run_id in ids.items()}
        with self.stage.lock:
            if changes != self.reference.changes:
                return Violation(Invariant.PROGRESS, "restless", "the runs never come to rest")
            found = [self.observer.compare(run, self.statuses.get(name)) for name, run in self.reference.runs.items()]
        return next(filter(None, reversed(found)), None)  # a child comes after its parent, and is the likelier cause

    # Inputs.

    def start(self, event: Event) -> None:
        for workflow in [each for each in self.plan["workflows"] if each["id"] == event["workflow"]]:
            name = f"r{next(self.numbers)}"
            with self.stage.lock:
                self.reference.runs[name] = Run(name, workflow, id=f"{PREFIX}/{name}")
            self.note("start", f"{name} of {workflow['id']}")
            declaration = durable.workflow(lambda run, name: None, name=workflow["id"])
            declaration.start(f"{PREFIX}/{name}", name, hawser=self.hawser)
            for inner in event["events"]:
                self.settle()
                self.feed(inner, self.reference.runs[name])

    def feed(self, event: Event, root: Run | None = None) -> bool:
        """Give a run or its children one thing that they wait for, and report whether there was any."""
        with self.stage.lock:
            runs = [run for run in self.runs() if not root or run in self.reference.tree(root)]
        sleeping = [run for run in self.in_state("sleeping") if run in runs]
        receivers = [run for run in sleeping if any(op["kind"] == "receive" for op in run.pending())]
        if held := [each for each in self.held() if not root or each[0] in runs]:
            self.release_calls(held if event.get("all") else _pick(event, held))
        elif questions := [each for each in self.questions() if each[0] in runs]:
            self.answer_question(*_pick(event, questions)[0])
        elif failed := [run for run in self.in_state("failed") if run in runs and not self.is_seen_by_parent(run)]:
            self.retry_runs(_pick(event, failed))
        elif receivers and not event.get("timeout"):
            self.send_to(_pick(event, receivers)[0])
        elif sleeping:
            self.advance({})
        else:
            return False
        return True

    def held(self) -> list[tuple[Run, str, Call]]:
        with self.stage.lock:
            records = [
                (run, op, record) for _, run in sorted(self.reference.runs.items()) for op, record in sorted(run.records.items())
            ]
            return [(run, op, call) for run, op, record in records for call in record.calls if call.is_held and not call.is_dead]

    def release(self, event: Event) -> None:
        self.release_calls(self.held() if event.get("all") else _pick(event, self.held()))

    def release_calls(self, held: list[tuple[Run, str, Call]], is_draining: bool = False) -> None:
        with self.stage.lock:
            for run, op, call in held:
                record = run.records[op]
                call.is_held, call.failure = False, None if record.has_failed else run.ops()[op].get("failure")
                record.has_failed |= bool(call.failure)
                call.is_interrupted |= bool(is_draining and call.failure)  # an error during a shutdown is not the step's outcome
                self.extra += self.block_seconds * (run.ops()[op].get("host") in ("blocking", "slices"))
                self.note("release", call.receipt + (f" with a {call.failure} error" if call.failure else ""))
            self.stage.lock.notify_all()

    def send(self, event: Event) -> None:
        active = self.in_state("open", "sleeping", "waiting", "failed")
        for run in _pick(event, [run for run in active if any(op["kind"] == "receive" for op in run.ops().values())]):
            self.send_to(run)

    def send_to(self, run: Run) -> None:
        message = f"message {next(self.numbers)}", self.reference.now
        self.note("send", f"{message[0]} to {run.name}")
        with self.stage.lock:
            run.inbox.append(message)
        try:
            with hawserdb.Hawser(self.stage.node.url, timeout=120) as sender:  # the subject served tests lasting senders
                durable.send(run.id, message[0], hawser=sender)
        except hawserdb.Invalid as error:
            if durable.status(run.id, hawser=self.hawser).state not in ("done", "cancelled"):
                raise run.violation(Invariant.MESSAGES, "refused", str(error), []) from None
            with self.stage.lock:
                run.inbox.remove(message)

    def questions(self) -> list[tuple[Run, str]]:
        """Return the questions that can be answered at once. One that the code no longer reaches may be withdrawn."""
        self.statuses |= {run.name: durable.status(run.id, hawser=self.hawser) for run in self.in_state("waiting")}
        asking = [run for run in self.in_state("waiting") if not self.statuses[run.name].owner]
        found = [(run, text) for run in asking for text in self.statuses[run.name].questions]
        return [(run, text) for run, text in found if text[:-1] not in run.ops() or text[:-1] in run.executions[-1].reached]

    def answer(self, event: Event) -> None:
        for run, text in _pick(event, self.questions()):
            self.answer_question(run, text)

    def answer_question(self, run: Run, text: str) -> None:
        if text.endswith(DOUBT):
            value, run.repeats = "again", run.repeats + 1
        elif (name := text.removesuffix("?")) in run.ops():
            run.records[name].answers = [value := f"answer {next(self.numbers)}"]
        else:  # the rules allow this question, and the reference does not follow a person's decision
            self.note("allowed question", text)
            self.cancel_tree(self.reference.runs[run.name.partition("/")[0]])
            self.cancel_tree(run)
            return
        self.note("answer", f"{run.name} {text} {value}")
        with contextlib.suppress(*[hawserdb.Invalid] * text.endswith(DOUBT)):  # a late outcome has answered it
            durable.answer(run.id, value, question=text, hawser=self.hawser)

    def advance(self, event: Event) -> None:
        """Advance the clock past the next deadline, or by half the time until then."""
        with self.stage.lock:
            waits = [(run, op) for run in self.runs() if run.executions for op in run.pending() if "hours" in op]
            ends = [min(self.reference.deadline(run, op), self.reference.now + op["hours"] + 1) for run, op in waits]
            hours = min((end - self.reference.now for end in ends if end > self.reference.now), default=0)
            hours = hours // 2 if event.get("short") else math.ceil(hours)
        if hours:
            for run in self.in_state("done"):  # streams expire
                self.check_stream(run)
            with self.stage.lock:
                self.reference.now += hours
            self.note("advance", f"by {hours} hours")
            self.stage.node.advance(3600 * hours)

    # Operators.

    def retry(self, event: Event) -> None:
        """Retry a run or the prefix. A child whose error its parent has seen continues only through its parent."""
        failed = [run for run in self.in_state("failed") if not run.retry]
        needed = [run for run in failed if not self.is_seen_by_parent(run)]
        if not event.get("prefix"):
            self.retry_runs(_pick(event, needed))
        elif failed:
            self.note("retry-prefix", runs=failed)
            self.expect_retries(needed)
            durable.retry_all(PREFIX, hawser=self.hawser)

    def retry_runs(self, runs: list[Run]) -> None:
        self.expect_retries(runs)
        for run in runs:
            self.note("retry", run.name, [run])
            durable.retry(run.id, hawser=self.hawser)

    def expect_retries(self, runs: list[Run]) -> None:
        with self.stage.lock:
            for run in runs:
                run.retry = "due"
                while run.culprit and (run := self.reference.runs.get(f"{run.name}/{run.culprit['id']}")):
                    run.retry = "allowed"

    def is_seen_by_parent(self, run: Run) -> bool:
        parent, _, op = run.name.rpartition("/")
        return bool(parent and self.reference.runs[parent].records[op].outcomes)

    def cancel(self, event: Event) -> None:
        for run in _pick(event, [run for run in self.in_state("open", "sleeping", "waiting", "failed") if "/" not in run.name]):
            self.cancel_tree(run)

    def cancel_tree(self, root: Run) -> None:
        self.note("cancel", root.name, [root])
        try:
            durable.cancel(root.id, hawser=self.hawser)
        except hawserdb.Invalid:  # the run is done
            return
        with self.stage.lock:
            for run in self.reference.tree(root):
                run.is_cancelled = True
                run.before_cancel = {name for execution in run.executions for name in execution.reached}

    def backup(self, _: Event) -> None:
        changes, archive = self.reference.changes, self.stage.node.backup()
        with self.stage.lock:
            is_exact = changes == self.reference.changes and all(
                not status.owner or self.reference.runs[name].held() for name, status in self.statuses.items()
            )
            if is_exact:
                self.note("backup")
                self.archive = archive, copy.deepcopy(self.reference), self.statuses.copy()

    def restore(self, _: Event) -> None:
        """Lose the cluster and the workers. The reference returns to the time of the backup, and the clock does not."""
        if not self.archive:
            return
        (archive, reference, statuses), self.archive = self.archive, None
        for worker in self.workers.copy():
            self.stop_worker(worker, "kill")
        self.stage.node.restore(archive)
        self.statuses = {}
        with self.stage.lock:
            reference.now, self.observer.reference = self.reference.now, reference
            for run in reference.runs.values():
                self.forget_calls(run)
        self.note("restore", runs=list(reference.runs.values()))
        found = {status.id: (status.state, status.questions) for status in durable.list(PREFIX, ended=True, hawser=self.hawser)}
        for name, status in statuses.items():
            if not status.owner and found.get(status.id) != (status.state, status.questions):
                text = f"the backup had {status}, and the restore has {found.get(status.id)}"
                raise reference.runs[name].violation(Invariant.RESTORES, "status", text, [])
        self.start_workers()

    # Processes.

    def start_workers(self) -> None:
        while len(self.workers) < self.plan.get("workers", 1):
            self.start_worker()

    def start_worker(self) -> None:
        options = ["--ttl", SHORT_TTL if self.reference.has_short_claims else LONG_TTL, "--threads", self.observer.threads]
        command, env = ["-m", "hawserdb.durable", "work", "app", *options], {"VERSION": str(self.version)}
        self.workers.append(self.stage.python(f"worker{len(self.stage.processes)}", *command, cwd=f"v{self.version}", env=env))

    def runs_in(self, worker: Process) -> list[Run]:
        return [run for run in self.runs() if run.executions and run.executions[-1].pid == worker.pid]

    def stop_worker(self, worker: Process, how: str) -> None:
        self.note(how, worker.log.stem, self.runs_in(worker))
        self.workers.remove(worker)
        if how == "terminate":
            self.drain(worker)
        worker.kill()
        with self.stage.lock:
            self.observer.gone.add(worker.pid)
            for run in self.reference.runs.values() if how == "kill" else ():
                self.forget_calls(run, worker.pid)

    def forget_calls(self, run: Run, pid: int | None = None) -> None:
        """Note that the calls of a process, or of all processes, have died with it."""
        self.reference.interrupt(run, pid)
        for record in run.records.values():
            for call in record.calls:
                call.is_dead |= call.is_held and pid in (None, call.pid)

    def drain(self, worker: Process) -> None:
        """Send SIGTERM, release the worker's calls once it has noticed, and wait for its exit."""

        def running() -> Violation | None:
            if "SIGTERM" in worker.output():
                self.release_calls([each for each in self.held() if each[2].pid == worker.pid], is_draining=True)
            return Violation(Invariant.PROGRESS, "no-exit", "a worker does not exit after SIGTERM") if worker.is_alive else None

        with self.stage.lock:  # an error that the worker has not recorded yet may count as caused by the shutdown
            for record in [record for run in self.reference.runs.values() for record in run.records.values()]:
                for call in record.calls:
                    call.is_interrupted |= call.pid == worker.pid and bool(call.failure) and not record.outcomes
        worker.terminate()
        self.stage.until(running, extra=self.extra + 3 * self.block_seconds)
        if worker.code not in (0, -signal.SIGTERM):  # a worker that is still starting has no handler
            raise _exited(worker)

    def kill(self, event: Event) -> None:
        for worker in _pick(event, self.workers):
            self.stop_worker(worker, event["kind"])
        self.start_workers()

    terminate = kill

    def pause(self, event: Event) -> None:
        """Pause a worker until another one has taken its runs."""
        for worker in _pick(event, self.workers):
            self.note("pause", worker.log.stem, self.runs_in(worker))
            worker.pause()
            self.workers.remove(worker)
            with self.stage.lock:
                for run in self.reference.runs.values():
                    self.reference.interrupt(run, worker.pid)
            self.start_workers()
            self.settle()
            self.note("resume", worker.log.stem)
            self.observer.resumed.add(worker.pid)
            worker.resume()
            self.workers.append(worker)

    def outage(self, event: Event) -> None:
        """Stop all workers, let inputs arrive, and start workers again."""
        for worker in self.workers.copy():
            self.stop_worker(worker, event.get("stop", "terminate"))
        for inner in event["events"]:
            self.statuses |= {run.name: durable.status(run.id, hawser=self.hawser) for run in self.runs()}
            self.apply(inner)
        self.start_workers()

    def deploy(self, event: Event) -> None:
        """Switch to the other version. Without ``stop``, a worker of the old version continues beside the new one."""
        self.version = 1 - self.version
        self.note("deploy", f"version {self.version}")
        if "stop" in event:
            self.outage(event)
        else:
            self.start_worker()

    def kill_node(self, _: Event) -> None:
        self.note("kill-node", runs=self.runs())
        self.stage.node.restart()
        self.extra += 5

    def pause_node(self, _: Event) -> None:
        self.note("pause-node", runs=self.runs())
        self.stage.node.pause()
        time.sleep(SHORT_TTL + 0.5)
        self.stage.node.resume()
        self.extra += 5

    # The end.

    def finish(self) -> None:
        """Give every run what it waits for, until all have ended, and check their results."""
        for _ in range(MAX_FINAL_ROUNDS):
            self.settle()
            if not self.feed({"all": True}):
                break
        else:
            raise Violation(Invariant.PROGRESS, "endless", f"the runs do not end: {self.statuses}")
        self.retry({"prefix": True})  # every failure that is left was handled, so this must change nothing
        self.settle()
        for run in self.in_state("done"):
            self.check_result(run)
            self.check_stream(run)
        for run in self.in_state("done"):
            if run.inbox and not re.search("unread|message", str(self.statuses[run.name])):
                raise run.violation(Invariant.MESSAGES, "unread", f"its status omits the unread {run.inbox[0][0]!r}", [])

    def check_result(self, run: Run) -> None:
        result, expected = durable.result(run.id, timeout=60, hawser=self.hawser), run.executions[-1].seen
        wrong = {name: value for name, value in result["outcomes"].items() if run.records[name].outcomes != [value]}
        losers = {member["id"] for op in run.ops().values() if op["kind"] == "race" for member in op["body"]}
        if wrong or result["run"] != run.name or expected - losers - result["outcomes"].keys():
            raise run.violation(Invariant.STATE, "result", f"its result is {result}, but it has seen {sorted(expected)}", [])

    def check_stream(self, run: Run) -> None:
        """Check that after the resets a reader has exactly the text of each step's recorded call."""
        calls = [(name, call) for name, op in run.ops().items() if op.get("stream") for call in run.records[name].calls]
        receipts = {name: call.receipt for name, call in calls if run.records[name].outcomes == [call.receipt]}
        is_recent = all(call.time == self.reference.now for _, call in calls) and "restore" not in run.events
        if not receipts or not is_recent:  # streams expire, and an archive has none
            return
        steps = collections.defaultdict(list)
        reader = self.hawser.agent(f"runs/{run.id}").follow_stream()
        (timer := threading.Timer(STREAM_TIMEOUT, reader.close)).start()
        events = list(reader)
        timer.cancel()
        if not events or events[-1].type != "end":
            raise run.violation(Invariant.STREAMS, "endless", "it is done, but its stream does not end", [])
        for event in events:
            if event.type == "chunk":
                steps[event.step].append(event.value)
            elif event.type == "reset":
                steps.pop(event.step, None)
        for name, receipt in receipts.items():
            shown = [value for values in steps.values() for value in values if re.match(rf"{name}[ #]", value)]
            if shown != [f"{name} begins", receipt]:
                raise run.violation(Invariant.STREAMS, "text", f"a reader has {shown} for {receipt}", [run.ops()[name]])
        self.stage.count("streams")
