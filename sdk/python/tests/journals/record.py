# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records durable runs of the imported package, cut at every save.

Usage: ``python -m journals.record FOLDER``.

It writes the workflows to journals.py.gz, and one object per run to journals.json.gz:

    calls     the arguments of each call, by receipt; a cut has recorded a call if a version so
              far contains the receipt
    actions   the person's answers, messages, retries and cancellation, in order
    outcome   the result or the reason of the run, and of its children
    cuts      one object for each save or message:
        saved      the new versions by agent, each with its state, content type and labels
        inboxes    the unconsumed messages by agent
        actions    the number of actions that have taken effect
        doubts     how many questions about steps with once this release asks after the cut
        streamed   the chunks that this release streams after the cut

The recording is written only if this release finishes every cut as the replay requires.
"""

from __future__ import annotations

import gzip
import json
import logging
import pathlib
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Mapping
from types import ModuleType
from typing import Any

from outside import working

from hawserdb import Hawser, durable, testing

from .generate import generate
from .replay import (
    COMPRESSED_SOURCE,
    JOURNALS,
    SOURCE,
    Json,
    Person,
    continue_cuts,
    expect,
    failures_of,
    load_workflows,
    new_namespace,
)

SEED, GENERATED = 1, 282
# The routes that change a version or an inbox.
WRITES = ("state", "append", "save-all", "save-each", "messages")


class RecordingClient(Hawser):
    """A client that sends one write at a time, and takes a cut after each."""

    def __init__(self, url: str) -> None:
        super().__init__(url, namespace=new_namespace(), timeout=60)
        self.cuts: list[Json] = []
        self.heads: dict[str, int] = {}
        # Number counts the person's actions, including the one in progress.
        self.action = threading.local()
        self._writing = threading.Lock()

    def call(self, /, method: str, path: str, **options: Any) -> Any:
        if method == "GET" or path.partition("/")[0] not in WRITES:
            return super().call(method, path, **options)
        with self._writing:
            answer = super().call(method, path, **options)
            self._cut()
            return answer

    def _cut(self) -> None:
        saved, inboxes = {}, {}
        for agent in self.agents("runs"):
            if (version := agent.version) and version.number == self.heads.get(agent.name, 0) + 1:
                self.heads[agent.name] = version.number
                state = self.agent(agent.name).load(as_=bytes).decode()
                saved[agent.name] = {
                    "state": state,
                    "content_type": version.content_type,
                    "labels": version.labels,
                }
            reader = self.agent(agent.name)
            if inbox := [*iter(lambda reader=reader: reader.receive(timeout=0), None)]:
                inboxes[agent.name] = [
                    {"payload": message.payload.decode(), "labels": message.labels}
                    for message in inbox
                ]
        actions = max(
            getattr(self.action, "number", 0), self.cuts[-1]["actions"] if self.cuts else 0
        )
        self.cuts.append({"saved": saved, "inboxes": inboxes, "actions": actions})


class RecordedPerson(Person):
    """A person whose actions appear in the cuts, and who sends messages only to a waiting run."""

    db: RecordingClient

    def act(self, action: str, call: Callable[[], object]) -> None:
        self.db.action.number = len(self.actions) + 1
        super().act(action, call)

    def attend(self, run: durable.RunStatus) -> None:
        if (
            run.id == self.run_id
            and run.state == "sleeping"
            and any("message" in step for step in run.steps.values())
        ):
            self.send(1)
        super().attend(run)


def record_run(url: str, workflows: ModuleType, name: str) -> Json:
    world = workflows.WORLDS[name] = workflows.World(has_crashes=True)
    with RecordingClient(url) as db:
        person = RecordedPerson(db, workflows, name)
        plan = person.plan
        if not plan.series_run:
            plan.workflows[0].start(name, *plan.args, hawser=db, **plan.keywords)
        if plan.sends_early:
            person.send()
        with working(db, *plan.workflows, threads=4):
            outcome = person.finish()
        expect(
            "the versions that have a cut",
            db.heads,
            {agent.name: agent.head for agent in db.agents("runs")},
        )
        return {
            "calls": world.calls,
            "actions": person.actions,
            "outcome": outcome,
            "cuts": db.cuts,
        }


def record(folder: pathlib.Path) -> Mapping[str, Json]:
    """Write the workflows into a folder, and return the journals of their runs."""
    source = pathlib.Path(__file__).with_name("workflows.py").read_text(encoding="utf-8")
    source = source.replace(
        "fromtimestamp(0, UTC)  # the recorder sets the time",
        f"fromtimestamp({int(time.time())}, UTC)",
    )
    (folder / SOURCE).write_text(source + generate(SEED, GENERATED), encoding="utf-8")
    workflows, journals = load_workflows(folder), dict[str, Json]()

    def record_one(name: str) -> None:
        journals[name] = record_run(server.url, workflows, name)

    def continue_one(name: str) -> None:
        continue_cuts(server.url, workflows, name, journals[name], dict.update)

    with testing.server() as server:
        for phase in (record_one, continue_one):
            if failures := [*failures_of(phase, [*workflows.PLANS])]:
                sys.exit("\n".join(["nothing was recorded, because runs have failed:", *failures]))
    return {name: journals[name] for name in workflows.PLANS}


def main(target: pathlib.Path) -> None:
    if (target / JOURNALS).exists():
        sys.exit(f"{target / JOURNALS} exists, and a recording is never replaced")
    with tempfile.TemporaryDirectory() as scratch:
        journals = record(pathlib.Path(scratch))
        source = pathlib.Path(scratch, SOURCE).read_bytes()
    (target / COMPRESSED_SOURCE).write_bytes(gzip.compress(source, mtime=0))
    (target / JOURNALS).write_bytes(gzip.compress(json.dumps(journals).encode(), mtime=0))
    sys.stdout.write(
        f"recorded {len(journals)} runs with "
        f"{sum(len(journal['cuts']) for journal in journals.values())} cuts\n"
    )


if __name__ == "__main__":
    logging.disable()  # many steps fail on purpose
    main(pathlib.Path(sys.argv[1]))
