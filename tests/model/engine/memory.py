# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the workflows of a plan against the engine alone, in memory and in virtual time.

An interpreter takes the place of the workflow and of asyncio, and a random order of events takes
the place of the world. The process can crash before any command. The reference checks the run as it
does for real workers. A child is opaque here.
"""

from __future__ import annotations

import copy
import itertools
import json
import math
import random
from dataclasses import dataclass

from hawserdb._engine import commands, events
from hawserdb._engine.engine import Engine
from hawserdb._engine.journal import name_of_question
from hawserdb._engine.kinds import FAILED
from hawserdb._engine.labels import MAIN, Branch
from hawserdb._engine.operation import Deadline, Kind, Operation, Origin, Settings
from hawserdb._engine.questions import withdraw_unreached
from hawserdb._engine.retry import reopen
from hawserdb._engine.scope import RECEIVE, SLEEP, StepState
from model.invariants import Invariant
from model.runs import programs
from model.runs.reference import Call, Execution, Reference, Run

HOUR = 3600
MAX_EXECUTIONS, MAX_IDLE = 200, 100


class Stop(BaseException):
    """Ends an execution."""


class Failure(Exception):
    """The recorded error of the step with a key."""


class Journal:
    id, format, needs_cleanup = "run", 4, False

    def __init__(self, stored):
        self.records, self.about, self.questions = json.loads(stored)
        self.step = self.records.get

    def encode(self):
        return json.dumps([self.records, self.about, self.questions])

    def steps(self):
        return dict(self.records)

    def put(self, key, step, *, last=False, is_minor=False):
        if last:
            self.records.pop(key, None)
        self.records[key] = step

    def forget(self, question):
        self.questions.pop(question, None)

    def note_asked(self, name, fields):
        self.about.setdefault("asked", {}).setdefault(name, {}).update(fields)


@dataclass
class Program:
    digest: str
    functions: set
    lines: set

    def digest_of(self, module):
        return self.digest

    def has_function(self, name):
        return name in self.functions

    def has_line(self, digest):
        return digest in self.lines

    def had_args(self, caller, digest):
        return False


@dataclass(eq=False)
class Task:
    previous: str = ""
    handles: tuple = ()
    is_side: bool = True
    label: str = MAIN
    within: tuple = ()
    key: str = ""  # the result of the first step of a chained branch
    flow: object = None
    is_ready: object = None
    is_done: bool = False
    is_queued: bool = False
    is_cancelled: bool = False


def function_of(op):
    if op["kind"] == "child" or op.get("style") == "named":
        return f":{op.get('old_id', op['id'])}"
    return (
        "services:Service.check"
        if op.get("style") == "object" and op["kind"] == "step"
        else f"{op['home']}:{op['name']}"
    )


def line_of(op):
    return f"{op['id']} {op['hours']} {programs.key_of(op)}"


class World:
    """One run, with everything that outlasts its processes."""

    def __init__(self, workflow, seed, crashes, versions):
        """The process crashes before the commands with the numbers in ``crashes``.

        After each crash, the process has the next of ``versions``.
        """
        self.workflow = workflow = copy.deepcopy(workflow)
        for op in programs.operations(workflow["body"]):
            op |= {"body": []} if op["kind"] == "child" else {}
        self.rng, self.crashes, self.versions = random.Random(seed), crashes, list(versions)
        self.reference = Reference(has_short_claims=False)
        self.run = self.reference.runs["run"] = Run("run", workflow)
        self.stored, self.messages, self.numbers = "[{}, {}, {}]", [], itertools.count(1)
        self.trace, self.commands, self.is_over = [], 0, False

    def play(self):
        for _ in range(MAX_EXECUTIONS):
            Process(self).execute()
            if self.is_over:
                return
        raise self.run.violation(Invariant.PROGRESS, "endless", "it does not end")

    @property
    def now(self):
        return self.reference.now * HOUR

    def send(self):
        self.run.inbox.append((text := f"message {next(self.numbers)}", self.reference.now))
        self.messages.append({"result": text, "sent": self.now})


class Process:
    """One execution of the run. It is also the engine's view of the program."""

    def __init__(self, world):
        self.world, self.run, self.reference, self.rng = (
            world,
            world.run,
            world.reference,
            world.rng,
        )
        self.journal, version = Journal(world.stored), world.versions[0]
        reopen(self.journal, retry=False)
        self.execution = Execution(str(next(world.numbers)), version, 0)
        self.reference.begin("run", "run", self.execution)
        self.ops, self.is_async = self.run.ops(version), bool(world.workflow.get("async"))
        defined = [*programs.operations(self.run.body(version))]
        defined += [
            op
            for op in self.run.ops().values()
            if op["id"] not in self.ops and (op.get("kept") or op["kind"] == "child")
        ]
        functions = {function_of(op) for op in defined if op["kind"] in ("step", "pool", "child")}
        functions |= {function_of(op) for op in self.ops.values() if op.get("is_key")}
        self.decorated = {function_of(op) for op in defined if op.get("style")}
        lines = {line_of(op) for op in self.ops.values() if op["kind"] in programs.WAITS}
        program = Program(f"v{version}", functions, lines)
        self.engine = Engine(self.journal, program, Settings(3, 60), f"{self.execution.id}.", 0)
        # Of the running tasks; the tasks that continue in a random order.
        self.labels, self.racing = set(), []
        self.ended = set()  # the labels of the other tasks
        self.tasks, self.posted, self.started, self.clock = [], {}, {}, 0.0
        # The slow work that the world has yet to end, and the time of each wait.
        self.pending, self.timers = [], {}
        self.listeners = self.connections = self.calls = 0
        # Its calls change that object, and a replay does not.
        self.shares_object = not programs.edits_of(world.workflow)
        world.trace.append(f"version {version}")

    @property
    def is_blocked(self):
        return self.is_async and not self.connections

    @property
    def has_queued_tasks(self):
        return self.is_async and any(task.is_queued for task in self.tasks)

    has_lock_waiters = has_queued_tasks

    def execute(self):
        main = self.spawn(Task(is_side=False), MAIN, self.body, self.run.body())
        try:
            while self.settle() and not main.is_done:
                self.move_world()
            for _, ask in self.engine.apply(self.engine.root, events.Returned(), self.clock):
                self.decide({}, ask)
            self.world.is_over = True
            unread = (
                len(self.journal.about.get("inbox", ()))
                + len(self.world.messages)
                - self.journal.about.get("read", 0)
            )
            if unread < len(self.run.inbox):
                raise self.run.violation(
                    Invariant.MESSAGES, "lost", f"{self.run.inbox[0]} has vanished"
                )
        except Failure as failure:
            self.journal.about["failed"], self.journal.questions["Retry?"] = (
                [*failure.args],
                {"kind": FAILED, "answer": "again"},
            )
            self.world.stored, self.run.retry = self.journal.encode(), "due"
        except Stop:
            pass
        self.reference.interrupt(self.run)
        self.note_consumed()

    def note_consumed(self):
        """Count a saved message as received.

        The message stays consumed, even if a deploy removes its receive.
        """
        stored = Journal(self.world.stored)
        for step, op in self.started.items():
            if (
                self.run.inbox
                and (stored.step(step.key) or {}).get("result") == self.run.inbox[0][0]
            ):
                self.saw(op, self.run.inbox[0][0])

    def settle(self):
        """Run the tasks until none is ready, and the engine must wait for the world."""
        for _ in range(10 * MAX_IDLE):
            while task := next(
                (task for task in self.tasks if not task.is_done and task.is_ready()), None
            ):
                task.is_ready = next(task.flow, None)
                task.is_done = task.is_ready is None
                if task.is_done:
                    self.labels.discard(task.label)
                    self.ended.add(task.label)
            if self.racing:
                self.racing.pop(self.rng.randrange(len(self.racing)))
                continue
            if not self.engine.root.held:
                return True
            self.clock += 0.001 if self.pending else 0.25
            self.feed(self.engine.root, events.Idle(self))
            if self.pending and not self.posted:
                return True
        raise self.run.violation(
            Invariant.PROGRESS,
            "stuck",
            f"the engine holds {[step.key for step in self.engine.root.held]}",
        )

    def move_world(self):
        """End some slow work.

        Without any, send a message or advance the clock, and perhaps do both during a suspension.
        """
        world, rng = self.world, self.rng
        if self.pending:
            self.pending.pop(rng.randrange(len(self.pending)))
            return
        if not self.timers:
            raise self.run.violation(Invariant.PROGRESS, "stuck", "nothing can continue it")
        for op in self.run.pending():
            record = self.run.records[op["id"]]
            record.latest = min(record.latest, self.reference.now)
            if op["kind"] in programs.WAITS and not self.reference.is_blocked(self.run, op):
                raise self.run.violation(Invariant.PROGRESS, "stuck", f"{op['id']} is due")
        world.stored, suspends = self.journal.encode(), rng.random() < 0.5
        for _ in range(rng.randint(1, 2) if suspends else 1):
            if self.listeners and rng.random() < 0.5:
                world.send()
            else:
                self.reference.now = max(
                    math.ceil(min(self.timers.values()) / HOUR) + 1, self.reference.now
                )
        if suspends:
            raise Stop

    def feed(self, subject, event):
        self.posted |= dict(self.engine.apply(subject, event, self.clock))

    def slowly(self):
        self.pending.append(token := object())
        yield lambda: token not in self.pending

    # The interpreter. Each method is a generator that yields the condition under which its task
    # continues.

    def spawn(self, parent, label, flow, *args):
        task = Task(
            parent.previous if self.is_async else "",
            parent.handles,
            bool(self.tasks),
            label,
            (parent.label, *parent.within) if parent.label else (),
            is_ready=lambda: True,
        )
        self.labels.add(label)
        task.flow = flow(task, *args)
        self.tasks.append(task)
        return task

    def body(self, task, ops):
        for op in ops:
            try:
                if op["kind"] in ("gather", "pool"):
                    yield from getattr(self, op["kind"])(task, op)
                elif op["kind"] != "fork":
                    self.reference.reach(self.run, self.execution, op)
                    outcome = yield from getattr(self, op["kind"], self.perform)(task, op)
                    if not task.is_cancelled:
                        self.saw(op, outcome)
                else:
                    self.execution.seen.add(op["id"])
            except Failure as failure:
                if "handler" not in op:
                    raise
                handles, task.handles = task.handles, (*task.handles, *failure.args)
                yield from self.body(task, op["handler"])
                task.handles = handles

    def saw(self, op, outcome):
        self.world.trace.append(f"{op['id']} = {outcome}")
        self.reference.saw(self.run, self.execution, op, outcome)

    def gather(self, task, op):
        tasks = [
            self.spawn(task, f"{op['id']}.{number}", self.body, branch)
            for number, branch in enumerate(op["branches"])
        ]
        yield lambda: all(each.is_done for each in tasks)

    def pool(self, task, op):
        def item(task, member):
            task.is_queued = True
            yield lambda: task in [each for each in tasks if not each.is_done][: op["width"]]
            task.is_queued = False
            if op.get("jitter"):
                self.racing.append(task)
                yield lambda: task not in self.racing
            for step in programs.steps_of(op, member):
                yield from self.body(task, [step])
                task.key = self.run.records[step["id"]].outcomes[0]

        tasks = [
            self.spawn(task, f"{op['id']}.{number}", item, member)
            for number, member in enumerate(op["body"])
        ]
        yield lambda: all(each.is_done for each in tasks)

    def race(self, task, op):
        tasks = {
            member["id"]: self.spawn(task, member["id"], self.body, [member])
            for member in op["body"]
        }
        yield lambda: any(each.is_done for each in tasks.values())
        winner = next(name for name, each in tasks.items() if each.is_done)
        for each in tasks.values():
            each.is_cancelled = True
        yield lambda: all(each.is_done for each in tasks.values())
        return winner

    def connect(self, task, op):
        self.connections += 1
        yield from self.slowly()
        self.connections -= 1

    def ask(self, task, op):
        text, branch = f"{op['id']}?", Branch(task.label, self.labels, self.ended, task.within)
        self.feed(
            self.engine.root,
            events.Asked(text, task.previous, bool(task.handles), task.is_side, branch),
        )
        task.previous, asked = name_of_question(text), self.journal.questions.setdefault(text, {})
        if "answer" not in asked:
            withdraw_unreached(self.engine.shared)
            self.run.records[op["id"]].answers = [
                asked.setdefault("answer", f"answer {next(self.world.numbers)}")
            ]
            self.world.stored = self.journal.encode()
            raise Stop
        return asked["answer"]
        yield

    def operation(self, task, op):
        fields = {
            "previous": task.previous,
            "handles": task.handles,
            "is_side": task.is_side,
            "is_async": self.is_async,
        }
        fields["branch"] = Branch(task.label, self.labels, self.ended, task.within)
        kind, source = Kind(op["kind"]), op.get("pool", op)
        if op["kind"] in programs.WAITS:
            name = (
                f"(sleep {programs.key_of(op)})"
                if op.get("key")
                else SLEEP
                if kind is Kind.SLEEP
                else RECEIVE
            )
            fields |= {
                "deadline": Deadline(op["hours"] * HOUR),
                "default": {"result": None},
                "line": line_of(op),
            }
            return Operation(kind, name, "key" in op, "none", **fields)
        function, has_key = function_of(source), kind is Kind.STEP and not op.get("style")
        has_new_argument = op.get("edit") == "argument" and "old_id" in op
        name = (
            op["old_id" if has_new_argument else "id"]
            if has_key and not op.get("is_key")
            else function.partition(":")[2]
        )
        args = op["id"] + task.key if "pool" in op else "chain" if has_new_argument else "rope"
        if function.startswith("services:"):
            state = (
                f"counter {self.calls % 2}" if self.shares_object and not task.is_side else op["id"]
            )
            fields["origin"] = Origin(state=state, owner=state)
        elif op.get("style"):
            fields["origin"] = Origin(
                namesakes=sorted(each for each in self.decorated if each.endswith(f":{name}"))
            )
        return Operation(
            kind,
            name,
            has_key,
            args,
            function,
            once=bool(op.get("once")),
            **fields,
        )

    # The driver.

    def perform(self, task, op):
        step = StepState(self.engine.root, self.operation(task, op))
        self.feed(step, events.Reached())
        driver = self.drive(step, op)
        for is_ready in driver:
            yield (
                lambda is_ready=is_ready: (
                    is_ready() or (task.is_cancelled and not step.is_cancelled)
                )
            )
            if task.is_cancelled and not step.is_cancelled:
                self.feed(step, events.Cancelled({}))
                if step not in self.started:
                    break
                yield is_ready
        self.posted.pop(step, None)
        if self.is_async and not step.is_cancelled:
            self.feed(step, events.Seen({}))
        self.feed(step, events.Left())
        if self.is_async or not task.is_side:  # the threads of a pool have no anchor
            task.previous = step.key
        if "error" in step.record and not step.is_cancelled:
            self.saw(op, step.record["error"])
            raise Failure(step.key)
        return step.record.get("result")

    def drive(self, step, op):
        world = self.world
        while True:
            yield lambda: step in self.posted
            command = self.posted.pop(step)
            world.commands += 1
            if world.commands in world.crashes:
                world.versions = world.versions[1:] or world.versions
                world.trace.append("crash")
                raise Stop
            world.trace.append((op["id"], step.key, command))
            if isinstance(command, commands.Deliver):
                return
            self.feed(step, (yield from self.obey(step, op, command)) or events.Completed())

    def obey(self, step, op, command):
        world = self.world
        match command:
            case commands.Start():
                self.started[step] = op
            case commands.Save():
                world.stored = self.journal.encode()
            case commands.Begin() if not step.record and world.stored == self.journal.encode():
                return events.SaveWaived()
            case commands.ReadClock():
                return events.Time(world.now)
            case commands.SetTimer() | commands.Listen():
                return (
                    yield from self.wait(
                        step, command.due or 0, isinstance(command, commands.Listen)
                    )
                )
            case commands.ReadInbox():
                self.read_inbox()
            case commands.Call():
                self.calls += step.op.origin.state.startswith("counter")
                return (yield from self.call(op))
            case commands.NameChild():
                return events.ChildNamed(
                    command.record.get("child") or f"{op['id']} {next(world.numbers)}"
                )
            case commands.StartChild():
                self.reference.begin(f"run/{op['id']}", step.base["child"], Execution("", 0, 0))
            case commands.AwaitChild():
                yield from self.slowly()
                return events.Ended({"result": f"run/{step.base['child'].split()[0]}"})
            case commands.Ask():
                return self.decide(op, command)
        return None

    def wait(self, step, due, listens):
        self.timers[step], self.listeners = due, self.listeners + listens
        yield lambda: (listens and self.read_inbox()) or self.world.now >= due or step.is_cancelled
        del self.timers[step]
        self.listeners -= listens
        return events.Time(self.world.now)

    def read_inbox(self):
        about = self.journal.about
        about.setdefault("inbox", []).extend(self.world.messages[about.get("read", 0) :])
        about["read"] = len(self.world.messages)
        return about["inbox"]

    def call(self, op):
        call, record = (
            Call(f"{op['id']}#{next(self.world.numbers)}", 0, self.execution.id, 0),
            self.run.records[op["id"]],
        )
        self.reference.call(self.run, op, call)
        yield from self.slowly()
        call.is_held, call.failure = False, None if record.has_failed else op.get("failure")
        record.has_failed |= bool(call.failure)
        if call.failure == "transient":
            return events.AttemptFailed("transient", self.world.now)
        return events.Ended({"error" if call.failure else "result": call.outcome})

    def decide(self, op, command):
        if not command.choices and op.get("once") and not self.run.records[op["id"]].outcomes:
            self.run.repeats += 1
            return events.Answered("again", {})
        if command.is_divergence or not self.run.may_ask_about_replay():
            raise self.run.violation(
                Invariant.QUESTIONS, "needless", f"it asks: {command.question}"
            )
        self.world.is_over = True  # the reference does not follow a person's decision
        raise Stop
