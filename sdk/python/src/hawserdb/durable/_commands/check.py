# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The deploy check, which predicts what a worker with this process's code does with each unfinished run."""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import contextvars
import functools
import gc
import multiprocessing
import os
import queue
import sys
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from typing import NamedTuple

from ..._base.errors import Invalid, NotFound
from ..._client.client import Hawser
from ..._engine import kinds
from ..._engine.journal import name_of_question
from ..._engine.retry import reopen
from ..._tasks.calls import in_thread
from .._asyncio.loops import run_on_default_loop, run_on_new_loop
from .._driver.execution import Execution
from .._journal.failure import describe
from .._journal.journal import (
    CANCELLED,
    DONE,
    PREFIX,
    SLEEPING,
    STATUS,
    WORKFLOW,
    Journal,
    agent_of,
    display_name,
    untagged,
    wake_of,
)
from .._runner.invoke import invoke
from ..workflow import AnyWorkflow
from .dry_run import DryRun, JournalCopy
from .modules import load

CONTINUES, ADDED, ASKS, FAILS, UNCHECKED = VERDICTS = (
    "continues",
    "runs an added step",
    "asks",
    "fails",
    "not checked",
)
THREADS = 32  # runs in progress in one process
MAX_PROCESSES, BATCH = 4, 250  # each process imports the module, and takes BATCH runs at a time
TIMEOUT = 120.0  # seconds in which some replay must end; a replay waits for a slow branch for about a minute
MAX_IDS, MAX_GROUPS, MAX_DIFFERENCE = (
    3,
    20,
    500,
)  # in a report: ids per group, groups per verdict, characters


class Finding(NamedTuple):
    """The verdict on one run, and the first difference between its records and the code."""

    run: str
    workflow: str
    verdict: str
    difference: str


def unfinished(hawser: Hawser) -> dict[str, Mapping[str, str]]:
    """Return the labels of the runs that a worker may still execute, by id."""
    runs = (
        (found.name.removeprefix(PREFIX), found.version.labels)
        for found in hawser.agents(PREFIX[:-1])
        if found.version
    )
    return {
        run: labels
        for run, labels in runs
        if labels.get(STATUS) not in (None, DONE, CANCELLED) or not wake_of(labels)
    }


def check_module(
    module: str, runs: Mapping[str, Mapping[str, str]], *, loop_per_run: bool = False
) -> Iterator[Finding]:
    """Yield a finding for each run. Replays need mostly CPU time, so several processes share a large number of runs."""
    items = [*runs.items()]
    if len(items) <= 2 * BATCH:
        yield from _checker_of(module, loop_per_run).check(runs)
        return
    batches = [dict(items[first : first + BATCH]) for first in range(0, len(items), BATCH)]
    processes = min(os.cpu_count() or 1, MAX_PROCESSES)
    with concurrent.futures.ProcessPoolExecutor(
        processes, multiprocessing.get_context("spawn"), _tune_process
    ) as pool:
        for findings in pool.map(functools.partial(_check_batch, module, loop_per_run), batches):
            yield from findings


def _tune_process() -> None:
    """Trade latency for throughput: let a replay end before its thread is preempted, or its objects are scanned."""
    sys.setswitchinterval(0.05)
    gc.set_threshold(100_000)


def _check_batch(
    module: str, loop_per_run: bool, runs: Mapping[str, Mapping[str, str]]
) -> list[Finding]:
    return [*_checker_of(module, loop_per_run).check(runs)]


@functools.cache
def _checker_of(module: str, loop_per_run: bool) -> Checker:
    workflows = [*load(module).values()]  # the module may set $HAWSER_URL
    return Checker(Hawser(), module, workflows, loop_per_run=loop_per_run)


class Checker:
    """Replays runs against the workflows of a module."""

    def __init__(
        self,
        hawser: Hawser,
        module: str,
        workflows: Sequence[AnyWorkflow],
        *,
        loop_per_run: bool = False,
    ) -> None:
        self._hawser, self._module, self._loop_per_run = hawser, module, loop_per_run
        self._workflows = {
            name: workflow for workflow in reversed(workflows) for name in workflow._names
        }
        self._earlier_threads = set(threading.enumerate())

    def check(self, runs: Mapping[str, Mapping[str, str]]) -> Iterator[Finding]:
        """Yield a finding for each run of :func:`unfinished`. Raise TimeoutError if the replays hang."""
        waiting, unchecked = collections.deque(runs), dict(runs)
        ended = queue.SimpleQueue[tuple[str, Future[tuple[str, str]]]]()

        def work() -> None:
            with contextlib.suppress(IndexError):
                while True:
                    run = waiting.popleft()
                    ended.put(
                        (
                            run,
                            contextvars.copy_context().run(
                                in_thread, self._check_run, run, runs[run], is_here=True
                            ),
                        )
                    )

        for _ in range(min(THREADS, len(runs))):
            in_thread(
                work
            )  # the threads of an executor would keep the process alive after a replay hangs
        try:
            while unchecked:
                run, future = ended.get(timeout=TIMEOUT)
                yield Finding(
                    run, display_name(unchecked.pop(run).get(WORKFLOW, "")), *future.result()
                )
        except queue.Empty:
            run = next(iter(unchecked))
            raise TimeoutError(
                f"the replay of run {run!r} has not ended after {TIMEOUT:g} s; move slow code into a step"
            ) from None
        finally:
            waiting.clear()

    def _has_threads(self) -> bool:
        return not all(
            one in self._earlier_threads or one.name.startswith("hawserdb")
            for one in threading.enumerate()
        )

    def _check_run(self, run: str, labels: Mapping[str, str]) -> tuple[str, str]:
        name = labels.get(WORKFLOW, "")
        if not (workflow := self._workflows.get(name)):
            is_removed = untagged(name).startswith(f"{self._module}:")
            return (
                FAILS if is_removed else UNCHECKED,
                f"module {self._module!r} does not have this workflow",
            )
        agent = agent_of(run, self._hawser)
        try:
            journal = JournalCopy(agent, agent.load())
        except NotFound:
            return UNCHECKED, "the run was deleted during the check"
        except Invalid as error:
            return FAILS, str(error)
        if journal.about.keys() & {"result", "cancelled"} and not journal.needs_cleanup:
            return UNCHECKED, "the run has ended"
        if refusal := workflow._refusal_of(journal.about):
            return FAILS, f"the workflow does not accept the run's arguments: {refusal}"
        was_sleeping = labels[STATUS] == SLEEPING and not journal.about.get(
            "starts"
        )  # it may have woken since the listing
        return self._replay(workflow, journal, was_sleeping=was_sleeping)

    def _replay(
        self, workflow: AnyWorkflow, journal: Journal, *, was_sleeping: bool
    ) -> tuple[str, str]:
        if failure := kinds.open_failure(
            journal.questions
        ):  # a failed run meets the new code when it is retried
            journal.questions[failure]["answer"] = "again"
        reopen(journal, retry=False)
        journal.code, earlier = workflow._code[:8], dict(journal.questions)
        execution = Execution(journal)
        dry_run = DryRun(execution, self._has_threads)
        runner = (
            run_on_new_loop if self._loop_per_run or workflow._loop_per_run else run_on_default_loop
        )
        try:
            execution.values.pack(
                "result", invoke(workflow._function, execution, runner), "the result of the run"
            )
        except BaseException as error:
            if execution.ending.error or not execution.ending.is_stopped:
                return FAILS, describe(execution.ending.error or error)
        asked = execution.replay.shared.asked
        opened = [text for text in journal.open_questions() if text not in earlier]
        if unplanned := dry_run.questions or [text for text in opened if text not in asked]:
            return ASKS, unplanned[0]
        missing = dry_run.unreached() + [
            text for text in earlier if text not in asked and _is_workflows(journal, text)
        ]
        if any(
            asked[text].is_side
            for text in journal.open_questions()
            if text in asked and text in earlier
        ):
            missing = []  # that question has stopped the other branches, as it did before
        if (new := dry_run.new + opened) and (missing or was_sleeping):
            return ADDED, f"{new[0]!r} is new" + (
                f", and precedes or replaces {missing[0]!r}" if missing else ""
            )
        if hidden := dry_run.hidden():
            return (
                UNCHECKED,
                f"step {hidden[0]!r} is unfinished, and the check cannot replay the records inside it",
            )
        return CONTINUES, f"the code has not reached {missing[0]!r}" if missing else ""


def _is_workflows(journal: Journal, question: str) -> bool:
    """Report whether the workflow itself has asked a question, outside of its steps."""
    if journal.about.get("asked", {}).get(name_of_question(question), {}).get("step"):
        return False
    return question in journal.questions and kinds.kind_of(
        question, journal.questions[question]
    ) in (kinds.PROGRAM, "")


def summary(findings: Iterable[Finding]) -> Iterator[str]:
    """Yield the lines of a report, which groups runs by their verdict, workflow and difference."""
    groups: dict[str, dict[tuple[str, str], list[str]]] = {verdict: {} for verdict in VERDICTS}
    for found in sorted(findings):
        groups[found.verdict].setdefault((found.workflow, found.difference), []).append(found.run)
    for verdict, runs in groups.items():
        if runs or verdict != UNCHECKED:
            yield f"{verdict}: {sum(map(len, runs.values()))}"
        largest = sorted(
            (group for group in runs.items() if group[0][1]), key=lambda group: -len(group[1])
        )
        for (workflow, difference), ids in largest[:MAX_GROUPS]:
            yield f"    {workflow}: {' '.join(difference[:MAX_DIFFERENCE].split())}"
            yield f"        {', '.join(ids[:MAX_IDS])}" + (
                f" and {len(ids) - MAX_IDS} more" if ids[MAX_IDS:] else ""
            )
        if rest := largest[MAX_GROUPS:]:
            yield f"    other differences: {len(rest)}"
