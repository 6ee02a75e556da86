# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays plans side by side, each in a process of its own."""

from __future__ import annotations

import collections
import itertools
import multiprocessing
import multiprocessing.connection
import pathlib
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Generator, Iterable
from dataclasses import dataclass, field
from multiprocessing.connection import Connection
from typing import Any, TypeVar

from model import plans
from model.invariants import Violation
from model.plans import Plan
from model.stage import Stage

T = TypeVar("T")

MAX_SECONDS = 900  # for one plan; each of its waits has a shorter timeout
HARNESS_ERROR = "harness/error"


@dataclass
class Result:
    """The outcome of a plan. ``check`` is empty if the plan has passed."""

    plan: Plan
    check: str = ""
    message: str = ""
    is_invalid: bool = False
    trace: list[str] = field(default_factory=list)
    counts: collections.Counter[str] = field(default_factory=collections.Counter)
    logs: str = ""  # the folder, which is kept only after an unexpected failure


def play_all(
    jobs: Iterable[tuple[T, Plan]], parallel: int, *, should_fail: bool = False
) -> Generator[tuple[T, Result]]:
    """Play labelled plans, and yield their results as they end.

    ``should_fail`` shortens the timeouts, and discards the logs.
    """
    context, jobs = multiprocessing.get_context("fork"), iter(jobs)
    running: dict[Any, tuple[T, Plan, multiprocessing.process.BaseProcess]] = {}
    try:
        while True:
            for label, plan in itertools.islice(jobs, parallel - len(running)):
                reader, writer = context.Pipe(duplex=False)
                sys.stdout.flush()
                process = context.Process(target=_child, args=(plan, should_fail, writer))
                process.start()
                writer.close()
                running[reader] = label, plan, process
            if not running:
                return
            ready: Any = next(
                iter(multiprocessing.connection.wait(running, MAX_SECONDS + 300)), None
            )
            if ready is None:
                raise TimeoutError(
                    "these plans neither end nor stop: "
                    f"{[label for label, _, _ in running.values()]}"
                )
            label, plan, process = running.pop(ready)
            with ready:
                try:
                    result = ready.recv()
                except EOFError:
                    result = Result(
                        plan, HARNESS_ERROR, "the process that played the plan has died"
                    )
            process.kill()  # the threads of an interrupted client must not delay its exit
            process.join()
            yield label, result
    finally:
        for _, _, process in running.values():
            process.terminate()
        deadline = time.monotonic() + 30
        for reader, (_, _, process) in running.items():
            reader.poll(max(deadline - time.monotonic(), 0))
            process.kill()
            process.join()
            reader.close()


class _Stopped(BaseException):
    """The parent no longer needs the result."""


class _Overdue(BaseException):
    """The plan has taken too long. The product's retries would catch an ordinary exception."""


def _child(plan: Plan, should_fail: bool, pipe: Connection) -> None:
    def interrupt(number: int, _: object) -> None:
        raise (
            _Stopped
            if number == signal.SIGTERM
            else _Overdue(f"the plan has not ended within {MAX_SECONDS} s")
        )

    folder, result = pathlib.Path(tempfile.mkdtemp(prefix="hawser-model-")), Result(plan)
    stage = Stage(folder, should_fail=should_fail, is_aged=plan.get(plans.AGED, False))
    try:
        # The parent ends its children; an ignored signal would be inherited.
        signal.signal(signal.SIGINT, lambda *_: None)
        signal.signal(signal.SIGTERM, interrupt)
        signal.signal(signal.SIGALRM, interrupt)
        signal.alarm(MAX_SECONDS)
        try:
            _play(plan, stage)
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
    except Violation as violation:
        result = Result(plan, violation.check, str(violation))
    except plans.Invalid, _Stopped:
        result.is_invalid = True
    except Exception, _Overdue:
        result = Result(plan, HARNESS_ERROR, traceback.format_exc())
    result.trace, result.counts = stage.trace.copy(), stage.counts.copy()
    stage.close()
    if result.check and not should_fail:
        result.logs = str(folder)
    else:
        shutil.rmtree(folder, ignore_errors=True)
    pipe.send(result)


def _play(plan: Plan, stage: Stage) -> None:
    subject = plans.subject(plan["subject"])
    for name, text in subject.sources(plan).items():
        (stage.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (stage.folder / name).write_text(text, encoding="utf-8")
    subject.play(plan, stage)
    stage.check()
