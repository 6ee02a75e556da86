# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server processes of a plan.

Each gets requests from the world, and takes over crashed threads. Importing LangGraph takes
seconds. So a plan forks all its servers before it begins, and each waits for its settings.
"""

from __future__ import annotations

import contextlib
import faulthandler
import logging
import multiprocessing
import os
import pathlib
import signal
import threading
import traceback
from collections.abc import Callable
from typing import Any

from hawserdb import Hawser, HawserError
from hawserdb.langgraph import HawserSaver
from model import clients
from model.graphs.application import Application, wait
from model.graphs.grammar import Part

MAX_DESCRIPTOR = 1024
GRACE = 600  # seconds for which a server that stops waits for its takeovers
SCAN = 0.2  # seconds between two calls of ``saver.unfinished``


class Server:
    """A forked process.

    The world's lock guards ``inbox`` and the fields that the server's messages set.
    """

    def __init__(
        self, name: str, folder: pathlib.Path, serve: Callable[[Part], None] | None = None
    ) -> None:
        self.name, self._log = name, folder / f"{name}.log"
        self.inbox: list[Part] = []
        self.outcomes: dict[int, Part] = {}  # of the requests that have ended, by number
        self.is_draining = self.is_killed = False
        self._process = multiprocessing.get_context("fork").Process(
            target=_main, args=(self._log, serve or _serve)
        )
        self._process.start()
        self.pid = self._process.pid

    @property
    def code(self) -> int | None:
        """The exit code, or None while the process runs."""
        return self._process.exitcode

    def signal(self, number: int) -> None:
        if self.pid and self.code is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.is_killed = True
        self._process.kill()
        self._process.join()

    def output(self) -> str:
        return self._log.read_text(errors="replace") if self._log.exists() else ""


def outcome_of(application: Application, request: Part) -> Part:
    """Perform a request, and describe its error.

    ``is_refusal`` means that Hawser has raised that error.
    """
    try:
        application.perform(request)
    except Exception as error:
        return {
            "error": type(error).__name__,
            "is_refusal": isinstance(error, HawserError),
            "trace": traceback.format_exc(),
        }
    return {"error": "", "is_refusal": False, "trace": ""}


def _main(log: pathlib.Path, serve: Callable[[Part], None]) -> None:
    # If the test is killed, the kernel sends SIGHUP to a paused process in an orphaned group.
    os.setpgid(0, 0)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    descriptor = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.dup2(descriptor, 1)
    os.dup2(descriptor, 2)
    os.closerange(3, MAX_DESCRIPTOR)
    faulthandler.enable()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    try:
        serve(clients.send({"type": "next"}))
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def _serve(settings: Part) -> None:
    saver = HawserSaver(Hawser(settings["url"], timeout=120), **settings["saver"])
    application = Application(
        pathlib.Path(settings["path"]),
        saver,
        is_async=settings["async"],
        rebuilds_context=settings["rebuilds"],
    )
    is_stopping, requests = threading.Event(), list[threading.Thread]()

    def perform(request: Part) -> None:
        clients.send(
            {"type": "outcome", "number": request["number"], **outcome_of(application, request)}
        )

    def receive() -> None:
        try:
            while (request := clients.send({"type": "next"}))["kind"] != "exit":
                requests.append(threading.Thread(target=perform, args=(request,)))
                requests[-1].start()
        except OSError, ValueError:  # the plan has ended
            os._exit(1)
        is_stopping.set()

    def drain(*_: object) -> None:
        application.control.request_drain("sigterm")
        clients.send({"type": "draining"})

    signal.signal(signal.SIGTERM, drain)
    stop = _take_over(application, saver, settings) if settings["takeover"] else lambda: None
    threading.Thread(target=receive, daemon=True).start()
    while not is_stopping.wait(0.1) and not application.control.drain_requested:
        pass
    stop()
    for thread in requests:
        thread.join()


def _take_over(application: Application, saver: HawserSaver, settings: Part) -> Callable[[], None]:
    """Start to resume threads in one of the manual's three ways.

    Return a function that stops after the current runs.
    """
    graph, is_async, is_stopped = application.graph, settings["async"], threading.Event()

    def run(config: Any) -> Any:
        return (graph.ainvoke if is_async else graph.invoke)(
            None, config, **application.options(config)
        )

    def scan() -> None:
        while not is_stopped.wait(SCAN):
            try:
                with contextlib.closing(saver.unfinished(graph)) as configs:
                    for config in configs:
                        application.invoke(None, config, **application.options(config))
                        if is_stopped.is_set():
                            break
            except Exception:
                traceback.print_exc()

    async def aresume() -> Any:
        return saver.aresume(graph, **arguments)

    if settings["takeover"] == "loop":
        scanner = threading.Thread(target=scan)
        scanner.start()
        return lambda: is_stopped.set() or scanner.join()
    arguments = {"run": run} if settings["takeover"] == "function" else {}
    resumer = wait(aresume()) if is_async else saver.resume(graph, **arguments)
    return lambda: resumer.stop(GRACE)
