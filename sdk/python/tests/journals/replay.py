# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Continues every cut of a recording with the current package.

Usage: ``python -m journals.replay FOLDER [PATTERN]``.

A cut is the cluster's state after one save or message of a run: the newest versions of the run and
its children, and their inboxes. Each cut is stored in a cluster, and a worker finishes it.
``PATTERN`` selects runs by name.

Each recording needs its own process, because a decorated step's identity depends on the other
modules that define its name.
"""

from __future__ import annotations

import atexit
import concurrent.futures
import contextlib
import gzip
import importlib.util
import json
import logging
import pathlib
import re
import secrets
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import ModuleType
from typing import Any

from outside import working

from hawserdb import Hawser, NotFound, durable, testing

SOURCE, JOURNALS = "journals.py", "journals.json.gz"
COMPRESSED_SOURCE = "journals.py.gz"  # replaces SOURCE in the recordings after 0.5.0
THREADS = 12  # runs that are replayed at a time
TIMEOUT = 150  # seconds for one run
# Seconds between two checks if the awaited run does not change, or no save shows the change.
POLL, FAST_POLL = 2.0, 0.1

Json = dict[str, Any]


class Mismatch(Exception):
    """A run does not behave as its recording requires."""


def load_workflows(folder: pathlib.Path) -> ModuleType:
    """Import the workflows of a recording, under the module name that their runs contain."""
    source = folder / SOURCE
    if not source.exists():
        # A replay reads the source lines of its waits, so the module needs a real file.
        scratch = tempfile.TemporaryDirectory()
        atexit.register(scratch.cleanup)
        source = pathlib.Path(scratch.name, SOURCE)
        source.write_bytes(gzip.decompress((folder / COMPRESSED_SOURCE).read_bytes()))
    return load_module("recorded_workflows", source)


def load_module(name: str, source: pathlib.Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(name, source)
    assert spec
    assert spec.loader
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def load_journals(folder: pathlib.Path) -> Mapping[str, Json]:
    """Return the runs of a recording by name, in the format that record.py describes."""
    return json.loads(gzip.decompress((folder / JOURNALS).read_bytes()))


class Person:
    """Answers, retries, cancels and sends as the plan of a run specifies."""

    def __init__(
        self,
        db: Hawser,
        workflows: ModuleType,
        name: str,
        done: Sequence[str] = (),
        run_id: str = "",
    ) -> None:
        self.db, self.workflows, self.name, self.plan = db, workflows, name, workflows.PLANS[name]
        self.run_id: str = run_id or self.plan.series_run or name
        self.actions = [*done]
        """The planned actions so far."""
        self.doubts: list[str] = []
        """The questions about steps with once, which the person has answered with "again"."""

    def act(self, action: str, call: Callable[[], object]) -> None:
        call()
        self.actions.append(action)

    def send(self, count: int | None = None) -> None:
        """Send the next messages, by default all of them."""
        for message in self.plan.messages[self.actions.count("send") :][:count]:
            self.act(
                "send", lambda message=message: durable.send(self.run_id, message, hawser=self.db)
            )

    def cancel(self) -> None:
        # After a cut inside of a cancellation, the worker has to complete it.
        if "cancel" not in self.actions:
            self.act(
                "cancel", lambda: durable.cancel(self.run_id, reason="not needed", hawser=self.db)
            )

    def attend(self, run: durable.RunStatus) -> None:
        """Do what one active run needs."""
        if self.plan.cancels_at_hang and self.workflows.WORLDS[self.name].hangs:
            self.cancel()
        elif (
            run.state == "failed"
            and run.id == self.run_id
            and self.actions.count("retry") < self.plan.retries
        ):
            self.act("retry", lambda: durable.retry(run.id, hawser=self.db))
        elif run.state == "waiting" and run.questions:
            self.answer(run.id, *next(iter(run.questions.items())))

    def answer(self, run_id: str, question: str, choices: Sequence[Any]) -> None:
        if question.startswith("Approve"):
            value = self.workflows.answer_to(question, choices)
            self.act(
                question, lambda: durable.answer(run_id, value, question=question, hawser=self.db)
            )
        elif question.startswith("Cancel"):
            self.cancel()
        elif "charge" in question and not choices and question not in self.doubts:
            self.doubts.append(question)
            durable.answer(run_id, "again", question=question, hawser=self.db)
        elif not question.startswith("Nobody"):
            raise Mismatch(f"run {run_id!r} asks a person: {question}")

    def finish(self) -> Json:
        """Attend to the run and its children until each has ended or finally failed.

        Return the outcome.
        """
        deadline, awaited, versions, runs = (
            time.monotonic() + TIMEOUT,
            self.run_id,
            dict[str, int](),
            [],
        )
        wait_ms = int(1000 * (FAST_POLL if self.plan.cancels_at_hang else POLL))
        while time.monotonic() < deadline:
            try:
                query = {
                    "version": versions.get(awaited, 0),
                    "label": "run=open",
                    "wait_ms": wait_ms,
                }
                versions[awaited] = self.db.call("GET", f"wait/runs/{awaited}", query=query).json()[
                    "head"
                ]
            except NotFound:  # a series has not started the run yet
                time.sleep(FAST_POLL)
                continue
            runs, before = (
                [*durable.list(self.run_id, ended=True, hawser=self.db)],
                len(self.actions),
            )
            for run in runs:
                self.attend(run)
            active = [run.id for run in runs if run.state not in ("done", "cancelled", "failed")]
            if not active and len(self.actions) == before:
                return self.outcome(runs)
            awaited = active[-1] if active else self.run_id  # a child is listed after its parent
        raise Mismatch(f"no outcome after {TIMEOUT} s: {'; '.join(map(str, runs))}")

    def outcome(self, runs: Sequence[durable.RunStatus]) -> Json:
        def end_of(run: durable.RunStatus) -> list[Any]:
            if run.state == "done":
                return [
                    run.workflow,
                    run.state,
                    self.workflows.describe(durable.result(run.id, hawser=self.db)),
                ]
            return [
                run.workflow,
                run.state,
                self.workflows.RECEIPT.findall(run.reason) if run.state == "failed" else run.reason,
            ]

        # Whether a cancelled child was ever started depends on timing.
        children = [
            end_of(run) for run in runs if run.id != self.run_id and run.state != "cancelled"
        ]
        [own] = [end_of(run) for run in runs if run.id == self.run_id]
        return {"run": own, "children": sorted(children, key=json.dumps)}

    def streamed(self) -> list[list[Any]]:
        """Return the chunks that a reader keeps, each with its step.

        Call it after the run has ended.
        """
        chunks: list[list[Any]] = []
        for event in (
            self.db.agent(f"runs/{self.run_id}").follow_stream() if self.plan.streams else ()
        ):
            if event.type == "chunk":
                chunks.append([event.step, event.value])
            elif event.type == "reset":
                chunks = [chunk for chunk in chunks if chunk[0] != event.step]
        return chunks


def new_namespace() -> str:
    return f"journals-{secrets.token_hex(6)}"


def new_client(url: str) -> Hawser:
    return Hawser(url, namespace=new_namespace(), timeout=TIMEOUT)


def store_cut(db: Hawser, cuts: Sequence[Json], new_name: str = "") -> None:
    """Store the last of some cuts.

    Each cut lists only the versions that are new in it. ``new_name`` renames its only agent.
    """
    for agent, version in {
        agent: version for cut in cuts for agent, version in cut["saved"].items()
    }.items():
        labels = (
            "=".join(urllib.parse.quote(part, safe="") for part in label)
            for label in version["labels"].items()
        )
        headers = {"Content-Type": version["content_type"], "Hawser-Label": ", ".join(labels)}
        db.call(
            "PUT",
            f"state/{new_name or agent}",
            headers=headers,
            body=version["state"].encode(),
            write=True,
        )
    for agent, messages in cuts[-1]["inboxes"].items():
        for message in messages:
            db.agent(agent).send(message["payload"].encode(), labels=message["labels"])


def continue_cuts(
    url: str, workflows: ModuleType, name: str, journal: Json, check: Callable[[Json, Json], None]
) -> None:
    """Finish a run from each of its cuts in turn, and check its outcome and calls.

    ``check`` gets each cut, and the parts of the run's behaviour that depend on the cut.

    A cut that is one version is stored under a new id, for a worker that is already running. Any
    other cut keeps its ids and must be complete before a worker sees it, so it gets its own
    namespace and worker, which doubles its CPU time.
    """
    plan, cuts = workflows.PLANS[name], journal["cuts"]
    with new_client(url) as shared, working(shared, *plan.workflows, threads=4):
        for number, cut in enumerate(cuts):
            history, done = cuts[: number + 1], journal["actions"][: cut["actions"]]
            saved = "".join(
                version["state"] for earlier in history for version in earlier["saved"].values()
            )
            recorded = [receipt for receipt in journal["calls"] if receipt in saved]
            world = workflows.WORLDS[name] = workflows.World(recorded)
            try:
                with contextlib.ExitStack() as stack:
                    # The ids of children begin with this.
                    if plan.series_run or cut["inboxes"] or f"{name}/" in saved:
                        person = Person(stack.enter_context(new_client(url)), workflows, name, done)
                        store_cut(person.db, history)
                        stack.enter_context(working(person.db, *plan.workflows, threads=4))
                    else:
                        person = Person(shared, workflows, name, done, f"{name}-{number}")
                        store_cut(shared, history, f"runs/{person.run_id}")
                    person.send()
                    outcome = person.finish()
                    streamed = person.streamed()
                remaining = {
                    receipt: arguments
                    for receipt, arguments in journal["calls"].items()
                    if receipt not in recorded
                }
                expect("the calls", world.calls, remaining)
                expect(
                    "the repeated calls that had been cancelled",
                    sorted(world.hangs.intersection(recorded)),
                    [],
                )
                expect("the outcome", outcome, journal["outcome"])
                expect("the person's actions", sorted(person.actions), sorted(journal["actions"]))
                check(cut, {"doubts": len(person.doubts), "streamed": streamed})
            except Exception as error:
                raise Mismatch(
                    f"cut {number}: {error if isinstance(error, Mismatch) else repr(error)}"
                ) from error


def check_as_recorded(cut: Json, got: Json) -> None:
    expect("the number of questions about steps with once", got["doubts"], cut["doubts"])
    expect("the stream", got["streamed"], cut["streamed"])


def expect(what: str, got: object, wanted: object) -> None:
    if got != wanted:
        raise Mismatch(f"{what}:\n    got    {got}\n    wanted {wanted}")


def failures_of(check: Callable[[str], None], names: Sequence[str]) -> Iterator[str]:
    """Call a function for each run, several at a time, and yield the errors."""
    with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
        for name, future in [(name, pool.submit(check, name)) for name in names]:
            if error := future.exception():
                yield f"{name}: {error if isinstance(error, Mismatch) else repr(error)}"


def replay(folder: pathlib.Path, pattern: str = "") -> bool:
    """Replay a recording's cuts, print each run's first failure, and report whether all pass."""
    workflows, journals = load_workflows(folder), load_journals(folder)
    if time.time() < workflows.SLEEP_ENDS.timestamp():
        sys.exit(
            f"the clock is before {workflows.SLEEP_ENDS}, when the recorded sleeps end; "
            "set the clock"
        )
    names = [name for name in journals if re.search(pattern, name)]
    if skipped := [name for name in names if sys.version_info < workflows.PLANS[name].needs_python]:
        sys.stdout.write(f"skipping runs that need a newer Python: {', '.join(skipped)}\n")
    names = [name for name in names if name not in skipped]
    with testing.server() as server:
        failures = [
            *failures_of(
                lambda name: continue_cuts(
                    server.url, workflows, name, journals[name], check_as_recorded
                ),
                names,
            )
        ]
    cuts = sum(len(journals[name]["cuts"]) for name in names)
    sys.stdout.writelines(
        f"{line}\n"
        for line in [*failures, f"{len(failures)} of {len(names)} runs with {cuts} cuts failed"]
    )
    return bool(names) and not failures


if __name__ == "__main__":
    logging.disable()  # many steps fail on purpose
    sys.exit(not replay(pathlib.Path(sys.argv[1]), *sys.argv[2:]))
