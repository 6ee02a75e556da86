# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Follows a run in either protocol while processes fail, and checks what a page would show."""

from __future__ import annotations

import collections
import contextlib
import http.client
import json
import socket
import threading
from collections.abc import Collection

from model.graphs.application import View
from model.graphs.grammar import Part
from model.graphs.kit import SECRET
from model.invariants import Invariant, Violation
from model.server.states import messages_of, text_of
from model.server.users import User

# Seconds before a reader leaves a process without heartbeats, and before it reconnects.
SILENCE, RETRY = 15, 0.05
CHANNELS = ["values", "messages", "lifecycle", "input"]
STALE = 9999  # the world's response to a paused worker, which a model includes in its text


class Reader(threading.Thread):
    """A client that reconnects after its last event. ``since`` is None in the run protocol."""

    def __init__(self, user: User, thread: str, run_id: str, since: int | None) -> None:
        super().__init__(daemon=True)
        self._user, self._path, self._run_id = user, f"/threads/{thread}", run_id
        self._subscribes, self._seq = since is not None, since or 0
        # The data of the root graph's events, by their names.
        self._events = collections.defaultdict[str, list](list)
        self._received = bytearray()
        self._connection, self._has_ended = user.deployment.connection(), threading.Event()
        self.start()

    def run(self) -> None:
        while not self._has_ended.wait(RETRY):
            self._connection = self._user.deployment.connection(SILENCE)
            with (
                contextlib.closing(self._connection),
                contextlib.suppress(OSError, http.client.HTTPException),
            ):
                self._read()
                return

    def reconnect(self) -> None:
        if connected := self._connection.sock:
            with contextlib.suppress(OSError):
                connected.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._has_ended.set()
        while self.is_alive():
            self.reconnect()
            self.join(RETRY)

    def inspect(self) -> None:
        """Search all received bytes for the other user's secret."""
        self._user.inspect(
            f"the stream of run {self._run_id}", self._received.decode(errors="replace")
        )

    def _read(self) -> None:
        if self._subscribes:
            body = json.dumps({"channels": CHANNELS, "since": self._seq})
            self._connection.request(
                "POST", f"{self._path}/stream/events", body, self._user.headers
            )
        else:
            headers = {**self._user.headers, "Last-Event-ID": str(self._seq)}
            self._connection.request(
                "GET", f"{self._path}/runs/{self._run_id}/stream", headers=headers
            )
        response, rest = self._connection.getresponse(), b""
        if response.status == http.HTTPStatus.SERVICE_UNAVAILABLE:
            raise ConnectionError
        while not self._has_ended.is_set() and (data := response.read1()):
            self._received += data
            *frames, rest = (rest + data).split(b"\n\n")
            for frame in frames:
                if not frame.startswith(b":"):
                    self._add(dict(line.split(": ", 1) for line in frame.decode().splitlines()))

    def _add(self, frame: Part) -> None:
        self._seq, name, data = int(frame["id"]), frame["event"], json.loads(frame["data"])
        if self._subscribes:
            if self._run_id not in data["event_id"] or data["params"]["namespace"]:
                return
            data = data["params"]["data"]
        self._events[name].append(data)
        if name == "lifecycle" and data["event"] != "running":
            self._has_ended.set()

    def check(self, view: View, kinds: Collection[str], *, has_failed: bool) -> None:
        """Compare the events of an ended run with its saved state.

        ``kinds`` are those of the graph's parts.
        """

        def require(is_true: object, check: str, message: str) -> None:
            if not is_true:
                raise Violation(Invariant.STREAMS, check, f"{message}; the thread is {view}")

        events, is_complete = self._events, not (view.next or view.questions or has_failed)
        states = [values["messages"] for values in events["values"] if "messages" in values]
        errors = events["error"] + [
            each for each in events["lifecycle"] if each["event"] == "failed"
        ]
        require(len(errors) == has_failed, "errors", f"the reader has the errors {errors}")
        require(
            f"event {STALE}" not in str(events),
            "stale",
            "the reader has the text of a former worker",
        )
        # That mode ignores nostream.
        public = {name: data for name, data in events.items() if not name.startswith("events")}
        require(
            "pii" in kinds or SECRET not in str(public),
            "private",
            "the reader has the text of a private model",
        )
        # A state includes the finished tasks of an open step.
        if is_complete or not (has_failed or "parallel" in kinds):
            shown = messages_of({"messages": states[-1]}) if states else []
            require(shown == view.messages, "text", f"the reader shows {shown}")
        if not self._subscribes:
            tokens = collections.Counter(
                (each["id"], text_of(each))
                for each, _ in events["messages"]
                if "Chunk" in each["type"]
            )
            repeated = [text for (_, text), count in tokens.items() if text and count > 1]
            require(not repeated, "repeated", f"the reader has these tokens twice: {repeated}")
            return
        asked = sorted(str(each["value"]) for each in events["input.requested"])
        require(
            has_failed or asked == view.questions,
            "questions",
            f"the reader has the questions {asked}",
        )
        discards_answers = {"draft", "flaky"}.intersection(kinds)  # even without a crash
        if (is_complete or has_failed) and not discards_answers:
            # The React hook keeps a streamed message until one state contains it and a later state
            # does not.
            started = {
                each["id"] for each in events["messages"] if each["event"] == "message-start"
            }
            left = started - {message["id"] for state in states for message in state}
            require(
                not left, "partial", f"the reader keeps {len(left)} messages that were never saved"
            )
