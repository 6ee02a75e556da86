# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records durable agents of the imported package, cut at every save.

Usage: ``python -m agent_recording.record FOLDER``.

It writes the workflows to agents.py, and one object per run to agents.json.gz. The object has the
fields of an Outcome, and the cuts as in journals/record.py. The recording is written only if this
release finishes every cut as the replay requires.
"""

from __future__ import annotations

import gzip
import json
import logging
import pathlib
import shutil
import sys
from typing import Any

from journals.record import RecordingClient
from journals.replay import Json

from hawserdb import testing

from .replay import JOURNALS, SOURCE, Program

WORKFLOWS = pathlib.Path(__file__).with_name("workflows.py")


class RecordedProgram(Program):
    """A program whose answers are counted in the cuts."""

    def answer(self, db: Any, name: str, question: str, answer: str) -> None:
        db.action.number = db.cuts[-1]["actions"] + 1
        super().answer(db, name, question, answer)

    def record(self, url: str, name: str) -> Json:
        with RecordingClient(url) as db:
            self.workflows[name].start(name, hawser=db)
            return {**self.finish(db, name)._asdict(), "cuts": db.cuts}


def main(target: pathlib.Path) -> None:
    if (target / JOURNALS).exists():
        sys.exit(f"{target / JOURNALS} exists, and a recording is never replaced")
    with testing.server() as server:
        recorded, program = RecordedProgram(WORKFLOWS), Program(WORKFLOWS)
        journals, failures = {}, []
        for name in recorded.workflows:
            try:
                journal = journals[name] = recorded.record(server.url, name)
                for number in range(len(journal["cuts"])):
                    program.continue_cut(server.url, name, journal, number)
            except Exception as error:
                failures.append(f"{name}: {error}")
    if failures:
        sys.exit("\n".join(["nothing was recorded, because runs have failed:", *failures]))
    shutil.copy(WORKFLOWS, target / SOURCE)
    (target / JOURNALS).write_bytes(gzip.compress(json.dumps(journals).encode(), mtime=0))


if __name__ == "__main__":
    logging.disable()  # agents with one key cause warnings
    main(pathlib.Path(sys.argv[1]))
