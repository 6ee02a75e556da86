# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The HTTP transport: retries and failover between nodes."""

from __future__ import annotations

import contextlib
import functools
import http.client
import logging
import math
import os
import re
import ssl
import threading
import time
import weakref
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import quote, quote_plus, urlencode

from .._base.errors import HawserError, Invalid, OutcomeUnknown, Unavailable
from .._base.jitter import with_jitter
from .._base.monotonic import now
from .._base.setting import variable
from .._tasks.waits import Wait, block, can_suspend
from . import leader as _leader
from . import pin as _pin
from .clock import TEST_CLOCK, ClusterClock
from .credentials import Credentials
from .endpoint import DEFAULT_URL as DEFAULT_URL
from .endpoint import Endpoint
from .exchange import Answer, Exchange
from .folder import Folder, Node
from .host import Address
from .interrupt import Interrupt
from .transfer import CHUNK_SIZE

FIRST_ATTEMPT = 2.0  # timeout of the first attempt in seconds
MIN_SOLE_ATTEMPT = 1.0  # its lower bound for a client with one endpoint
# Throughput of a slow node; determines how long the transfer of a large state may stall.
BYTES_PER_SECOND = 10e6
MANY_IDLE = 64  # idle connections to one node from which long polls prefer that node
RECENT = 1.0  # seconds for which a successful long poll attracts further polls to its node
MIN_BACKOFF, MAX_BACKOFF = 0.05, 1.0
# An attempt that overruns its timeout by this many seconds shows that this process was paused.
OVERRUN = 0.25
# OpenSSL's codes for a certificate that lacks the host name or IP address.
_NAME_MISMATCH = (62, 64)
REFUSED_WAIT_INTERVAL = 60.0  # min seconds between two warnings of a client about refused waits
_SAVES = ("state/", "append/", "save-")  # the routes of saves begin like this
# The requests whose second execution is harmful, and which no node recognizes as a retry.
_SENT_ONCE = re.compile(r"POST (erase/|undelete/|open/|resolve/|clock/advance$)|DELETE retention$")
# The temporary errors that do not prove that a request had no effect.
_MAYBE_EXECUTED = ("outcome_unknown", "deadline", "canceled")
# A query parameter that needs no escaping.
_PLAIN_FIELD = re.compile(r"[A-Za-z0-9_.~-]*=[A-Za-z0-9_.~-]*")
_PLAIN_PATH = re.compile(r"[A-Za-z0-9_.~/-]*")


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
        overdue: Exchange | None = None  # the previous attempt, if its request is still open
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
                Exchange(self._endpoints[index], limit, stream, latest, interrupt),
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
            index: Exchange(one, _leader.PROBE_TIMEOUT)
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
