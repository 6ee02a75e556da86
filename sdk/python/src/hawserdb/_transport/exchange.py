# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One attempt of a call: a request to one node, and its response."""

from __future__ import annotations

import contextlib
import functools
import http.client
import json
import math
import socket
import ssl
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .._base.errors import HawserError, OutcomeUnknown, Unavailable, from_problem
from .._base.retry_after import delay_in
from .._tasks.waits import block
from . import leader as _leader
from .endpoint import Endpoint, receive, set_keep_alive
from .http1 import Response, message_of, request_head
from .interrupt import Interrupt
from .places import Place
from .stream import Stream
from .transfer import CHUNK_SIZE, Transfer

LATE_READ_TIMEOUT = 0.25  # seconds for each read of a late response that has begun to arrive
LATE_POLL_INTERVAL = 0.05  # seconds between two checks for a late response
USUAL_DELAY = 1.0  # seconds in the Retry-After of a node that is unavailable
_UNGUARDED = contextlib.nullcontext()


@dataclass
class Answer:
    """The response of a node."""

    status: int
    _lines: Sequence[str]
    # The headers by their names in lower case; much cheaper to read than ``headers``.
    _fields: Mapping[str, str]
    body: bytes
    stream: Stream | None = None
    # Whether an earlier attempt has an unknown outcome, and so may still reach a node.
    _is_retried: bool = False

    @functools.cached_property
    def headers(self) -> http.client.HTTPMessage:
        """The headers."""
        return message_of(self._lines)

    def json(self) -> Any:
        """Return the body as JSON."""
        return json.loads(self.body) if self.body else None


class Exchange:
    """One request and its response. ``sent`` is true if the node may have received the request."""

    def __init__(
        self,
        endpoint: Endpoint,
        limit: float,
        stream: float = 0,
        end: float = math.inf,
        interrupt: Interrupt | None = None,
    ) -> None:
        self._endpoint, self._limit, self._stream, self._end, self._interrupt = (
            endpoint,
            limit,
            stream,
            end,
            interrupt,
        )
        self._generation = endpoint.generation
        self._transfer: Transfer | None = None
        self._unanswered: tuple[socket.socket, Response] | None = None
        self.stays_open = False  # whether a timeout leaves the request open, until close is called
        # For a request that is sent only once: the time until which it waits for its response.
        self.sole_until: float | None = None
        self._late: Answer | HawserError | None = None
        # Returns a true value once an earlier attempt has decided the call.
        self.is_needless: Callable[[], Awaitable[object]] | None = None
        self.place: Place | None = None  # set if the limit on large transfers applies
        self.waits = False  # whether the node may stay silent for long
        self.has_left_dial = False  # whether the attempt timed out while it was connecting
        self.sent = False
        self.asks_progress = True  # false if the attempt is too short for a second request
        self.cluster: str | None = None  # the cluster that the response names
        self.role = ""  # the role that a successful response reports
        self.delay = 0.0  # seconds that an error response asks the caller to wait
        self.duration = 0.0  # seconds during which the transfer of a state made progress

    async def run(
        self,
        method: str,
        target: str,
        body: bytes | None,
        headers: Mapping[str, str],
        connect_timeout: float,
    ) -> Answer | HawserError:
        """Return the node's successful response, its error, or the error that prevented both.

        Raise NoPlace instead of reading a large response that exceeds the limit on transfers.
        """
        head = request_head(
            method, target, self._endpoint.authority, headers, None if body is None else len(body)
        )
        try:
            guard = self._interrupt.attempt if self._interrupt else None
            if self.sole_until is None:
                sock = self._endpoint.acquire(connect_timeout, guard)
            else:
                sock = self._endpoint.acquire_new(connect_timeout, guard)
                self._limit = max(self.sole_until - time.monotonic(), LATE_READ_TIMEOUT)
            answer = await self._exchange(sock, Response(method), head, body or b"", headers)
        except (OSError, http.client.HTTPException, UnicodeError) as cause:
            # A host name such as "a..b" causes UnicodeError.
            kind = OutcomeUnknown if self.sent else Unavailable
            self.has_left_dial = isinstance(cause, TimeoutError) and not self.sent
            error = kind(
                f"{method} {self._endpoint.url}{target}: {str(cause) or type(cause).__name__}"
            )
            error.__cause__ = cause
            return error
        return self._result_of(answer)

    @property
    def is_open(self) -> bool:
        """Whether the request has timed out, but can still receive its response."""
        return self._unanswered is not None

    async def late_result(self, write: bool, end: float) -> Answer | HawserError | None:
        """Return the response that has arrived since the timeout, if it decides the call.

        The rejection of a write decides nothing, because its retry may have been executed.
        """
        if not self._unanswered:
            return self._late
        sock, response = self._unanswered
        try:
            while not response.is_complete:
                if time.monotonic() > end + LATE_READ_TIMEOUT:
                    return None
                limit = LATE_READ_TIMEOUT if response.status else 0
                sock.settimeout(limit)
                response.feed(await receive(sock, limit))
        except BlockingIOError, TimeoutError, ssl.SSLWantReadError:
            return None
        except OSError, http.client.HTTPException:
            self.close()
            return None
        self.close()
        answer = Answer(response.status, response.lines, response.fields, response.take())
        result = self._result_of(answer)
        is_final = isinstance(result, Answer) or (result.retry == "never" and not write)
        self._late = result if is_final else None
        return self._late

    def close(self) -> None:
        """End the request, if it is still open."""
        if self._unanswered:
            self._unanswered[0].close()
            self._unanswered = None

    def _result_of(self, answer: Answer) -> Answer | HawserError:
        self.cluster = answer._fields.get("cluster-id")
        if _is_result(answer):
            self.role = answer._fields.get(_leader.HEADER, "")
            return answer
        self.delay = _delay_of(answer)
        return _error_of(answer)

    async def _exchange(
        self,
        sock: socket.socket,
        response: Response,
        head: bytes,
        body: bytes,
        headers: Mapping[str, str],
    ) -> Answer:
        is_sent = False
        try:
            sock.settimeout(self._limit)
            if self.waits:
                set_keep_alive(sock, True)
            self.sent = True
            if "Progress-Id" in headers:
                query_idle = functools.partial(self._idle_time, headers)
                self._transfer = Transfer(sock, self._limit, self._end, query_idle, self.place)
            with self._interrupt.attempt(sock) if self._interrupt else _UNGUARDED:
                is_sent = self._send(sock, head, body)
                if self.is_needless:
                    response.feed(await self._receive_unless(sock, self.is_needless))
                while not response.status:
                    response.feed(
                        self._transfer.receive()
                        if self._transfer
                        else await receive(sock, self._limit)
                    )
            if self._stream and response.status == 200:
                return Answer(
                    200, response.lines, response.fields, b"", Stream(sock, response, self._stream)
                )
            while not response.is_complete:
                if self.place and not self.place.is_admitted and response.known_size() > CHUNK_SIZE:
                    self.place.require()
                response.feed(
                    self._transfer.receive() if self._transfer else await receive(sock, self._limit)
                )
        except TimeoutError:
            if self.stays_open and is_sent:
                self._unanswered = sock, response
            else:
                sock.close()
            raise
        except BaseException:
            # Also after KeyboardInterrupt, the next call on this connection would read this call's
            # response.
            sock.close()
            raise
        finally:
            if self._transfer:
                # Clearing _transfer ends a reference cycle.
                self.duration, self._transfer = self._transfer.duration, None
        is_interrupted = self._interrupt and self._interrupt.fired.is_set()
        if is_sent and response.keeps_alive and not is_interrupted:
            if self.waits:
                set_keep_alive(sock, False)
            self._endpoint.release(sock, self._generation)
        else:
            sock.close()
        return Answer(response.status, response.lines, response.fields, response.take())

    async def _receive_unless(
        self, sock: socket.socket, is_needless: Callable[[], Awaitable[object]]
    ) -> bytes:
        """Return the first bytes of the response, or fail as soon as it is needless."""
        end = time.monotonic() + self._limit
        sock.settimeout(LATE_POLL_INTERVAL)
        try:
            while True:
                try:
                    return await receive(sock, LATE_POLL_INTERVAL)
                except TimeoutError:
                    if time.monotonic() >= end or await is_needless():
                        raise
        finally:
            sock.settimeout(self._limit)

    def _send(self, sock: socket.socket, head: bytes, body: bytes) -> bool:
        """Send a request, and report whether all of it was sent."""
        try:
            if self._transfer and len(body) > CHUNK_SIZE:
                sock.sendall(head)
                self._transfer.send(body)
            else:
                sock.sendall(head + body)
        except BrokenPipeError, ConnectionResetError:
            # A node that rejects a request may respond and close the connection before it has read
            # the body.
            return False
        return True

    def _idle_time(self, headers: Mapping[str, str], limit: float) -> float | None:
        """Ask the node for how many seconds the request has been idle.

        Return None if the node does not report it.
        """
        if not self.asks_progress:
            return None
        credentials = {name: value for name, value in headers.items() if name == "Authorization"}
        answer = block(
            Exchange(self._endpoint, limit).run(
                "GET", "/v1/progress/" + headers["Progress-Id"], None, credentials, limit
            )
        )
        try:
            return float(answer.json()["still_ms"]) / 1000 if isinstance(answer, Answer) else None
        except ValueError, TypeError, KeyError:
            return None


_CONTENT_TYPES = ("application/json", "application/vnd.hawser.parts", "text/event-stream")


def _is_result(answer: Answer) -> bool:
    """Report whether a response is a node's successful result, not an error or a proxy's page."""
    if answer.status in (204, 304):
        return True
    return answer.status < 300 and (
        "hawser-seen" in answer._fields or answer._fields.get("content-type") in _CONTENT_TYPES
    )


def _delay_of(answer: Answer) -> float:
    """Return the seconds that an error response asks the caller to wait."""
    delay = delay_in(answer._fields) or 0
    # A node sends "Retry-After: 1" with every 503, although most elections end sooner.
    return (
        0
        if answer.status == 503 and "hawser-error" in answer._fields and delay <= USUAL_DELAY
        else delay
    )


def _error_of(answer: Answer) -> HawserError:
    """Return the error in a response.

    A response without an error code comes from a proxy in front of the node.
    """
    try:
        problem = json.loads(answer.body)
        if isinstance(problem, dict) and "code" in problem and "retry" in problem:
            return from_problem({**problem, "seen": answer._fields.get("hawser-seen")})
    except ValueError:
        pass
    code, _, rest = answer._fields.get("hawser-error", "").partition("; retry=")
    if rest:  # the response to HEAD has no body
        return from_problem({"code": code, "retry": rest})
    if answer.status == 307 and "cluster-id" in answer._fields:
        # A node redirects an unknown route if it has routes below that path.
        return from_problem({"code": "unimplemented", "detail": "this node has no such route"})
    text = answer.body[:200].decode("utf-8", "replace")
    return OutcomeUnknown(
        f"status {answer.status} from a server that is not a Hawser node: {text!r}"
    )
