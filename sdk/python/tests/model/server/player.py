# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a plan on one thread. The servers perform a request under its faults, and the reference then performs the admitted runs."""

from __future__ import annotations

import collections
import contextlib
import copy
import dataclasses
import itertools
import os
import signal
from dataclasses import dataclass, field
from typing import Any

from langgraph.checkpoint.memory import InMemorySaver

from hawserdb.langgraph import HawserSaver
from model.graphs.application import Application, View, config_of, human_text
from model.graphs.grammar import Part, walk
from model.graphs.runs import Key, Run, compare, key_of
from model.graphs.server import Server, outcome_of
from model.invariants import Invariant, Violation
from model.plans import Invalid, Plan
from model.server.deployment import Deployment
from model.server.grammar import CANCELS, CRASHES
from model.server.reader import STALE, Reader
from model.stage import Stage

TTL = 2  # seconds


def play(plan: Plan, stage: Stage) -> None:
    """Play a plan."""
    os.environ["WORLD"] = str(stage.port)
    with stage.lock:  # the handler must know a server before its first message
        player = Player(plan, stage)
        stage.listen(player.handle)
    with contextlib.closing(player):
        player.play()


def _pinned(request: Part, application: Application) -> Part:
    """Add the newest checkpoint's id to a request with ``pinned``."""
    if "pinned" in request and (key := application.graph.get_state(config_of(request)).config["configurable"].get("checkpoint_id")):
        return {**request, "configurable": {**request.get("configurable", {}), "checkpoint_id": key}}
    return request


@dataclass
class Turn:
    """A run on the servers and in the reference."""

    request: Part
    expected: Run = field(default_factory=Run)
    actual: Run = field(default_factory=Run)
    run_id: str = ""
    reader: Reader | None = None
    cancel: str = ""  # "interrupt" or "rollback"
    last_call: Key | None = None  # at which the run was cancelled
    former: list[Server] = field(default_factory=list)  # the workers that were paused during the run


class Player:
    """Plays one plan. The world's handler and the main thread share the fields of the current event under the stage's lock."""

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._plan, self._stage, self._memory = plan, stage, InMemorySaver()
        crashes = sum(fault["kind"] in CRASHES for event in plan["events"] for fault in event.get("faults", []))
        self.deployment = Deployment(stage, 2 + crashes, TTL)
        self._thread, self._turns = "", dict[str, Turn]()  # by the user in their context
        self._clock, self._kinds = itertools.count(), {part["kind"] for part in walk(plan["graph"])}
        # The current event:
        self._open: list[Turn] = []  # in the order of their admission
        self._target: Key | None = None  # the world holds this call of the first run
        self._holders: list[Server] = []

    def play(self) -> None:
        path = self._stage.folder / "app.py"
        self._reference = Application(path, self._memory, is_async="async" in self._plan)
        self._observer = Application(path, HawserSaver(self._stage.hawser), is_async=False)
        self.deployment.start()
        self.deployment.start()
        self._thread = self.deployment.call("/threads", {})["thread_id"]
        for event in self._plan["events"]:
            if turn := self._turn_of(event):
                self._play(turn)

    def close(self) -> None:
        for turn in self._turns.values():
            if turn.reader:
                turn.reader.close()
        self.deployment.close()

    def handle(self, message: Part) -> Any:
        """Respond to a message for the world."""
        stage, deployment = self._stage, self.deployment
        server = deployment.servers.get(message["pid"])
        if server and message["type"] == "next":
            stage.hold(lambda: server.inbox)
            return server.inbox.pop()
        key = key_of(message)
        if not (turn := self._turns.get((message["config"]["context"] or {}).get("user"))):
            raise Violation(Invariant.TRANSPARENCY, "config", f"{message['name']} lacks the context of its request")
        if not server:
            turn.expected.calls.append(message)
            return {"failure": "outage"} if key == turn.last_call else turn.expected.respond(turn.request, message)
        if server not in turn.former:
            stage.note(f"    {server.name} calls {message['name']} in run {turn.request['number']}")
            turn.actual.calls.append(message)
            message["began"] = next(self._clock)
        if turn is self._open[0] and key == self._target and not server.is_draining:
            self._holders.append(server)
            stage.hold(lambda: key != self._target or server.is_draining)
        if server in turn.former:  # a former worker may finish its step, but must save and stream nothing
            stage.hold(lambda: server not in deployment.paused)
            return {"number": STALE, "failure": ""}
        message["ended"] = next(self._clock)
        return turn.actual.respond(turn.request, message)

    # Requests

    def _call(self, path: str, body: Part | None = None, status: int = 200) -> Any:
        return self.deployment.call(f"/threads/{self._thread}{path}", body, status)

    def _record(self) -> Part:
        return self._stage.hawser.agent(f"server/threads/{self._thread}").load()

    def _view(self, application: Application) -> View:
        """Return the thread's state, without the questions of tasks that have finished since."""
        request = {"thread": self._thread}
        tasks = application.graph.get_state(config_of(request)).tasks
        questions = sorted(str(each.value) for task in tasks if not task.result for each in task.interrupts)
        return dataclasses.replace(application.view(request), questions=questions)

    def _new_turn(self, event: Part) -> Turn:
        number = len(self._turns) + 1
        request = {"durability": "sync", **event, "thread": self._thread, "number": number, "context": {"user": str(number)}}
        return self._turns.setdefault(str(number), Turn(request))

    def _turn_of(self, event: Part) -> Turn | None:
        """Return the run for an event, or None if the event does not apply to the thread."""
        view, event = self._view(self._reference), dict(event)
        if event["kind"] == "continue" and not (view.next or view.questions):
            return None
        tasks = self._reference.graph.get_state(config_of({"thread": self._thread})).tasks
        if event["kind"] == "continue" and any(task.error and task.interrupts for task in tasks):
            return None  # LangGraph ignores a second answer to a node that has failed, and the server refuses it
        if event["kind"] == "regenerate":
            if not (origins := list(self._reference.origins({"thread": self._thread}))):
                return None
            event["origin"] = origins[event["back"] % len(origins)]
        if event["kind"] == "continue" and not view.questions:  # with a checkpoint, this request would regenerate
            event.pop("pinned", None)
        if "parallel" in self._kinds and any(fault["kind"] == "repeat" for fault in event.get("faults", [])):
            event["by_id"] = True  # a plain answer would belong to the new question of another branch
        has_options = event.keys() & {"before", "after"} or event.get("durability", "sync") != "sync"
        if has_options or (event["kind"] == "message" and view.questions):  # in the thread protocol, that message is an answer
            event.pop("protocol", None)
        return self._new_turn(event)

    def _encode(self, request: Part, strategy: str = "enqueue") -> tuple[str, Part]:
        """Return the path and the body that start a run."""
        request = _pinned(request, self._observer)
        config = {key: copy.copy(request[key]) for key in ("configurable", "metadata", "recursion_limit") if key in request}
        body = {"config": config, "context": request["context"], "multitask_strategy": strategy}
        answer = None
        if request["kind"] == "message":
            body["input"] = {"messages": [{"type": "human", "content": human_text(request)}]}
        elif request["kind"] == "regenerate":
            origin = self._observer.origins(request)[request["origin"]]
            config.setdefault("configurable", {})["checkpoint_id"] = origin["configurable"]["checkpoint_id"]
        else:
            answer = self._observer.input_of(request | ({"by_id": True} if "protocol" in request else {}))
        if "protocol" not in request:
            body |= {"assistant_id": "chat", "durability": request["durability"], "stream_mode": ["values", "messages-tuple"]}
            body |= {f"interrupt_{side}": request[side] for side in ("before", "after") if request.get(side)}
            return "/runs", body | ({"command": {"resume": answer.resume}} if answer else {})
        if answer:
            body["responses"] = [{"interrupt_id": key, "response": value} for key, value in answer.resume.items()]
            return "/commands", {"id": 1, "method": "input.respond", "params": body}
        return "/commands", {"id": 1, "method": "run.start", "params": {**body, "assistant_id": "chat"}}

    def _admit(self, turn: Turn, path: str, body: Part) -> None:
        self._stage.note(f"run {turn.request['number']}: {path} {body}")
        self._stage.count(f"{turn.request['kind']} in the {turn.request.get('protocol', 'run')} protocol")
        response = self._call(path, body)
        turn.run_id, since = response.get("result", response)["run_id"], response.get("meta", {}).get("applied_through_seq")
        turn.reader = Reader(self.deployment, self._thread, turn.run_id, since)

    def _predict(self, turn: Turn) -> None:
        """Perform a run in the reference. Answers have ids, because LangGraph gives a plain answer to later questions too."""
        turn.expected = Run()
        turn.expected.outcome = outcome_of(self._reference, {**_pinned(turn.request, self._reference), "by_id": True, "faults": []})
        turn.expected.view = self._view(self._reference)

    def _play(self, first: Turn) -> None:
        memory, deployment = self._memory, self.deployment
        self._open = [first]
        before = copy.deepcopy((memory.storage, memory.writes, memory.blobs))
        self._predict(first)
        self._inject_faults(first)
        deployment.until("the runs do not end", lambda: not self._record()["open"])
        if deployment.paused:
            heads = self._heads()
            deployment.wake()
            if changed := self._heads() ^ heads:
                raise Violation(Invariant.TURNS, "fenced", f"a former worker has changed {sorted(changed)}")
        if first.cancel:
            memory.storage, memory.writes, memory.blobs = before
        if first.cancel == "interrupt":
            self._predict(first)
        for turn in self._open[1:]:
            if not turn.cancel:
                self._predict(turn)
        self._check_order()
        self._check_thread()
        for turn in self._open:
            self._check_run(turn)

    # Faults

    def _inject_faults(self, first: Turn) -> None:
        """Start a run, and inject each fault when the run reaches its call."""
        deployment, request = self.deployment, self._encode(first.request)
        keys = [key_of(call) for call in sorted(first.expected.calls, key=lambda call: (call["checkpoint"], call["task"]))]
        keys = [key for key in keys if keys.count(key) == 1]
        faults = first.request.get("faults", []) if keys else []
        if any("at" not in fault and last["kind"] == "drain" for last, fault in itertools.pairwise([{"kind": "drain"}, *faults])):
            raise Invalid
        targets = iter([(keys := keys[fault.get("at", 0) % len(keys) :])[0] for fault in faults])
        self._aim(next(targets, None))
        self._admit(first, *request)
        for fault in faults:
            kind, server = fault["kind"], None
            if "at" in fault:
                deployment.until("the run does not continue", lambda: self._holder() or not self._record()["open"])
                if not (server := self._holder()):
                    break
            if kind == "repeat" and first.request["kind"] != "continue":
                kind = "reject"
            self._stage.note(f"  {kind} during {self._target[0]}")
            self._stage.count(f"fault {kind}")
            if kind in CRASHES:
                self._crash(server, kind, next(targets, None))
                continue
            if kind == "wake":
                deployment.wake()
            elif kind == "expire":
                self._expire(server)
            elif kind == "repeat":
                self._call(*request, status=409)
            else:
                self._overlap(kind, fault)
            self._aim(next(targets, None))
        self._aim(None)

    def _holder(self) -> Server | None:
        return next((server for server in reversed(self._holders) if server in self.deployment.ports), None)

    def _aim(self, target: Key | None) -> None:
        with self._stage.lock:
            if target != self._target:
                self._target, self._holders = target, []
            self._stage.lock.notify_all()

    def _crash(self, server: Server, kind: str, target: Key | None) -> None:
        self.deployment.crash(server, kind)
        with self._stage.lock:
            server.is_draining = True  # no later fault waits for this process
            self._open[0].former += [server] * (kind == "pause")
            self._aim(target)
        self.deployment.start()
        if kind == "drain":
            self.deployment.join(server)
        elif kind == "pause":
            for turn in self._open:
                turn.reader.reconnect()

    def _expire(self, server: Server) -> None:
        """Stall a process until it has lost its run, as a busy machine does. The checks do not learn of this fault."""
        attempt = self._record()["attempt"]
        server.signal(signal.SIGSTOP)
        self.deployment.until("no process takes the run over", lambda: self._record()["attempt"] > attempt)
        server.signal(signal.SIGCONT)

    def _overlap(self, kind: str, fault: Part) -> None:
        """Cancel the held run, or send another message, or both."""
        first, second = self._open[0], self._new_turn({**fault, "kind": "message", "topic": "nuts"})
        if kind == "reject":
            self._call(*self._encode(second.request, kind), status=409)
            return
        if kind in ("interrupt", "rollback"):
            for turn in self._open:
                turn.cancel = kind
        if kind != "undo":  # timing decides which tasks of a cancelled step have finished, and a message discards them
            self._open.append(second)
            self._admit(second, *self._encode(second.request, first.cancel or "enqueue"))
        if kind in ("cancel", "undo"):
            first.cancel = "rollback" if kind == "undo" else "interrupt"
            self._call(f"/runs/{first.run_id}/cancel?action={first.cancel}", {})
        if kind in CANCELS:
            first.last_call = self._target
            self.deployment.until("the cancelled run does not end", lambda: first.run_id not in str(self._record()["open"]))

    # Checks

    def _heads(self) -> set[tuple[str, int]]:
        names = (f"{prefix}/{self._thread}" for prefix in ("langgraph", "server/threads"))
        return {(agent.name, agent.head) for name in names for agent in self._stage.hawser.agents(name) if agent.head}

    def _check_order(self) -> None:
        for earlier, later in itertools.combinations([turn for turn in self._open if not turn.cancel], 2):
            began = min((call["began"] for call in later.actual.calls), default=next(self._clock))
            ended = {key_of(call) for call in earlier.actual.calls if call.get("ended", began) < began}
            if late := [call["name"] for call in earlier.actual.calls if key_of(call) not in ended]:
                message = f"run {later.request['number']} has begun before run {earlier.request['number']} has finished {late}"
                raise Violation(Invariant.TURNS, "order", message)
        if any(turn.cancel and turn.actual.calls for turn in self._open[1:]):
            raise Violation(Invariant.TURNS, "order", "a run has begun although it was cancelled in the queue")

    def _check_thread(self) -> None:
        actual, expected, last = self._view(self._observer), self._view(self._reference), self._open[-1]
        if actual != expected:
            raise Violation(Invariant.TRANSPARENCY, "state", f"the thread is\n  {actual}\ninstead of\n  {expected}")
        right = "error" if last.expected.outcome["error"] else "interrupted" if expected.next or expected.questions else "idle"
        if not last.cancel and (status := self._call("")["status"]) != right:
            raise Violation(Invariant.TURNS, "status", f"the thread is {status}, not {right}")

    def _check_repeats(self, turn: Turn) -> None:
        """Allow each takeover, planned or not, to repeat the calls of one step. A takeover excuses nothing else."""
        entry = next(entry for entry in self._record()["ended"] if entry["run_id"] == turn.run_id)
        takeovers = entry["attempt"] - entry["first_attempt"]
        self._stage.count("takeover", takeovers)
        turn.actual.is_taken_over = takeovers > 0
        made, wanted = (collections.Counter(map(key_of, run.calls)) for run in (turn.actual, turn.expected))
        steps = {call["checkpoint"] for call in turn.expected.calls if key_of(call) in made - wanted and wanted[key_of(call)] == 1}
        if turn.request["durability"] == "sync" and len(steps) > takeovers:
            message = f"run {turn.request['number']} has repeated {len(steps)} steps in {takeovers} takeovers"
            raise Violation(Invariant.ONCE, "repeated", message)

    def _check_run(self, turn: Turn) -> None:
        name, expected = f"run {turn.request['number']}", turn.expected
        if turn is self._open[0] or not turn.cancel:
            self.deployment.until(f"the stream of {name} does not end", lambda: not turn.reader.is_alive())
        turn.reader.close()
        if turn.cancel == "rollback":
            self._call(f"/runs/{turn.run_id}", status=404)
            return
        right = "interrupted" if turn.cancel else "error" if expected.outcome["error"] else "success"
        if (status := self._call(f"/runs/{turn.run_id}")["status"]) != right:
            raise Violation(Invariant.TURNS, "status", f"{name} ends with {status}, not {right}")
        if not turn.cancel:
            self._check_repeats(turn)
            turn.actual.view = expected.view  # only the last run's state can be read, and it is equal
            compare(turn.request, expected, turn.actual)
            turn.reader.check(expected.view, self._kinds, has_failed=right == "error")
