# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Resumes crashed threads in the background."""

from __future__ import annotations

import asyncio
import concurrent.futures
import inspect
import logging
from collections.abc import Callable, Generator, Sequence
from typing import Any, Self

from langchain_core.runnables import RunnableConfig

from .._base.errors import HawserError, Invalid
from .._base.scrub import scrub
from .._client.aio import _wait
from .._tasks.calls import in_thread
from .._workers.crashes import Isolation
from .._workers.loop import ClaimLoop, Offer, release_all
from .._workers.queue import Claimer, Grant, Topic, checked_grace, postpone
from .._workers.step_error import report_step_error
from ._runs.identity import Identity
from ._runs.takeover import CRASH_RULE, RETRY, Saver, Takeover
from .compat import check_release
from .errors import CannotResume, ConcurrentRun

GRACE = 30.0  # default seconds for which a stop waits for the runs in progress

log = logging.getLogger("hawserdb")


class Resumer:
    """Resumes the crashed threads of one graph.

    :meth:`HawserSaver.resume` and :meth:`HawserSaver.aresume` return it. It runs until
    :meth:`stop`, the end of its ``with`` or ``async with`` block, or the end of the process.
    """

    def __init__(
        self,
        saver: Saver,
        graph: Any,
        run: Callable[[RunnableConfig], object],
        concurrency: int,
        loop: asyncio.AbstractEventLoop | None,
        former_names: Sequence[str] = (),
    ) -> None:
        check_release()
        if getattr(getattr(graph, "checkpointer", None), "_logs", None) is not saver._logs:
            raise Invalid("the graph must be compiled with this saver as its checkpointer")
        if not isinstance(concurrency, int) or concurrency < 1:
            raise Invalid(f"concurrency must be a whole number of at least 1, not {concurrency!r}")
        if not callable(run):
            raise TypeError(f"run must be a function that takes a config, not {type(run).__name__}")
        if loop is None and inspect.iscoroutinefunction(run):
            raise TypeError("run is a coroutine function; use aresume")
        self._identity = Identity(graph, former_names)
        self._saver, self._run, self._concurrency, self._loop = saver, run, concurrency, loop
        self._claims = ClaimLoop(Claimer(saver.hawser, saver._prefix, saver._ttl))
        self._topics = [Topic(topic) for topic in self._identity.topics]
        self._isolation = Isolation(CRASH_RULE)
        self._claiming = in_thread(
            self._claims.run,
            self._offer,
            lambda grant: in_thread(self._take_over, grant),
            self._give_up,
        )

    def stop(self, grace: float = GRACE) -> None:
        """Stop claiming threads, and wait for the runs in progress.

        In an event loop, use :meth:`astop`.

        Args:
            grace: The seconds to wait. Other processes then take over the remaining runs, which
                fail at their next save.
        """
        grace = checked_grace(grace)
        self._claims.stop()
        try:
            self._claims.join(grace)
        finally:
            self._release_all()
        concurrent.futures.wait([self._claiming], GRACE)

    async def astop(self, grace: float = GRACE) -> None:
        """Async version of :meth:`stop`."""
        await _wait(lambda: self.stop(grace), self._release_all, leave=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.astop()

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    def _release_all(self) -> None:
        release_all(self._claims.grants())

    def _offer(self) -> Offer | None:
        if self._loop and self._loop.is_closed():
            self._claims.stop()
            return None
        return Offer(self._concurrency - len(self._claims.running), self._topics)

    def _give_up(self, error: HawserError) -> None:
        log.error("stopped resuming the threads under %r: %s", self._saver._prefix, error)
        self._claims.stop()

    def _take_over(self, grant: Grant) -> None:
        takeover = Takeover(self._saver, grant, self._identity)
        try:
            with self._isolation.admit(takeover.crashes):
                is_stopping = (
                    self._claims.is_stopped
                    or self._claims.is_paused
                    or (self._loop and self._loop.is_closed())
                )
                if not is_stopping and takeover.open():
                    self._resume(takeover)
                    if not takeover.has_begun:
                        postpone(grant.own, RETRY)
        except CannotResume:
            pass  # the run has logged the reason, and has listed the thread
        except BaseException as error:  # not even sys.exit() in a node may stop the other threads
            if takeover.is_drained or (isinstance(error, ConcurrentRun) and takeover.has_begun):
                log.info("stopped resuming %r: %s", grant.own.name, error)
            elif not grant.own.hold._reason:
                reason = scrub(f"{type(error).__name__}: {error}")
                log.warning(
                    "resuming %r has failed: %s",
                    grant.own.name,
                    reason,
                    exc_info=not isinstance(error, HawserError),
                )
                if not takeover.has_begun:  # a run that has begun stores its own error
                    report_step_error(grant.own, error)
                postpone(grant.own, RETRY)
        finally:
            if takeover.is_drained:
                self._claims.pause(RETRY)  # leaves the due threads to other processes
            takeover.close()
            self._claims.forget(grant)

    def _resume(self, takeover: Takeover) -> None:
        name = takeover.grant.own.name
        unknown = self._identity.missing_channel(takeover.channels)
        if unknown:
            if not takeover.grant.failures:
                log.warning(
                    "not resuming %r, because the graph %r has no channel %r",
                    name,
                    self._identity.name,
                    unknown,
                )
            return
        log.info("resuming %r, whose process has died", name)
        config = takeover.enter()
        if self._loop:
            asyncio.run_coroutine_threadsafe(self._run_async(config), self._loop).result()
        else:
            self._run(config)
        if not takeover.has_begun and not takeover.grant.failures:
            log.warning(
                "%r was not resumed, because run returned before it started the graph; "
                "call invoke or await ainvoke",
                name,
            )

    async def _run_async(self, config: RunnableConfig) -> None:
        result = self._run(config)
        if inspect.isawaitable(result):
            await result
