# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The deploy check: predicts what a worker with this process's code does with unfinished runs."""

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
from ..._engine.state import has_ended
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
THREADS = 32  # the max number of runs that one process checks at the same time
MAX_PROCESSES = 4  # the max number of processes; each of them imports the checked module
BATCH = 250  # the number of runs that a process takes at a time
# The check fails if no replay ends for this many seconds. A healthy replay may wait for a slow task
# for about a minute.
TIMEOUT = 120.0
MAX_IDS = 3  # the max number of run ids that a report shows for each group of similar runs
MAX_GROUPS = 20  # the max number of groups that a report shows for each verdict
MAX_DIFFERENCE = 500  # the max number of characters of a difference in a report


class Finding(NamedTuple):
    """The predicted outcome of a run, and where the code first differs from its recorded steps."""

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
    """Yield a finding for each run. Replays are CPU-bound, so many runs use several processes."""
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
    """Favor throughput over latency: switch threads less often, and collect garbage less often."""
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
        """Yield a finding for each of ``runs``. Raise TimeoutError if the replays hang."""
        waiting, unchecked = collections.deque(runs), dict(runs)
        ended = queue.SimpleQueue[tuple[str, Future[tuple[str, str]]]]()

        def work() -> None:
            with contextlib.suppress(IndexError):
                while True:
                    run = waiting.popleft()
                    context = contextvars.copy_context()
                    verdict = context.run(in_thread, self._check_run, run, runs[run], is_here=True)
                    ended.put((run, verdict))

        # Do not use a ThreadPoolExecutor: its threads would keep the process from exiting if a
        # replay hangs.
        for _ in range(min(THREADS, len(runs))):
            in_thread(work)
        try:
            while unchecked:
                run, future = ended.get(timeout=TIMEOUT)
                yield Finding(
                    run, display_name(unchecked.pop(run).get(WORKFLOW, "")), *future.result()
                )
        except queue.Empty:
            run = next(iter(unchecked))
            raise TimeoutError(
                f"the replay of run {run!r} has not ended after {TIMEOUT:g} s; "
                "move slow code into a step"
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
        workflow = self._workflows.get(name)
        if not workflow:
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
        if has_ended(journal.about) and not journal.needs_cleanup:
            return UNCHECKED, "the run has ended"
        if refusal := workflow._refusal_of(journal.about):
            return FAILS, f"the workflow does not accept the run's arguments: {refusal}"
        # A worker may have continued the run since its labels were listed.
        was_sleeping = labels[STATUS] == SLEEPING and not journal.about.get("starts")
        return self._replay(workflow, journal, was_sleeping=was_sleeping)

    def _replay(
        self, workflow: AnyWorkflow, journal: Journal, *, was_sleeping: bool
    ) -> tuple[str, str]:
        # A failed run executes the new code only after a retry, so simulate a retry by answering
        # "again" in this copy of the run.
        if failure := kinds.open_failure(journal.questions):
            journal.questions[failure]["answer"] = "again"
        reopen(journal, retry=False)
        journal.code = workflow._code[:8]
        journal.first_line = workflow._first_line
        earlier = [*journal.questions]
        execution = Execution(journal)
        dry_run = DryRun(execution, self._has_threads)
        runner = (
            run_on_new_loop if self._loop_per_run or workflow._loop_per_run else run_on_default_loop
        )
        try:
            result = invoke(workflow._function, execution, runner)
            execution.values.pack("result", result, "the result of the run")
        except BaseException as error:
            if execution.ending.error or not execution.ending.is_stopped:
                return FAILS, describe(execution.ending.error or error)
        return _verdict(execution, dry_run, earlier, was_sleeping=was_sleeping)


def _verdict(
    execution: Execution, dry_run: DryRun, earlier: Sequence[str], *, was_sleeping: bool
) -> tuple[str, str]:
    """Return the verdict and the first difference for a replay that has not failed.

    ``earlier`` has the texts of the questions that the run had before the replay.
    """
    journal, asked = execution.journal, execution.replay.shared.asked
    opened = [text for text in journal.open_questions() if text not in earlier]
    unplanned = dry_run.questions or [text for text in opened if text not in asked]
    if unplanned:
        return ASKS, unplanned[0]
    skipped = [text for text in earlier if text not in asked and _is_workflows(journal, text)]
    missing = dry_run.unreached() + skipped
    asked_again = [text for text in journal.open_questions() if text in asked and text in earlier]
    if any(asked[text].is_side for text in asked_again):
        # An open question in one concurrent task has stopped the other tasks, as it did in the real
        # execution. The steps that they did not reach are therefore no difference.
        missing = []
    new = dry_run.new + opened
    if new and missing:
        return ADDED, f"{new[0]!r} is new, and precedes or replaces {missing[0]!r}"
    if new and was_sleeping:
        return ADDED, f"{new[0]!r} is new"
    if hidden := dry_run.hidden():
        reason = "is unfinished, and the check cannot replay the records inside it"
        return UNCHECKED, f"step {hidden[0]!r} {reason}"
    return CONTINUES, f"the code has not reached {missing[0]!r}" if missing else ""


def _is_workflows(journal: Journal, question: str) -> bool:
    """Report whether the workflow itself has asked a question, outside of its steps."""
    if journal.about.get("asked", {}).get(name_of_question(question), {}).get("step"):
        return False
    record = journal.questions.get(question)
    return record is not None and kinds.kind_of(question, record) in (kinds.PROGRAM, "")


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
            more = f" and {len(ids) - MAX_IDS} more" if len(ids) > MAX_IDS else ""
            yield f"        {', '.join(ids[:MAX_IDS])}{more}"
        if rest := largest[MAX_GROUPS:]:
            yield f"    other differences: {len(rest)}"
