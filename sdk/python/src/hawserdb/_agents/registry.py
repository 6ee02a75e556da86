# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Registers and calls load-balanced services.

Records, loads and routing by key are compatible with Go's client/registry.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import datetime
import functools
import hashlib
import inspect
import logging
import math
import os
import random
import shlex
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any, TypeVar, cast
from urllib.parse import quote, unquote

from .._base.errors import (
    Busy,
    Corrupt,
    Fenced,
    HawserError,
    Invalid,
    NotFound,
    OwnershipLost,
    Unavailable,
    VersionGone,
)
from .._base.version import moment
from .._leases.hold import Hold, held
from .._store.agent import Client, Owned
from .._tasks.calls import (
    CallPolicy,
    Future,
    Work,
    as_task,
    in_thread,
    is_permanent,
    on_loop,
    on_thread,
    result_of,
)

T = TypeVar("T")
log = logging.getLogger("hawserdb")

SCHEMA = "hawser.registry/1"
MAX_ADDRESS, MAX_LABELS, MAX_SHED, MAX_PROBLEM = 1 << 10, 16 << 10, 10, 64
# Seconds between two reports of an instance, and between two refreshes of a caller's list.
REFRESH_INTERVAL = 1.0
SWEEP_AFTER = datetime.timedelta(days=1)  # the age at which a dead instance's record is deleted
CHECK_TIMEOUT = 10.0  # seconds after which a check that has not returned counts as failed
REFRESH_WAIT = 0.25  # seconds that a call waits for a refresh before it uses the cached list
MIN_EJECTION, MAX_EJECTION = 1.0, 30.0
MAX_TRIES = 3  # instances per attempt
MIN_HEDGE, FIRST_HEDGE, HEDGE_FACTOR = 1.0, 2.0, 4


@dataclasses.dataclass(frozen=True)
class Instance:
    """A registered instance of a service."""

    name: str
    address: str
    labels: Mapping[str, str]
    load: float = 0
    """The load that the instance last reported."""
    health: str = "unknown"
    """``"healthy"``, ``"degrading"``, ``"unhealthy"`` or ``"unknown"``."""
    _fence: str = dataclasses.field(default="", repr=False)
    _shed: int = dataclasses.field(default=0, repr=False)


class Registration:
    """Keeps an instance registered, on a dedicated thread."""

    def __init__(
        self,
        db: Client,
        service: str,
        address: str,
        labels: Mapping[str, str],
        load: Callable[[], float] | None,
        check: Callable[[], object] | None,
        ttl: float,
    ) -> None:
        if not all(isinstance(text, str) for text in (address, *labels, *labels.values())):
            raise TypeError(
                'the address and the labels of an instance must be strings, such as "10.0.0.7:8080"'
            )
        if inspect.iscoroutinefunction(check):  # an unawaited coroutine would never fail
            raise TypeError("check is a coroutine function; use AsyncHawser.register")
        is_address_valid = 0 < len(address.encode()) <= MAX_ADDRESS
        if not is_address_valid or len("".join((*labels, *labels.values())).encode()) > MAX_LABELS:
            raise Invalid(
                f"an instance requires an address of at most {MAX_ADDRESS} bytes, "
                f"and labels of at most {MAX_LABELS} bytes"
            )
        self._db, self._service, self._load, self._check, self._ttl = (
            db,
            service.removesuffix("/"),
            load,
            check,
            ttl,
        )
        self._name = f"{self._service}/{quote(db.instance, safe='$&+=:@')}"
        shed = os.environ.get("HAWSER_SHED", "")
        self._record = {
            "address": address,
            "labels": dict(labels),
            "shed": min(int(shed), MAX_SHED) if shed.isdecimal() else 0,
        }
        self._measured: tuple[float, dict[str, Any]] = (time.monotonic(), {})
        self._tried, self._stopped = threading.Event(), threading.Event()
        self._error: HawserError | None = None
        self._own: Owned | None = None
        self._hold: Hold | None = None

    def start(self) -> None:
        """Start registering, and return after the first attempt.

        Raise its error if a retry cannot succeed.
        """
        threading.Thread(target=self._run, name="hawserdb registration", daemon=True).start()
        self._tried.wait()
        if self._error:
            raise self._error

    def stop(self) -> None:
        """Deregister the instance, without waiting for a hung check."""
        if self._own:
            # On failure, a later instance deletes the record.
            with contextlib.suppress(HawserError):
                self._own.delete()
        self._stopped.set()
        if self._hold:
            self._hold.release()

    def _run(self) -> None:
        while not self._stopped.is_set():
            try:
                self._serve()
            except HawserError as error:
                if self._stopped.is_set():
                    return
                is_claim_error = isinstance(error, (OwnershipLost, Fenced, Busy))
                if error.retry == "never" and not is_claim_error and not self._tried.is_set():
                    if error.code == "permission_denied":
                        # The suggested grant must also cover the next process.
                        before, _, after = error.detail.rpartition(
                            self._name.removeprefix(self._service)
                        )
                        error.detail = before + after
                    self._error = error
                    return
                log.warning("%r is not registered, retrying: %s", self._name, error)
            finally:
                self._tried.set()
            self._stopped.wait(REFRESH_INTERVAL / 2)

    def _serve(self) -> None:
        """Register the instance, and update its report until the claim ends."""
        self._hold = hold = Hold(self._db, "claims", self._name, self._ttl, {})
        hold._report = self._report
        # A killed instance with this name holds the claim for one TTL.
        with held(hold, self._ttl + 2):
            if self._stopped.is_set():
                return
            own = Owned(self._db, hold)
            own.save(self._record, schema=SCHEMA)
            self._own = own
            self._tried.set()
            in_thread(self._sweep)
            while not self._stopped.is_set():
                self._measured = (time.monotonic(), self._measure())
                self._stopped.wait(REFRESH_INTERVAL)
                hold.check()

    def _measure(self) -> dict[str, Any]:
        try:
            load = float(self._load()) if self._load else math.nan
            problem = "the health check failed" if self._check and self._check() is False else ""
        except Exception as error:
            return {
                "problem": f"{type(error).__name__}: {error}"[:MAX_PROBLEM]
                .encode(errors="replace")
                .decode()
            }
        return {"problem": problem, "metrics": {"load": load} if math.isfinite(load) else {}}

    def _report(self) -> dict[str, Any]:
        at, measured = self._measured
        late = (
            {"problem": "the health check timed out"}
            if time.monotonic() > at + CHECK_TIMEOUT
            else {}
        )
        return {"steps": 0, "waiting": True, **measured, **late}

    def _sweep(self) -> None:
        """Delete the old records of killed instances, unless retention is paused."""
        status = functools.cache(lambda: self._db._transport.call("GET", "cluster").json())
        for info in self._db.agents(self._service + "/"):
            version = info.version
            if not version or version.schema != SCHEMA or info.owner:
                continue
            if "retention_paused_until" in status():
                return
            if moment(status()["machine_time"]) - version.created_at > SWEEP_AFTER:
                with (
                    contextlib.suppress(HawserError),
                    self._db.agent(info.name).claim(timeout=0) as own,
                ):
                    own.delete()


class Service:
    """A client that calls the healthy instances of a service.

    All threads and tasks can share it, and it needs no closing.
    """

    def __init__(self, db: Client, name: str, policy: CallPolicy) -> None:
        self.name = name.removesuffix("/")
        self._db, self._policy = db, policy
        self._lock = threading.Lock()  # guards the fields below
        self._known: list[Instance] | None = None
        self._last_error: HawserError | None = None
        self._refreshing: Future | None = None
        self._refreshed_at = -math.inf
        # The end and the duration of each ejection, by the instance's name and fence.
        self._ejected: dict[str, tuple[float, float]] = {}
        self._calls: collections.Counter[str] = collections.Counter()
        self._times: collections.deque[float] = collections.deque(maxlen=20)

    def instances(self) -> list[Instance]:
        """List the registered instances.

        Returns:
            The instances, in the order of their names. While the cluster is unavailable, the last
            known list.
        """
        return on_thread(self._list(math.inf))

    def call(self, function: Callable[[Instance], T], *, key: str | None = None) -> T:
        """Call a function with an instance, and retry with another instance if the call fails.

        Args:
            function: Makes the request to the :class:`Instance` that it receives.
            key: Calls with the same key get the same instance, in all languages. Without a key, the
                less busy of two instances is chosen.

        Returns:
            The result of ``function``.

        Raises:
            CallFailed: No attempt succeeded. Permanent errors are raised unchanged; see
                :class:`CallPolicy`.
        """
        start = lambda instance: self._policy._start(functools.partial(function, instance))  # noqa: E731
        return cast("T", on_thread(self._policy._work(lambda end: self._attempt(start, key, end))))

    def _attempt(
        self, start: Callable[[Instance], Future], key: str | None, end: float
    ) -> Work[Any]:
        """Try up to three instances.

        Start the next when one fails, or when one is slow and the call is idempotent.
        """
        instances = yield from self._list(end)
        policy, running = self._policy, dict[Future, tuple[Instance, float]]()
        tries, due = 0, -math.inf
        command = shlex.join(
            ["hawser", "agent", "claims", *(["--"] if self.name.startswith("-") else []), self.name]
        )
        failure: Exception = _NoInstance(
            f"service {self.name!r} has no registered instance; see: {command}"
        )
        try:
            while True:
                for future in [future for future in running if future.done()]:
                    instance, began = running.pop(future)
                    try:
                        result = result_of(future)
                    except Exception as error:
                        self._ended(instance, is_healthy=is_permanent(error))
                        if is_permanent(error) or not policy._may_repeat(error):
                            raise
                        failure, due = error, -math.inf
                    else:
                        self._ended(instance, is_healthy=True, took=time.monotonic() - began)
                        # Instances that were called earlier count as too slow.
                        end = min(end, began)
                        return result
                left = policy._time_left(end)
                may_ask = bool(instances) and tries < MAX_TRIES
                if may_ask and time.monotonic() >= due:
                    instance, began = self._pick(instances, key), time.monotonic()
                    instances.remove(instance)
                    running[start(instance)] = (instance, began)
                    tries, due = tries + 1, began + self._hedge_delay()
                elif running:
                    yield list(running), min(left, due - time.monotonic()) if may_ask else left
                else:
                    raise failure
        finally:
            for future, (instance, began) in running.items():
                policy._abandon(future)
                self._ended(instance, is_healthy=False if began < end <= time.monotonic() else None)

    def _hedge_delay(self) -> float:
        """Return the seconds after which a hedged call goes to another instance."""
        with self._lock:
            usual = max(MIN_HEDGE, HEDGE_FACTOR * max(self._times)) if self._times else FIRST_HEDGE
        return usual if self._policy._idempotent else math.inf

    def _pick(self, instances: list[Instance], key: str | None) -> Instance:
        with self._lock:
            healthy = [i for i in instances if i.health != "unhealthy"]
            usable = [
                i
                for i in healthy
                if self._ejected.get(i.name + i._fence, (-math.inf, 0))[0] <= time.monotonic()
            ]
            usable = usable or healthy or instances
            if key is None:
                two = random.SystemRandom().choices(usable, k=2)
                chosen = min(
                    two, key=lambda i: ((i.load + self._calls[i.name]) * 2**i._shed, i._shed)
                )
            else:
                chosen = max(usable, key=functools.partial(_weight, key))
            self._calls[chosen.name] += 1
            return chosen

    def _ended(
        self, instance: Instance, *, is_healthy: bool | None, took: float | None = None
    ) -> None:
        """Record the end of a call.

        A failing instance is skipped for 1 s, then 2 s, doubling up to 30 s.
        """
        with self._lock:
            self._calls -= collections.Counter([instance.name])
            until, pause = self._ejected.get(
                instance.name + instance._fence, (-math.inf, MIN_EJECTION / 2)
            )
            if is_healthy:
                self._ejected.pop(instance.name + instance._fence, None)
            elif is_healthy is False and until <= time.monotonic():
                pause = min(2 * pause, MAX_EJECTION)
                self._ejected[instance.name + instance._fence] = (time.monotonic() + pause, pause)
            if took is not None:
                self._times.append(took)

    def _list(self, end: float) -> Work[list[Instance]]:
        """Return the instances.

        Refresh a list that is older than a second, but wait only briefly for the refresh.
        """
        with self._lock:
            is_refreshing = self._refreshing and not self._refreshing.done()
            is_stale = time.monotonic() >= self._refreshed_at + REFRESH_INTERVAL or not self._known
            if not self._refreshing or (not is_refreshing and is_stale):
                self._refreshing, self._refreshed_at = in_thread(self._refresh), time.monotonic()
            refreshing, deadline = self._refreshing, self._refreshed_at + REFRESH_WAIT
        while not refreshing.done() and (not self._known or time.monotonic() < deadline):
            yield (
                [refreshing],
                max(deadline - time.monotonic(), 0)
                if self._known
                else self._policy._time_left(end),
            )
        if self._known is None:
            refreshing.result()
            raise cast("HawserError", self._last_error)
        return list(self._known)

    def _refresh(self) -> None:
        try:
            instances = list(self._read())
        except HawserError as error:
            if self._known and not self._last_error:
                log.warning(
                    "cannot list the instances of %r, using the previous list: %s", self.name, error
                )
            self._last_error = error
            return
        with self._lock:
            self._known, self._last_error = sorted(instances, key=lambda i: i.name), None
            self._ejected = {
                i.name + i._fence: ejection
                for i in instances
                if (ejection := self._ejected.get(i.name + i._fence))
            }

    def _read(self) -> Iterator[Instance]:
        """Yield each instance that owns an agent of the service, with its record and health."""
        prefix, known = self.name + "/", {(i.name, i._fence): i for i in self._known or ()}
        holdings = list(self._db._pages("claims", "holdings", {"prefix": prefix}, None))
        reports = self._db.call("GET", "health", query={"prefix": prefix}).json()["instances"]
        owner_reports = {report["agent"]: report for report in reports if report["role"] == "owner"}
        for holding in holdings:
            segment, holders = holding["name"].split("/", prefix.count("/"))[-1], holding["holders"]
            if "/" in segment or not holders or holders[0]["ending"]:
                continue
            name, fence, report = (
                unquote(segment),
                holders[0]["fence"],
                owner_reports.get(holding["name"], {}),
            )
            instance = known.get((name, fence)) or self._locate(holding["name"], name, fence)
            if instance:
                health = (
                    holders[0]["health"]
                    if report.get("state", "unknown") == "unknown"
                    else report["state"]
                )
                yield dataclasses.replace(
                    instance,
                    health=health,
                    load=report.get("metrics", {}).get("load", instance.load),
                )

    def _locate(self, agent: str, name: str, fence: str) -> Instance | None:
        """Load an instance from its record.

        Return None if this registration has no usable record.
        """
        with contextlib.suppress(NotFound, VersionGone, Corrupt, Invalid):
            version = self._db.call("GET", "agents/" + agent).json().get("version")
            is_record = version and version["schema"] == SCHEMA
            if is_record and version["epoch"] == int(fence) % (1 << 32):
                record = self._db.agent(agent).load(version=version["version"], as_=_Record)
                return Instance(
                    name,
                    record.address,
                    record.labels,
                    _fence=fence,
                    _shed=min(max(record.shed, 0), MAX_SHED),
                )
        return None


class AsyncService:
    """A :class:`Service` whose methods are awaited."""

    def __init__(self, sync: Service) -> None:
        self.sync = sync
        self.name = sync.name

    async def instances(self) -> list[Instance]:
        """List the registered instances. See :meth:`Service.instances` for the result."""
        return await on_loop(self.sync._list(math.inf))

    async def call(
        self, function: Callable[[Instance], Awaitable[T]], *, key: str | None = None
    ) -> T:
        """Await a function with an instance, with failover.

        See :meth:`Service.call` for parameters, result and errors.
        """
        start = lambda instance: as_task(functools.partial(function, instance))  # noqa: E731
        return cast(
            "T",
            await on_loop(self.sync._policy._work(lambda end: self.sync._attempt(start, key, end))),
        )


@dataclasses.dataclass
class _Record:
    address: str
    labels: dict[str, str] = dataclasses.field(default_factory=dict)
    shed: int = 0


class _NoInstance(Unavailable):
    transient = True  # nothing was sent, so any call may be retried


def _weight(key: str, instance: Instance) -> tuple[bool, int]:
    """Return the weight for rendezvous hashing. An instance that sheds load receives fewer keys."""
    weight = int.from_bytes(
        hashlib.sha256(f"{instance.name}\0{key}".encode()).digest()[:8], "little"
    )
    return weight % 2**instance._shed == 0, weight
