# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Health checks, health reports for agents, and Kubernetes probes."""

from __future__ import annotations

import contextlib
import inspect
import json
import math
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .._base.errors import HawserError
from .._base.monotonic import now
from .._base.scrub import scrub
from .._leases.hold import Hold, held
from .._leases.lease import hang
from .._store.agent import Agent
from .._tasks import hang as _hang
from .._tasks.hang import HangDetector
from .._tasks.scheduler import blocking, spawn_background
from .._tasks.waits import Flag, block, resolve

if TYPE_CHECKING:
    import http.server

FAILURES = 3  # consecutive failed runs after which a check counts as failing
MAX_METRICS, MAX_NAME, MAX_PROBLEM = 16, 64, 256  # limits of a report; text lengths are in bytes
STUCK = 5.0  # seconds that a step may need to notice the loss of its claim


@dataclass(frozen=True)
class Check:
    """A health check of this process with its settings, for ``checks`` of :meth:`Hawser.run`.

    Args:
        function: The check. It fails by raising an exception, returning False or timing out. It
            reports measurements by returning a number or a dict of numbers.
        interval: The seconds between two calls.
        timeout: The seconds that one call may take.
        ready_only: Whether a failure affects only ``/ready`` and moves no agent. Use it for checks
            of other services.

    Raises:
        TypeError: ``function`` is not callable.
        ValueError: ``interval`` or ``timeout`` is not above 0.
    """

    function: Callable[[], object]
    interval: float = 5
    timeout: float = 5
    ready_only: bool = False

    def __post_init__(self) -> None:
        if not callable(self.function):
            raise TypeError(f"a check must be a function, not {self.function!r}")
        if not (self.interval > 0 and self.timeout > 0):
            raise ValueError("the interval and the timeout of a check must be greater than 0")


Checks = Mapping[str, "Check | Callable[[], object]"]


def _truncate(text: str, limit: int) -> str:
    """Truncate a text to ``limit`` bytes of valid UTF-8.

    A report that a node rejects would lose the claim.
    """
    return text.encode(errors="replace")[:limit].decode(errors="ignore")


class _CheckRunner:
    """Runs one check independently, so that a hung check does not delay the others."""

    def __init__(self, name: str, check: Check, finish: Callable[[Any, float], object]) -> None:
        self.name, self.check, self._finish = name, check, finish
        self.metrics: dict[str, float] = {}
        self.has_passed = False
        self._failures, self._error = 0, ""
        self._began = math.inf

    async def run(self, stopped: Flag) -> None:
        while not stopped.is_set:
            began = self._began = now()
            self._error = await self._once()
            if not self._error and now() - began > self.check.timeout:
                self._error = f"timed out after {self.check.timeout:g} s"
            self._began, self._failures = math.inf, self._failures + 1 if self._error else 0
            self.has_passed |= not self._error
            await stopped.wait(began + self.check.interval - now())

    async def _once(self) -> str:
        try:
            with (
                contextlib.nullcontext()
                if inspect.iscoroutinefunction(self.check.function)
                else blocking()
            ):
                result = self.check.function()
            if inspect.iscoroutine(result):
                result = await resolve(self._finish(result, self.check.timeout))
            values = result.items() if isinstance(result, Mapping) else [("", result)]
            numbers = {
                key: value
                for key, value in values
                if isinstance(value, (int, float)) and not isinstance(value, bool)
            }
            self.metrics = {
                f"{self.name} {key}".strip(): value
                for key, value in numbers.items()
                if math.isfinite(value)
            }
        except Exception as error:
            return scrub(str(error)) or type(error).__name__
        return "returned False" if result is False else ""

    def problem(self) -> str:
        """Return the reason why the check fails, or "".

        A check that has never passed counts as failing at its first error.
        """
        if now() - self._began > FAILURES * self.check.timeout:
            return f"{self.name}: no response for {now() - self._began:.0f}s"
        is_failing = self._failures >= (FAILURES if self.has_passed else 1)
        return f"{self.name}: {self._error}" if is_failing else ""


def _no_loop(coroutine: Any, _timeout: float) -> object:
    coroutine.close()
    raise TypeError("the check is a coroutine function; use AsyncHawser.run")


class HealthMonitor:
    """The health of an agent in this process, for reports to the cluster and for probes."""

    def __init__(
        self,
        agent: Agent,
        checks: Checks | None = None,
        failover: bool = True,
        limit: float | None = None,
        finish: Callable[[Any, float], object] = _no_loop,
    ) -> None:
        self._agent, self._failover = agent, failover
        self._is_default = failover and limit is None
        self.pulse = HangDetector(None if self._is_default else limit or math.inf)
        self._hold: Hold | None = None  # the claim that the process has or waits for
        self._stopped = Flag()  # also notified when a claim ends
        self._runners = [
            _CheckRunner(name, check if isinstance(check, Check) else Check(check), finish)
            for name, check in (checks or {}).items()
        ]

    def monitor(self, hold: Hold) -> None:
        """Monitor the steps that run under a claim."""
        self._hold, hold._hang_detector, self.pulse.changed = hold, self.pulse, hold._sync_report
        self.pulse.is_owner = lambda: not hold._reason
        hold._on_end.append(lambda: self._stopped.notify())

    @contextlib.contextmanager
    def running(self, *, is_scheduled: bool = False) -> Iterator[None]:
        """Run the checks, and include the agent in probes, during a block.

        The checks get threads unless ``is_scheduled``.
        """
        stopped = self._stopped = Flag()
        for work in [runner.run for runner in self._runners] + [
            self._report_while_hung
        ] * self._is_default:
            spawn_background(work(stopped), "hawserdb health", is_scheduled=is_scheduled)
        _running.add(self)
        before = _hang.current.set(self.pulse)
        try:
            yield
        finally:
            _hang.current.reset(before)
            _running.discard(self)
            stopped.set()

    def _problem(self) -> str:
        return "; ".join(
            filter(
                None, (runner.problem() for runner in self._runners if not runner.check.ready_only)
            )
        )

    def report(self) -> dict[str, Any]:
        """Return the fields of a health report that the leader uses to decide on failover."""
        metrics = [
            (_truncate(name, MAX_NAME), value)
            for runner in self._runners
            for name, value in runner.metrics.items()
        ]
        return {
            "problem": _truncate(self._problem(), MAX_PROBLEM),
            "metrics": dict(metrics[:MAX_METRICS]),
            "yield": self._failover,
            "silence": self.pulse.report(),
            "by_habit": self._is_default,
        }

    def status(self) -> dict[str, Any]:
        """Return the agent's entry in a probe response."""
        problem = hang(self.pulse.silence, adaptive=self._is_default) or self._problem()
        is_ready = not problem and all(
            runner.has_passed and not runner.problem() for runner in self._runners
        )
        is_active = bool(self._hold and self._hold.fence and not self._hold._reason)
        return {
            "agent": self._agent.name,
            "state": "active" if is_active else "waiting",
            "problem": problem,
            "ready": is_ready,
        }

    def _is_stuck(self) -> bool:
        """Report whether a step is still running although its claim is lost."""
        return bool(self._hold and self._hold._reason and self.pulse.silence)

    async def _report_while_hung(self, stopped: Flag) -> None:
        """Keep the agent in health listings while its step hangs and no other process claims it."""
        while not stopped.is_set:
            await stopped.wait_for(lambda: stopped.is_set or (self._hold and self._hold._reason))
            since = now()
            while not await stopped.wait(1) and self._is_stuck():
                if now() - since > STUCK:
                    # The cluster may be unavailable, or another process may claim the agent first.
                    with contextlib.suppress(HawserError), blocking():
                        self._claim_to_report_hang(stopped)

    def _claim_to_report_hang(self, stopped: Flag) -> None:
        """Hold a claim that runs no steps, only to report the hang."""
        db, name, silence = self._agent._db, self._agent.name, self.pulse.silence

        def claimants() -> int:
            claim = db.call("GET", "claims/" + name).json()
            return len(claim["holders"]) + int(claim["waiting"])

        if not self._hold or not silence or claimants():
            return
        hold = Hold(db, "claims", name, self._hold.ttl, {})
        hold._report = lambda: {
            "steps": 0,
            "problem": hang((silence[0], 0), adaptive=True)
            + ": the step is still running after the claim was lost",
        }
        with held(hold, 0):
            while (
                not block(stopped.wait(1))
                and self._is_stuck()
                and hold.left > 0
                and claimants() == 1
            ):
                pass


_running: set[HealthMonitor] = set()


def probe(path: str) -> tuple[int, list[dict[str, Any]]]:
    """Evaluate a health probe, for use in your own web server.

    Args:
        path: The probe. ``/health`` is 503 while a step hangs or a check fails. ``/ready`` is also
            503 until all checks have passed, and while no agent is being run.
            ``/ready?active=only`` is also 503 while this process owns no agent.

    Returns:
        The HTTP status, and the status of each agent of this process.
    """
    agents = [monitor.status() for monitor in list(_running)]
    is_ready = bool(agents) and all(agent["ready"] for agent in agents)
    is_healthy = {
        "/health": not any(agent["problem"] for agent in agents),
        "/ready": is_ready,
        "/ready?active=only": is_ready and any(agent["state"] == "active" for agent in agents),
    }
    if path not in is_healthy:
        return 404, []
    return 200 if is_healthy[path] else 503, agents


def serve_probes(address: int | str) -> http.server.HTTPServer:
    """Serve the paths of :func:`probe` over HTTP on a background thread.

    Args:
        address: ``"host:port"``, or a port to listen on all addresses of the machine, as Kubernetes
            requires.

    Returns:
        The server. It runs until the process ends or you call its ``shutdown()``.

    Raises:
        OSError: The address cannot be bound.
    """
    import http.server  # most programs serve no probes, and need not wait for this import

    class Probes(http.server.BaseHTTPRequestHandler):
        timeout = 10

        def do_GET(self) -> None:
            status, agents = probe(self.path)
            body = json.dumps(agents).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Suppress the access log."""

    host, _, port = str(address).rpartition(":")
    server = http.server.ThreadingHTTPServer((host, int(port)), Probes)
    threading.Thread(target=server.serve_forever, name="hawserdb probes", daemon=True).start()
    return server
