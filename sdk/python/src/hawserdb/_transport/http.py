# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The HTTP transport: retries and failover between nodes."""

from __future__ import annotations

import contextlib
import functools
import http.client
import json
import logging
import math
import os
import re
import socket
import ssl
import threading
import time
import weakref
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote, quote_plus, urlencode

from .._base.errors import HawserError, Invalid, OutcomeUnknown, Unavailable, from_problem
from .._base.jitter import with_jitter
from .._base.monotonic import now
from .._base.retry_after import delay_in
from .._base.setting import variable
from .._tasks.waits import Notifier, Wait, block, can_suspend
from . import leader as _leader
from . import pin as _pin
from .clock import TEST_CLOCK, ClusterClock
from .credentials import Credentials
from .endpoint import DEFAULT_URL as DEFAULT_URL
from .endpoint import Endpoint, receive, set_keep_alive, shut_down
from .folder import Folder, Node
from .host import Address
from .http1 import Response, message_of, request_head
from .stream import Stream
from .transfer import CHUNK_SIZE, Transfer

FIRST_ATTEMPT = 2.0  # timeout of the first attempt in seconds
MIN_SOLE_ATTEMPT = 1.0  # its lower bound for a client with one endpoint
LATE_READ_TIMEOUT = 0.25  # seconds for each read of a late response that has begun to arrive
LATE_POLL_INTERVAL = 0.05  # seconds between two checks for a late response
# Throughput of a slow node; determines how long the transfer of a large state may stall.
BYTES_PER_SECOND = 10e6
MANY_IDLE = 64  # idle connections to one node from which long polls prefer that node
RECENT = 1.0  # seconds for which a successful long poll attracts further polls to its node
MIN_BACKOFF, MAX_BACKOFF = 0.05, 1.0
# An attempt that overruns its timeout by this many seconds shows that this process was paused.
OVERRUN = 0.25
# OpenSSL's codes for a certificate that lacks the host name or IP address.
_NAME_MISMATCH = (62, 64)
# Seconds for which an interrupted call waits for a response that may be on its way.
HANG_UP_TIMEOUT = 1.0
REFUSED_WAIT_INTERVAL = 60.0  # min seconds between two warnings of a client about refused waits
_SAVES = ("state/", "append/", "save-")  # the routes of saves begin like this
# The requests whose second execution is harmful, and which no node recognizes as a retry.
_SENT_ONCE = re.compile(r"POST (erase/|undelete/|open/|resolve/|clock/advance$)|DELETE retention$")
# The temporary errors that do not prove that a request had no effect.
_MAYBE_EXECUTED = ("outcome_unknown", "deadline", "canceled")
_UNGUARDED = contextlib.nullcontext()
# A query parameter that needs no escaping.
_PLAIN_FIELD = re.compile(r"[A-Za-z0-9_.~-]*=[A-Za-z0-9_.~-]*")
_PLAIN_PATH = re.compile(r"[A-Za-z0-9_.~/-]*")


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


class Interrupt:
    """Lets another thread end a waiting call early."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock, self._lock = clock, threading.RLock()  # a signal handler may close a watch
        self._socket: socket.socket | None = None
        self._changed = Notifier()
        self.fired = threading.Event()
        self.sent_at = clock()
        """When the last attempt of the call began."""

    def fire(self) -> None:
        """End or prevent the call.

        The call still returns a response that the node had already sent.
        """
        if not self.fired.is_set():
            self.fired.set()
            self._changed.notify()
            if self._shut_down(socket.SHUT_WR):
                # The node cancels a request when its sender hangs up.
                timer = threading.Timer(HANG_UP_TIMEOUT, self._shut_down, [socket.SHUT_RDWR])
                timer.daemon = True
                timer.start()

    def abort(self) -> None:
        """End or prevent the call, without waiting for a response that the node may have sent."""
        self.fired.set()
        self._changed.notify()
        self._shut_down(socket.SHUT_RDWR)

    async def wait(self, seconds: float) -> bool:
        """Wait for the interrupt or for some seconds, and report whether it has fired."""
        return await self._changed.wait_for(self.fired.is_set, seconds)

    @contextlib.contextmanager
    def attempt(self, connection: socket.socket) -> Iterator[None]:
        """Make one attempt interruptible for the duration of a block."""
        with self._lock:
            if self.fired.is_set():
                raise ConnectionAbortedError("the call was interrupted")
            self._socket, self.sent_at = connection, self._clock()
        try:
            yield
        finally:
            with self._lock:
                self._socket = None

    def _shut_down(self, how: int) -> bool:
        with self._lock:
            if self._socket:
                shut_down(self._socket, how)
            return bool(self._socket)


class Transport:
    """Sends requests to nodes, and retries retryable errors until the timeout."""

    def __init__(
        self,
        urls: str,
        *,
        timeout: float,
        credentials: Credentials,
        folder: Folder | None = None,
        cluster: str = "",
    ) -> None:
        """With a folder, ``urls`` is empty: its node provides the only endpoint and the token."""
        self._endpoints = [
            Endpoint(url.strip(), credentials) for url in urls.split(",") if url.strip()
        ]
        if not self._endpoints and not folder:
            raise Invalid(
                f"the URL contains no address; use for example {DEFAULT_URL} or file:agents.hawser"
            )
        for endpoint in self._endpoints:
            endpoint.alternatives = [one.host for one in self._endpoints if one is not endpoint]
        self._folder = folder
        self._node_key = ""
        self._pin = _pin.Pin(cluster)  # unused for a folder, whose token is valid for only one node
        self.is_local = all(endpoint.is_local for endpoint in self._endpoints)
        self._timeout = timeout
        self._credentials = credentials
        self._preferred = 0  # index of the usual endpoint, which changes when it fails
        self._polled = 0, -math.inf  # the endpoint and the time of the last successful long poll
        self._leader = _leader.Leader()
        self._has_response = False  # whether any endpoint has ever sent an HTTP response
        self._refused_wait_logged = -math.inf
        self._closes = 0  # the number of calls of close
        # The close method of each reader, and the id of the process that created it.
        self._readers: dict[weakref.WeakMethod[Callable[[], None]], int] = {}
        self.clock = ClusterClock(self._read_clock)
        weakref.finalize(self, _retire, self._endpoints)

    @property
    def poll_endpoint(self) -> int:
        """The index of the endpoint to which the next long poll is sent first.

        One late renewal changes the usual endpoint. If a thousand polls followed it, their
        handshakes would delay further renewals. So polls stay where their connections pile up.
        """
        index, answered_at = self._polled
        is_recent = time.monotonic() - answered_at < RECENT
        if is_recent and self._endpoints[index].idle_count >= MANY_IDLE:
            return index
        return self._preferred

    def close(self) -> None:
        """End the watches and stream readers, and close the idle connections.

        The transport also stops keeping a folder's node running.
        """
        self._closes += 1
        for method, pid in self._readers.copy().items():
            close = method()
            # A forked child shares the connection with its parent, and must not close it.
            if close and pid == os.getpid():
                close()
        self.disconnect()

    def _warn_of_refused_wait(self, refusal: HawserError) -> None:
        """Log that a node has refused a wait, because the program would only seem to wait."""
        if now() - self._refused_wait_logged >= REFUSED_WAIT_INTERVAL:
            self._refused_wait_logged = now()
            logging.getLogger("hawserdb").warning(
                "a node refuses a wait, so events and messages are delayed; retrying: %s", refusal
            )

    def _read_clock(self, timeout: float | None) -> Answer:
        """Request the node's status, which reports the cluster's time."""
        return self.call("GET", "cluster", timeout=timeout)

    def on_close(self, close: Callable[[], None]) -> None:
        """Make :meth:`close` call a method of a reader, without keeping that reader alive."""
        readers = self._readers
        readers[weakref.WeakMethod(close, lambda method: readers.pop(method, None))] = os.getpid()

    def would_start_node(self) -> bool:
        """Report whether a call would start a folder's node again, because it has stopped."""
        return self._folder is not None and self._folder.has_stopped()

    def disconnect(self) -> None:
        """Close the idle connections, and stop keeping a folder's node running."""
        for endpoint in self._endpoints:
            endpoint.close()
        if self._folder:
            self._folder.close()

    @classmethod
    def from_settings(cls, settings: Mapping[str, Any]) -> Transport:
        """Recreate the transport of another process. Each of its calls needs a ``timeout``."""
        folder = Folder(**settings["folder"]) if "folder" in settings else None
        transport = cls(
            settings["urls"],
            timeout=0,
            credentials=Credentials(**settings["proof"]),
            folder=folder,
            cluster=settings.get("cluster", ""),
        )
        for endpoint in transport._endpoints:
            if known := settings.get("addresses", {}).get(endpoint.url):
                endpoint.host.addresses = [Address(family, tuple(to)) for family, to in known]
        return transport

    def settings(self) -> dict[str, Any]:
        """Return the settings with which another process calls these nodes as this client does."""
        if self._folder:
            return {
                "urls": "",
                "proof": self._credentials.settings(),
                "folder": self._folder.settings(),
            }
        urls = ",".join(endpoint.url for endpoint in self._endpoints)
        return {"urls": urls, "proof": self._credentials.settings(), "cluster": self._pin.value}

    def settings_with_addresses(self) -> dict[str, Any]:
        """Return :meth:`settings` for a process that must not depend on the name server."""
        endpoints = [] if self._folder else self._endpoints
        known = {one.url: sorted(one.host.addresses) for one in endpoints}
        return {**self.settings(), "addresses": known}

    def call(self, method: str, path: str, **options: Any) -> Answer:
        """Do what :meth:`request` does, and block the thread meanwhile."""
        return block(self.request(method, path, **options))

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        body: bytes | str | None = None,
        wait: float = 0,
        write: bool = False,
        timeout: float | None = None,
        attempt: float = FIRST_ATTEMPT,
        stream: float = 0,
        interrupt: Interrupt | None = None,
        retries: bool = True,
        retries_unknown: bool = True,
    ) -> Answer:
        """Send a request, and return the node's response or raise its error.

        ``wait`` is the time for which the node may hold the request. ``write`` means that the
        request has an Idempotency-Key: its retries are counted in a header, and a lost response is
        an unknown outcome. ``attempt`` is the time after which the request is retried. A nonzero
        ``stream`` leaves the body unread, and is the timeout of each read by the caller. An
        interrupted call without a response raises the error of its last attempt. Without
        ``retries``, the error of the first attempt is raised. Without ``retries_unknown``, an
        unknown outcome that a node reports is raised at once.

        A request in ``_SENT_ONCE`` gets the whole timeout, and is repeated only if no node can have
        executed it.

        An explicit ``timeout`` is a deadline. Without it, time spent transferring a state does not
        count, and the timeout is extended once if this process was paused.
        """
        target = _target(path, query)
        if isinstance(body, str):
            body = body.encode("latin-1")
        is_sent_once = bool(_SENT_ONCE.match(f"{method} {path}"))
        credentials = self._credentials.headers()  # a rejection is final if they are still current
        size = len(body or b"") / BYTES_PER_SECOND
        budget = self._timeout if timeout is None else timeout
        end = time.monotonic() + budget + wait + 2 * size
        restores = path == "states" or (method == "GET" and path.startswith(("state/", "diff/")))
        is_transfer = not stream and (restores or len(body or b"") > CHUNK_SIZE)
        is_small_save = write and path.startswith(_SAVES) and body is not None and not is_transfer
        # A load of unknown size could outlast the short attempt at the leader.
        seeks_leader = len(self._endpoints) > 1 and is_small_save and not wait
        # The leader gets one short attempt before the usual endpoint.
        leader = self._leader.index if seeks_leader else None
        # The seconds of that attempt, which shorten the next attempt so that failover takes no
        # longer.
        spent = 0.0
        silences = 0  # the attempts that timed out on an open connection
        overdue: _Exchange | None = None  # the previous attempt, if its request is still open
        attempts, sent, pause, closes = 0, 0, MIN_BACKOFF, self._closes
        expected, may_extend = time.monotonic(), timeout is None
        not_before: dict[int, float] = {}  # for each endpoint that sent Retry-After
        foreign: set[int] = set()  # the endpoints that belong to another cluster
        dialing: set[int] = set()  # the endpoints at which this call has left an unfinished dial
        # The last error that explains more than a later timeout would.
        refusal: HawserError | None = None
        while True:
            pin = self._pin.value
            all_headers = {**self._credentials.headers(), **(headers or {})}
            if self._folder:
                began = time.monotonic()
                all_headers["Authorization"] = (
                    "Bearer " + self._attach(self._folder, bool(write and sent)).token
                )
                if timeout is None:  # starting the node does not count
                    end, expected = (
                        end + time.monotonic() - began,
                        expected + time.monotonic() - began,
                    )
            else:
                is_replaced = (
                    self.is_local
                    and len(foreign) == len(self._endpoints)
                    and not self._pin.is_given
                )
                # A replaced cluster means that `hawser dev` was restarted.
                all_headers[_pin.HEADER] = pin + "; or-newer" if is_replaced else pin
            index = self._next_endpoint(not_before)[0] if not_before else self._preferred
            if wait and not attempts:
                index = self.poll_endpoint
            # A retry gets the full wait again.
            limit = max(end - time.monotonic(), wait + attempt if wait else 0.001)
            stays_open = False
            if len(self._endpoints) > 1:
                limit = min(
                    limit,
                    attempt * 2 ** (attempts // len(self._endpoints)) + wait + 2 * size - spent,
                )
            elif not silences and not self._folder:
                limit = min(limit, _sole_attempt(attempt, budget) + wait + 2 * size)
                # The late response of a waiting call could be outdated by a whole wait.
                stays_open = not (wait or stream or interrupt)
            is_shortcut = False
            if leader is not None and leader != index and limit > 2 * _leader.ATTEMPT:
                index, limit, is_shortcut = leader, _leader.ATTEMPT, True
            leader = None
            if write and sent:
                all_headers["Hawser-Attempt"] = str(sent + 1)
            if is_transfer:
                all_headers["Progress-Id"] = os.urandom(16).hex()
            latest = math.inf if timeout is None else max(end, time.monotonic() + limit)
            exchange, sent_at = (
                _Exchange(self._endpoints[index], limit, stream, latest, interrupt),
                now(),
            )
            exchange.asks_progress = not is_shortcut
            exchange.stays_open = stays_open and not is_sent_once
            exchange.sole_until = end if is_sent_once else None
            exchange.waits = bool(wait or stream) and not is_transfer
            if overdue and not is_transfer:
                exchange.is_needless = functools.partial(overdue.late_result, write, latest)
            try:
                error = await exchange.run(
                    method, target, body, all_headers, max(limit - wait, min(limit, attempt))
                )
                if overdue and not isinstance(error, Answer) and error.retry != "never":
                    error = await overdue.late_result(write, latest) or error
                    exchange.cluster = exchange.cluster or overdue.cluster
            finally:
                if overdue:
                    overdue.close()
            overdue = exchange if exchange.is_open else None
            if exchange.has_left_dial:
                dialing.add(index)
            else:
                dialing.discard(index)
            if isinstance(error, Answer) or error.retry == "never":
                self._close_dials(dialing)
            if closes != self._closes:  # a call that began before close leaves nothing open
                self.disconnect()
            self._pin.update(pin, exchange.cluster)
            expected += limit + exchange.duration
            if timeout is None:
                # A failed transfer still uses up part of the timeout, or the call could retry
                # forever.
                end += max(exchange.duration - self._timeout / 4, 0)
            self._has_response |= isinstance(error, Answer) or error.__cause__ is None
            if isinstance(error, Answer):
                if wait:
                    self._polled = index, time.monotonic()
                self.clock.observe_header(error._fields.get(TEST_CLOCK), sent_at)
                if seeks_leader and self._leader.observe(index, exchange.role):
                    self._search_leader(index, exchange.role, closes)
                return replace(error, _is_retried=True) if sent else error
            is_interrupted = interrupt and interrupt.fired.is_set()
            if error.code == "unauthenticated" and not is_interrupted:
                rejected, credentials = credentials, self._credentials.reloaded_headers()
                if credentials != rejected:
                    continue
            if error.retry == "never" or is_interrupted:
                try:
                    raise error
                finally:
                    del error  # a reference cycle would keep the data of all callers
            sent += exchange.sent and error.retry == "same-id"
            attempts += not is_shortcut
            spent = min(now() - sent_at, limit) if is_shortcut else 0
            self._leader.drop(index)
            if wait and self._polled[0] == index:
                self._polled = index, -math.inf
            if exchange.sent and error.__cause__:
                # Connections usually die together, as when a NAT forgets them. But one silent node
                # is no reason to give up the connections to the others.
                silences += isinstance(error.__cause__, TimeoutError) and not is_shortcut
                for endpoint in self._endpoints if silences > 1 else [self._endpoints[index]]:
                    endpoint.close_idle()
            if error.code == "overloaded" and (wait or stream):
                self._warn_of_refused_wait(error)
            if error.code == "wrong_cluster":
                foreign.add(index)
            is_untrusted = isinstance(error.__cause__, ssl.SSLCertVerificationError)
            if error.code == "wrong_cluster" or is_untrusted:
                refusal = error
            if exchange.delay:
                not_before[index] = time.monotonic() + exchange.delay
            if self._preferred == index:
                self._preferred = self._successor(index)
            if is_sent_once and error.code in _MAYBE_EXECUTED:
                raise self._give_up(error, unknown=True)
            if not retries:
                raise error
            if not retries_unknown and isinstance(error, OutcomeUnknown) and not error.__cause__:
                raise error
            has_tried_all = attempts % len(self._endpoints) == 0 and not is_shortcut
            if has_tried_all or (error.retry == "backoff" and exchange.sent):
                sleep = with_jitter(pause)
                pause = min(2 * pause, MAX_BACKOFF)
            else:
                sleep = 0
            if time.monotonic() >= expected + OVERRUN and may_extend:
                # This process was paused, so the nodes had too little time.
                end, may_extend = (
                    max(end, time.monotonic() + min(self._timeout, attempt) + 2 * size),
                    False,
                )
            _, delay = self._next_endpoint(not_before)
            sleep = max(sleep, delay)
            expected = time.monotonic() + sleep
            if expected >= end:
                exchange.close()
                final = self._give_up(
                    refusal if refusal and error.__cause__ else error, bool(write and sent)
                )
                if delay:  # use up the timeout, so that a caller's own loop does not retry at once
                    await _sleep(max(end - time.monotonic(), 0), interrupt)
                    # transient.retry_after reads this attribute.
                    vars(final)["retry_after"] = max(expected - time.monotonic(), 0)
                raise final
            if not overdue and await _sleep(sleep, interrupt):
                raise error

    def _close_dials(self, dialing: set[int]) -> None:
        """Close the dials that an answered call has left at some endpoints, and the expired ones.

        A call that times out keeps its dials, so that calls with short timeouts can connect too.
        """
        for index in dialing:
            self._endpoints[index].close_one_dial()
        for endpoint in self._endpoints:
            endpoint.close_expired_dials()

    def _search_leader(self, follower: int, role: str, closes: int) -> None:
        """Ask the other endpoints for their roles.

        This runs in the background, so that an unreachable node delays no call.
        """
        wanted = role.replace("follower", "leader")  # a deposed leader reports an earlier term
        probes = {
            index: _Exchange(one, _leader.PROBE_TIMEOUT)
            for index, one in enumerate(self._endpoints)
            if index != follower
        }

        def search() -> None:
            # An ordinary call reports unreadable credentials.
            with contextlib.suppress(HawserError):
                headers = {**self._credentials.headers(), _pin.HEADER: self._pin.value}
                for index, probe in probes.items():
                    if closes != self._closes:
                        return
                    block(
                        probe.run("HEAD", "/v1/openapi.json", None, headers, _leader.PROBE_TIMEOUT)
                    )
                    if probe.has_left_dial:
                        self._close_dials({index})
                    if probe.role == wanted:
                        self._leader.index = index
                        return

        # The process is exiting, or has reached its thread limit.
        with contextlib.suppress(RuntimeError):
            threading.Thread(target=search, name="hawserdb leader", daemon=True).start()

    def _attach(self, folder: Folder, unknown: bool) -> Node:
        """Return the folder's running node, and make it the endpoint.

        ``unknown`` means that a write was already sent.
        """
        try:
            node = folder.node()
        except HawserError as error:
            if unknown:
                raise self._give_up(error, unknown) from error
            raise
        if self._node_key != node.key:
            old, self._endpoints[:] = self._endpoints[:], [Endpoint(node.url, self._credentials)]
            self._node_key = node.key
            _retire(old)
        return node

    def _successor(self, index: int) -> int:
        """Return the endpoint to use after a failure at ``index``."""
        count = len(self._endpoints)
        for step in range(1, count):
            if self._endpoints[(index + step) % count].has_late_connection():
                return (index + step) % count
        return (index + 1) % count

    def _next_endpoint(self, not_before: Mapping[int, float]) -> tuple[int, float]:
        """Return the first endpoint to be available, and the seconds left of its Retry-After."""
        moment, best, count = time.monotonic(), self._preferred, len(self._endpoints)
        delays = {
            index % count: max(not_before.get(index % count, moment) - moment, 0)
            for index in range(best, best + count)
        }
        return min(delays.items(), key=lambda item: item[1])

    def _diagnose(self, cause: BaseException | None) -> str:
        """Return advice if a failed request points to a wrong setting, or an empty string."""
        if self._folder:
            return ""
        if isinstance(cause, ssl.SSLCertVerificationError):
            if cause.verify_code in _NAME_MISMATCH:
                return (
                    "the node's certificate does not list this host; "
                    "use a name that it lists, or add the name to it"
                )
            return (
                "the node's certificate is not trusted; "
                "check its expiry, and set $HAWSER_TLS_CA to the cluster's CA file"
            )
        is_not_http = isinstance(cause, ConnectionResetError | http.client.BadStatusLine)
        if is_not_http and not self._has_response:
            return (
                "the address sent no HTTP response; "
                "$HAWSER_URL needs the HTTP port (7480), not the gRPC port (7420)"
            )
        is_default = [endpoint.url for endpoint in self._endpoints] == [DEFAULT_URL]
        if is_default and variable("HAWSER_ENDPOINTS") and not variable("HAWSER_URL"):
            return (
                "$HAWSER_ENDPOINTS applies only to Go and the command line; "
                "set $HAWSER_URL to the nodes' HTTP port (7480)"
            )
        return ""

    def _give_up(self, error: HawserError, unknown: bool) -> HawserError:
        diagnosis = self._diagnose(error.__cause__)
        if unknown:
            detail = f"{error.detail}: {diagnosis}" if diagnosis else error.detail
            final: HawserError = OutcomeUnknown(
                f"{detail}; an earlier attempt may have been executed"
            )
        elif isinstance(error, OutcomeUnknown) or (type(error) is Unavailable and error.__cause__):
            nodes = ", ".join(endpoint.url for endpoint in self._endpoints)
            advice = diagnosis or (
                f"the node of {self._folder.url} does not respond; see node.log in the folder"
                if self._folder
                else "no node answers; is the cluster running? Set $HAWSER_URL to its nodes "
                "or to a folder such as "
                "file:agents.hawser, or start a cluster with `hawser dev` or `python -m "
                f"hawserdb.dev`; tried {nodes}"
            )
            final = Unavailable(f"{error.detail}: {advice}")
        else:
            return error
        final.__cause__, final.reason_code = error.__cause__, error.reason_code
        return final


def _sole_attempt(attempt: float, timeout: float) -> float:
    """Return the seconds after which a client with one endpoint tries a new connection.

    The node may only be slow, so the retry keeps most of the call's timeout.
    """
    return max(min(attempt, timeout / 3), timeout / 10, MIN_SOLE_ATTEMPT)


def _retire(endpoints: list[Endpoint]) -> None:
    for endpoint in endpoints:
        endpoint.retire()


def _target(path: str, query: Mapping[str, Any] | None) -> str:
    """Return the path and the query of a request."""
    target = "/v1/" + (path if _PLAIN_PATH.fullmatch(path) else quote(path, safe="/"))
    return f"{target}?{query_string(query)}" if query else target


def query_string(query: Mapping[str, Any]) -> str:
    """Encode query parameters. urllib is slow, so it gets only the parts that need escaping."""
    fields = []
    for key, value in query.items():
        if type(value) not in (str, int) or type(key) is not str:
            fields.append(urlencode({key: value}, doseq=True))
        else:
            fields.append(
                text
                if _PLAIN_FIELD.fullmatch(text := f"{key}={value}")
                else f"{quote_plus(key)}={quote_plus(str(value))}"
            )
    return "&".join(filter(None, fields))


async def _sleep(seconds: float, interrupt: Interrupt | None) -> bool:
    """Sleep, and report whether the interrupt has fired."""
    if interrupt:
        return await interrupt.wait(seconds)
    if await can_suspend():
        await Wait(seconds)
    else:
        time.sleep(seconds)
    return False


class _Exchange:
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
        """Return the node's successful response, its error, or the error that prevented both."""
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
        except (BlockingIOError, TimeoutError, ssl.SSLWantReadError):
            return None
        except (OSError, http.client.HTTPException):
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
                self._transfer = Transfer(
                    sock, self._limit, self._end, lambda limit: self._idle_time(headers, limit)
                )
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
        except (BrokenPipeError, ConnectionResetError):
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
            _Exchange(self._endpoint, limit).run(
                "GET", "/v1/progress/" + headers["Progress-Id"], None, credentials, limit
            )
        )
        try:
            return float(answer.json()["still_ms"]) / 1000 if isinstance(answer, Answer) else None
        except (ValueError, TypeError, KeyError):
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
        if answer.status == 503 and "hawser-error" in answer._fields and delay <= MAX_BACKOFF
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
    text = answer.body[:200].decode("utf-8", "replace")
    return OutcomeUnknown(
        f"status {answer.status} from a server that is not a Hawser node: {text!r}"
    )
