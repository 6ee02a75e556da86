# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a plan.

The reference performs each request first, and then a server performs it under the request's faults.
Only one running server takes over threads at a time. So a lease that expires on a busy machine
moves no thread to another server.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Mapping
from typing import Any

from langgraph.checkpoint.memory import InMemorySaver

from hawserdb import AgentInfo, NotFound
from hawserdb.langgraph import HawserSaver
from model.graphs import readers
from model.graphs.application import Application, config_of, human_text
from model.graphs.grammar import Part
from model.graphs.runs import Key, Run, compare, key_of
from model.graphs.server import Server, outcome_of
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.stage import Stage

# Seconds; the short TTL is for servers whose lease a later fault may end.
SHORT_TTL, LONG_TTL = 1, 3
MAX_TAKEOVERS = 3  # at one checkpoint, as the manual states
OVERLAP_NUMBER = 100  # is added to an event's number for the request that overlaps the event
# These waits, in seconds, only make an order of events likely. Every order is correct.
PEER_WAIT, OVERLAP_WAIT, LOCKED_WAIT, NODE_PAUSE = 2, 6, 0.3, SHORT_TTL
# Any other error of a new run is a mistake of the generator.
MESSAGE_ERRORS = ("", "Outage", "GraphRecursionError")
ARGUMENTS = (
    "context",
    "configurable",
    "metadata",
    "recursion_limit",
    "durability",
    "before",
    "after",
)
ENDS_SERVER = ("kill", "pause", "drain")


class Player:
    """Plays one plan.

    The world's handler and the main thread share the fields of the current event under the stage's
    lock.
    """

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._plan, self._stage = plan, stage
        self._servers: dict[int | None, Server] = {}
        self._spares: list[Server] = []
        self._paused: list[Server] = []
        self._version, self._memory = 0, InMemorySaver()
        self._agents: dict[str, str] = {}  # the agent of each thread
        self._last: dict[str, Part] = {}  # the last request of each thread since the last deploy
        self._rebuilds_context = "takeover" in plan and "store_context" not in plan
        self._retired: set[str] = set()  # the threads that the reference cannot follow
        self._cut_short: set[str] = set()  # the threads with a run that has crashed or yielded
        # The current event:
        self._request: Part = {"number": 0}
        self._expected, self._actual = Run(), Run()
        self._has_overlap = False  # a second request has written to the thread during the run
        self._target: Key | None = None  # the call at which the next fault happens
        self._held: Part | None = None
        self._faults: list[Part] = []  # that have not happened yet
        self._candidates: list[Part] = []  # the reference's calls from the last fault on
        self._accepted: list[str] = []  # the messages that must survive an overlap
        self._head_at_crash = 0
        self._floor = ""  # the newest checkpoint that was saved before a crash

    def play(self) -> None:
        stage, events = self._stage, self._plan["events"]
        os.environ["WORLD"] = str(stage.port)
        stage.listen(self._handle)
        try:
            with stage.lock:  # the handler must know a server before its first message
                for number in range(
                    1
                    + sum(
                        len(event.get("faults", [])) + (event["kind"] == "deploy")
                        for event in events
                    )
                ):
                    self._spares.append(server := Server(f"server{number}", stage.folder))
                    self._servers[server.pid] = server
            self._saver = HawserSaver(stage.hawser)
            self._load()
            self._server = self._start()
            for number, event in enumerate(events, 1):
                if event["kind"] == "deploy":
                    self._deploy(number)
                elif request := self._request_of(number, event):
                    self._play(request)
        finally:
            for server in self._servers.values():
                server.kill()

    # The world

    def _handle(self, message: Part) -> Any:
        stage, server = self._stage, self._servers.get(message["pid"])
        if server and server.is_killed:
            return None
        if message["type"] == "next" and server:
            stage.hold(lambda: server.inbox)
            return server.inbox.pop(0)
        if message["type"] == "outcome" and server:
            server.outcomes[message["number"]] = message
        elif message["type"] == "draining" and server:
            server.is_draining = True
        request, run = self._request, self._actual if server else self._expected
        if message["type"] == "call":
            run.calls.append(message)
            if server:
                self._observe(server, message)
        if server and server is self._server and key_of(message) == self._target:
            self._target, self._held = None, message
            stage.lock.notify_all()
            stage.hold(lambda: self._held is not message and server not in self._paused)
        elif server and message.get("is_model") and self._plan.get("stream"):
            # Let parallel models overlap.
            stage.lock.notify_all()
            stage.lock.wait_for(
                lambda: self._held or run.peers(message) >= self._expected.peers(message), PEER_WAIT
            )
        return run.respond(request, message) if message["type"] == "call" else None

    def _observe(self, server: Server, call: Part) -> None:
        self._stage.note(
            f"    {server.name} calls "
            f"{call['name']}{' in a takeover' if call['is_takeover'] else ''}"
        )
        if call["is_takeover"]:
            self._actual.is_taken_over = True
            if server is self._server and call["checkpoint"] < self._floor:
                message = (
                    f"the takeover calls {call['name']} again, "
                    "although a later checkpoint was saved"
                )
                raise Violation(Invariant.TRANSPARENCY, "repeat", message)

    def _until(self, what: str, is_reached: Callable[[], object]) -> None:
        def pending() -> Violation | None:
            if is_reached():
                return None
            message = f"event {self._request['number']}: {what}\n{self._server.output()[-2000:]}"
            return Violation(Invariant.PROGRESS, "stuck", message)

        self._stage.until(pending)

    # Servers

    def _load(self) -> None:
        self._path = self._stage.folder / f"v{self._version}" / "app.py"
        self._reference = Application(self._path, self._memory, is_async="async" in self._plan)
        self._observer = Application(self._path, self._saver, is_async=False)

    def _start(self, *, takes_over: bool = True) -> Server:
        plan, node, server = self._plan, self._stage.node, self._spares.pop(0)
        later = [
            *self._faults,
            *(
                fault
                for event in plan["events"][self._request["number"] :]
                for fault in event.get("faults", [])
            ),
        ]
        options = {key: plan[key] for key in ("stream", "writers", "store_context") if key in plan}
        options["ttl"] = (
            SHORT_TTL
            if any(fault["kind"] in ("kill", "pause", "pause-node") for fault in later)
            else LONG_TTL
        )
        settings = {
            "url": node.url,
            "path": str(self._path),
            "async": "async" in plan,
        }
        settings["rebuilds"] = self._rebuilds_context
        with self._stage.lock:
            self._server = server if takes_over else self._server
            self._send(
                server,
                {
                    **settings,
                    "saver": options,
                    "takeover": takes_over and plan.get("takeover", "resume"),
                },
            )
        return server

    def _send(self, server: Server, message: Part) -> None:
        with self._stage.lock:
            server.inbox.append(message)
            self._stage.lock.notify_all()

    def _stop(self, server: Server) -> None:
        """Let a server finish its runs and exit."""
        self._send(server, {"kind": "exit"})
        self._until(f"{server.name} does not exit", lambda: server.code is not None)

    def _deploy(self, number: int) -> None:
        self._version += 1
        self._last.clear()
        self._stage.note(f"event {number}: deploy v{self._version}")
        self._stop(self._server)
        self._load()
        self._start()
        self._stage.count("deploy")

    # Threads

    def _agent(self) -> AgentInfo | None:
        """Describe the agent of the current thread.

        It is the first agent that appears after the thread's first request.
        """
        hawser, thread = self._stage.hawser, str(self._request["thread"])
        if thread not in self._agents:
            names = [
                each.name
                for each in hawser.agents("langgraph")
                if each.version and each.name.count("/") == 1
            ]
            if not (new := set(names) - set(self._agents.values())):
                return None
            (self._agents[thread],) = new
        return hawser.agent(self._agents[thread]).show()

    def _head(self) -> int:
        return agent.head if (agent := self._agent()) else 0

    def _is_idle(self) -> bool:
        """Report whether the request has ended, and the thread has and awaits no takeover."""
        if (
            self._requested is self._server
            and self._request["number"] not in self._requested.outcomes
        ):
            return False
        agent = self._agent()
        return not (
            agent and agent.version and (agent.owner or "hawser.lease" in agent.version.labels)
        )

    # Events

    def _request_of(self, number: int, event: Part) -> Part | None:
        """Return the request for an event, or None if the event does not apply to its thread."""
        request = {"thread": "chat-1", **event, "number": number}
        view = self._reference.view(request)
        if str(request["thread"]) in self._retired or (
            event["kind"] != "message" and view.step is None
        ):
            return None
        if event["kind"] == "continue" and not (view.next or view.questions):
            return None
        if event["kind"] == "regenerate":
            if not (origins := list(self._reference.origins(request))):
                return None
            request["origin"] = origins[event["back"] % len(origins)]
        # The program rebuilds the context from this key.
        if "context" in event and self._rebuilds_context:
            request["configurable"] = {**event.get("configurable", {}), **event["context"]}
        last = self._last.get(str(request["thread"]))
        if request.pop("console", False) and last and len(view.questions) == 1 and not view.failed:
            # The reference passes the arguments of the run that has asked, and the server must find
            # them in the thread.
            request = {key: request[key] for key in request if key not in (*ARGUMENTS, "by_id")} | {
                "console": True
            }
            request |= {key: last[key] for key in ARGUMENTS if key in last}
            self._stage.count("answer in the console")
        if "by_id" in request or len(view.questions) > 1:
            # LangGraph would use an old answer for a new question, whereas a takeover asks that
            # question.
            request["faults"] = (
                [] if self._reference.has_old_answer(request) else request.get("faults", [])
            )
        self._last[str(request["thread"])] = request
        return request

    def _play(self, request: Part) -> None:
        stage, thread = self._stage, str(request["thread"])
        stage.note(
            f"event {request['number']}: "
            f"{ {key: request[key] for key in request if key not in ('number', 'faults')} }"
        )
        stage.count(request["kind"])
        before = self._reference.view(request)
        with stage.lock:
            self._request, self._expected, self._actual, self._floor = request, Run(), Run(), ""
            self._has_overlap = False
        expected, actual = self._expected, self._actual
        expected.outcome = outcome_of(self._reference, request)
        if request["kind"] == "message" and expected.outcome["error"] not in MESSAGE_ERRORS:
            raise RuntimeError(f"the generated program is wrong:\n{expected.outcome['trace']}")
        stage.count(f"run ends with {expected.outcome['error'] or 'success'}")
        expected.view = self._reference.view(request)
        start = self._saver.get_tuple(config_of(request))
        self._inject_faults()
        self._until("the run does not end", self._is_idle)
        if actual.is_interrupted:
            actual.is_orphaned = self._head() == self._head_at_crash
            actual.is_taken_over |= not actual.is_orphaned
        self._wake()
        self._until("the run does not end", self._is_idle)
        stage.count("takeover", actual.is_taken_over)
        actual.view = self._observer.view(request)
        labels = agent.version.labels if (agent := self._agent()) and agent.version else {}
        actual.has_failed_outside_nodes = labels.get("status") == "failed" and set(
            actual.view.failed
        ) <= set(before.failed)
        outcome = self._requested.outcomes.get(request["number"])
        is_cut_short = (
            outcome
            and actual.is_interrupted
            and (outcome["is_refusal"] or outcome["error"] == "GraphDrained")
        )
        actual.outcome = None if is_cut_short else outcome
        if self._is_declined(labels) or self._is_locked_out():
            self._retired.add(thread)
            return
        if self._has_overlap:
            self._retired.add(thread)
            if lost := [text for text in self._accepted if text not in actual.view.messages]:
                raise Violation(
                    Invariant.MESSAGES,
                    "erased",
                    f"{lost} was accepted, but the thread is {actual.view}",
                )
        else:
            compare(request, expected, actual)
            self._check_results(start.checkpoint["id"] if start else "")
        if actual.may_repeat or self._has_overlap:
            self._cut_short.add(thread)
        # After a crash, a run that fails still withholds the answers that the crashed run has not
        # sent.
        if (
            "stream" in self._plan
            and thread in self._agents
            and not (actual.view.failed and thread in self._cut_short)
        ):
            readers.check(self._saver, request["thread"], self._agents[thread], actual.view)
            stage.count("stream checked")

    def _check_results(self, start: str) -> None:
        """Check that the history has the writes of each step that has ended since ``start``."""
        # A crash loses late writes.
        if self._request.get("durability") == "exit" or self._actual.may_repeat:
            return
        config: Any = {
            "configurable": {**config_of(self._request)["configurable"], "checkpoint_ns": ""}
        }
        listed = {
            each.checkpoint["id"]: each
            for each in self._saver.list(config)
            if each.checkpoint["id"] > start
        }
        for child in listed.values():
            parent = child.parent_config and listed.get(
                child.parent_config["configurable"]["checkpoint_id"]
            )
            if parent and child.metadata["source"] == "loop":
                read: Any = self._saver.get_tuple(parent.config)
                if not parent.pending_writes or len(read.pending_writes) != len(
                    parent.pending_writes
                ):
                    message = f"the history lacks the writes of step {child.metadata['step']}"
                    raise Violation(Invariant.STATE, "results", message)
        with contextlib.suppress(NotFound):  # the check of the streams reports a wrong agent
            versions = self._saver.agent(self._request["thread"]).versions() if listed else ()
            self._stage.count(
                "carried writes",
                len(listed.keys() & {version.labels.get("carries") for version in versions}),
            )

    def _is_declined(self, labels: Mapping[str, str]) -> bool:
        """Report whether the thread is listed as no longer resumed.

        Raise a violation unless it has a reason for that.
        """
        if (crashes := labels.get("hawser.crashed")) is None:
            return False
        # Claims have expired on a busy machine.
        is_exhausted = crashes.isdecimal() and int(crashes) > MAX_TAKEOVERS
        lacks_context = (
            "context" in self._request
            and not self._rebuilds_context
            and "store_context" not in self._plan
        )
        if not is_exhausted and not (
            lacks_context and "context" in labels.get("hawser.declined", "")
        ):
            raise Violation(
                Invariant.PROGRESS,
                "declined",
                f"no server resumes a thread with the labels {labels}",
            )
        self._stage.count("takeovers exhausted" if is_exhausted else "takeover declined")
        return True

    def _is_locked_out(self) -> bool:
        """Report whether the lock of a killed server has outlasted the wait of the request.

        That can happen on a busy machine.
        """
        outcome, has_killed = (
            self._actual.outcome,
            any(server.is_killed for server in self._servers.values()),
        )
        is_refused = bool(
            outcome and outcome["error"] == "ConcurrentRun" and not self._actual.calls
        )
        return is_refused and has_killed and "writers" in self._plan

    # Faults

    def _inject_faults(self) -> None:
        """Send the request to the server, and inject each fault when the run reaches its call."""
        request, expected = self._request, self._expected
        assert expected.outcome
        faults = list(request.get("faults", []))
        has_renamed = any(
            event.get("change") == "rename" for event in self._plan["events"][: request["number"]]
        )
        # A takeover skips a thread whose next node is not in its graph.
        if has_renamed and request["kind"] != "message":
            faults = []
        # Such a run saves nothing that could survive a crash.
        if request.get("durability") == "exit":
            faults = [
                fault for fault in faults if fault["kind"] in ("drain", "kill-node", "pause-node")
            ]
        self._candidates = sorted(
            expected.calls, key=lambda call: (call["checkpoint"], call["task"])
        )
        self._faults, self._requested, head = faults, self._server, self._head()
        self._aim()
        self._send(self._server, request)
        while self._faults:
            self._until("the run does not end", lambda: self._held or self._is_idle())
            if not (call := self._held):
                break
            fault = self._faults.pop(0)
            if request.get("durability") == "exit" or self._await_save(call, head):
                self._inject(fault, call)
            else:
                self._aim()
                self._release()
        with self._stage.lock:
            self._target = None

    def _aim(self) -> None:
        """Select the call of the next fault."""
        target = None
        if self._faults and self._faults[0]["at"] == "breakpoint":
            target = ("breakpoint",)
        elif self._faults and self._candidates:
            self._candidates = self._candidates[self._faults[0]["at"] % len(self._candidates) :]
            target = key_of(self._candidates[0])
        with self._stage.lock:
            self._target = target

    def _release(self) -> None:
        with self._stage.lock:
            self._held = None
            self._stage.lock.notify_all()

    def _await_save(self, call: Part, head: int) -> bool:
        """Wait for the checkpoint of a call.

        Return False if the call's takeover has lost its claim, and so cannot save it.
        """

        def is_lost() -> bool:
            return bool(call.get("is_takeover") and (agent := self._agent()) and not agent.owner)

        self._until(
            "the run does not save its checkpoint", lambda: self._is_saved(call, head) or is_lost()
        )
        return self._is_saved(call, head)

    def _is_saved(self, call: Part, head: int) -> bool:
        """Report whether LangGraph's background saves have reached the step of a call.

        An earlier crash may lose the request.
        """
        if call["type"] == "breakpoint":
            return True
        config: Any = {
            "configurable": {
                **config_of(self._request)["configurable"],
                "checkpoint_id": call["checkpoint"],
            }
        }
        return self._head() > head and self._saver.get_tuple(config) is not None

    def _inject(self, fault: Part, call: Part) -> None:
        stage, kind, server = self._stage, fault["kind"], self._server
        is_overlap = kind in ("message", "edit")
        # With writers="any", two ordinary runs may erase each other's work, as with other
        # checkpointers.
        if (is_overlap and not (call.get("is_takeover") or "writers" in self._plan)) or (
            kind == "wake" and not self._paused
        ):
            self._aim()
            self._release()
            return
        stage.note(f"  {kind} during {call.get('name', 'the breakpoint')} on {server.name}")
        stage.count(f"fault {kind}")
        if kind in ENDS_SERVER:
            self._end_server(kind, call)
            return
        if is_overlap:
            self._faults.clear()
        self._aim()
        if is_overlap:
            self._overlap(fault)
        elif kind == "wake":
            self._wake()
        elif kind == "kill-node":
            stage.node.kill()
            self._release()
            stage.node.restart()
        else:
            stage.node.pause()
            time.sleep(NODE_PAUSE)  # the server's lease or claim expires
            self._release()
            time.sleep(NODE_PAUSE)
            stage.node.resume()
        if kind == "wake":
            self._release()

    def _end_server(self, kind: str, call: Part) -> None:
        """Kill, pause or drain the server, and start its successor."""
        server = self._server
        with self._stage.lock:
            self._actual.is_interrupted = True
            if self._request.get("durability") != "exit":
                self._floor = call.get("checkpoint", self._floor)
            if kind == "pause":
                self._paused.append(server)
        if kind == "drain":
            server.signal(signal.SIGTERM)
            self._until(f"{server.name} does not drain", lambda: server.is_draining)
            self._release()
            self._until(f"{server.name} does not exit", lambda: server.code is not None)
        else:
            if kind == "kill":
                server.kill()
            else:
                server.signal(signal.SIGSTOP)
            self._release()
        self._head_at_crash = self._head()
        self._aim()
        self._start()

    def _wake(self) -> None:
        """Let the paused servers continue, and wait until their runs have ended."""
        with self._stage.lock:
            servers, self._paused = self._paused, []
        for server in servers:
            self._stage.note(f"  {server.name} continues")
            server.signal(signal.SIGCONT)
            self._stop(server)

    def _overlap(self, fault: Part) -> None:
        """Write to the thread during a call, and release the call.

        The second writer may proceed, wait or be refused.
        """
        stage, number = self._stage, self._request["number"] + OVERLAP_NUMBER
        second = {
            "kind": fault["kind"],
            "topic": "nuts",
            "change": "correct",
            "thread": self._request["thread"],
            "number": number,
        }
        self._accepted = [
            text for text in self._observer.view(second).messages if text.startswith("human: about")
        ]
        self._has_overlap = True
        server = self._start(takes_over=False) if "elsewhere" in fault else self._server
        self._send(server, second)
        with stage.lock:
            is_locked = "writers" in self._plan and fault["kind"] == "message"
            stage.lock.wait_for(
                lambda: number in server.outcomes, LOCKED_WAIT if is_locked else OVERLAP_WAIT
            )
        self._release()
        self._until("the second request does not end", lambda: number in server.outcomes)
        stage.note(
            f"  the second request ends with {server.outcomes[number]['error'] or 'success'}"
        )
        if not server.outcomes[number]["error"]:
            self._accepted.append(f"human: {human_text(second)}")
