# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The commands for durable runs: ``python -m hawserdb.durable``."""

from __future__ import annotations

import argparse
import importlib
import json
import logging
import signal
import sys
import threading
import unicodedata
from typing import TextIO

from ..client import Hawser
from ..errors import HawserError
from ..hold import TTL
from . import steer
from .journal import PREFIX, WAITING, answer
from .worker import Worker
from .workflow import AnyWorkflow, WorkflowFunction


def main() -> None:
    """Run a command."""
    parser = argparse.ArgumentParser(prog="python -m hawserdb.durable", description="Durable runs, at the nodes in $HAWSER_URL.")
    commands = parser.add_subparsers(dest="command", required=True)
    worker = commands.add_parser("work", help="do the runs of a module's workflows, also those whose process died")
    worker.add_argument("module", help="as for python -m; it is imported")
    worker.add_argument("--threads", type=int, default=8, help="runs at a time (default: %(default)s)")
    worker.add_argument("--ttl", type=float, default=TTL, help="seconds after which a dead process loses its runs (default: 3)")
    every = commands.add_parser("list", help="list the runs that have not ended, and what they ask")
    every.add_argument("prefix", nargs="?", default="", help="the first segments of their ids")
    every.add_argument("--all", action="store_true", help="also those that are done or cancelled")
    status = commands.add_parser("status", help="show how a run stands, and what it waits for")
    result = commands.add_parser("result", help="wait until a run is done, and print its result as JSON")
    result.add_argument("--timeout", type=float, help="seconds to wait at most")
    cancel = commands.add_parser("cancel", help="end a run for good")
    cancel.add_argument("--reason", default="", help="why, for those who look at the run later")
    reply = commands.add_parser("answer", help="answer what a run asks")
    for command in (status, result, cancel, reply):
        command.add_argument("run", help="its id")
    reply.add_argument("answer", help="a text, or JSON with --json")
    reply.add_argument("--question", default="", help="the first words of the question, if there are several")
    reply.add_argument("--json", action="store_true", help="the answer is JSON")
    arguments = parser.parse_args()
    logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO, handlers=[Terminal()])
    try:
        if arguments.command == "work":
            work(arguments.module, arguments.threads, arguments.ttl)
        elif arguments.command == "list":
            show(arguments.prefix, arguments.all)
        elif arguments.command == "status":
            write(f"{steer.status(arguments.run)}\n")
        elif arguments.command == "result":
            steer.result(arguments.run, timeout=arguments.timeout)
            write(json.dumps(Hawser().agent(PREFIX + arguments.run).load()["result"]) + "\n")  # as it is kept, without its types
        elif arguments.command == "cancel":
            steer.cancel(arguments.run, reason=arguments.reason)
        else:
            answer(arguments.run, json.loads(arguments.answer) if arguments.json else arguments.answer, question=arguments.question)
    except (HawserError, TimeoutError) as error:
        sys.exit(for_stream(sys.stderr, str(error)))
    except json.JSONDecodeError as error:
        sys.exit(f"the answer is not JSON ({error}); without --json it is a text")
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)


def work(module: str, threads: int, ttl: float) -> None:
    """Do runs until SIGINT or SIGTERM. The second one ends the process at once."""
    if threads < 1:
        sys.exit(f"--threads is {threads}, so the worker would do nothing; set it to 1 or more")
    sys.path.insert(0, "")
    try:
        names = vars(importlib.import_module(module))
    except ModuleNotFoundError as error:
        if not error.name or not f"{module}.".startswith(f"{error.name}."):
            raise  # the module is there, and imports one that is not
        sys.exit(f"there is no module {module!r} in this folder or among the installed ones; for orders.py write orders")
    found: dict[str, AnyWorkflow] = {}
    for item in names.values():
        if isinstance(item, WorkflowFunction) and found.setdefault(item.full_name, item) is not item:
            sys.exit(f"module {module!r} has two workflows {item.full_name!r}; give one of them another name=")
    if not found:
        sys.exit(f"module {module!r} has no function that is marked with @durable.workflow")
    worker = Worker(Hawser(), found, threads, ttl)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    thread = threading.Thread(target=worker.run)
    logging.getLogger("hawserdb").info("working on %s", ", ".join(found))
    try:
        thread.start()  # in the block, because a signal may come at once
        thread.join()
    except KeyboardInterrupt:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        worker.stop()
        thread.join()


def show(prefix: str, ended: bool) -> None:
    """Print a line for each run, and one for each of its questions."""
    for run in steer.list(prefix, ended=ended):
        state = WAITING if run.state == "failed" else run.state  # as released; its question tells of the failure
        write("\n    ".join([f"{run.id}\t{run.workflow.rpartition(':')[2]}\t{state}\t{run.owner}", *run._asked()]) + "\n")


class Terminal(logging.StreamHandler):  # type: ignore[type-arg]
    """Logs to stderr. The log quotes questions."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the text of a record."""
        return for_stream(self.stream, super().format(record))


def write(text: str) -> None:
    """Write to stdout."""
    sys.stdout.write(for_stream(sys.stdout, text))


def for_stream(stream: TextIO, text: str) -> str:
    """Return the text for a stream. A terminal gets control characters as escapes, because a model may have written the text."""
    if not stream.isatty():
        return text
    obeyed = {c for c in text if c not in "\n\t\u200c\u200d" and unicodedata.category(c) in ("Cc", "Cf", "Zl", "Zp")}
    return text.translate({ord(c): c.encode("unicode_escape").decode() for c in obeyed})


if __name__ == "__main__":
    main()
