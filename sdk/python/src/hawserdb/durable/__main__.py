# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The commands for durable runs: ``python -m hawserdb.durable``."""

from __future__ import annotations

import argparse
import json
import logging
import os
import signal
import sys
import unicodedata
from collections.abc import Iterator
from typing import TextIO

from .._base import signals, tracing
from .._base.errors import HawserError
from .._base.monotonic import now
from .._client.client import Hawser
from .._leases.hold import TTL
from . import control, inspection
from ._commands import check
from ._commands.modules import load
from ._commands.shutdown import SIGNAL_DELAY, Restarter, run_until_signal
from ._journal.journal import PREFIX
from ._worker.worker import GRACE, Worker

PROGRESS = 2.0  # seconds between two progress lines
STATES = ("open", "sleeping", "waiting", "failed", "cancelling", "cancelled", "done")


def main() -> None:
    """Run a command."""
    arguments = parser().parse_args()
    logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO, handlers=[Terminal()])
    try:
        run(arguments)
    except (HawserError, TimeoutError) as error:
        sys.exit(for_stream(sys.stderr, str(error)))
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)


def parser() -> argparse.ArgumentParser:
    """Return the parser of the command line."""
    root = argparse.ArgumentParser(
        prog="python -m hawserdb.durable",
        description="Execute and manage durable runs on the cluster at $HAWSER_URL.",
    )
    commands = root.add_subparsers(dest="command", required=True)
    worker = commands.add_parser(
        "work", help="execute the runs of a module's workflows, including runs whose process died"
    )
    worker.add_argument(
        "--threads",
        type=int,
        default=8,
        help="maximum number of concurrent runs (default: %(default)s)",
    )
    worker.add_argument(
        "--ttl",
        type=float,
        default=TTL,
        help="seconds after which a dead process loses its runs (default: 3)",
    )
    worker.add_argument(
        "--grace",
        type=float,
        default=GRACE,
        help="seconds to let running steps finish after SIGTERM (default: 60)",
    )
    checker = commands.add_parser(
        "check",
        help="replay unfinished runs against a module's code, without calling steps or writing",
    )
    for command in (worker, checker):
        command.add_argument("module", help="the module to import, named as for python -m")
        command.add_argument(
            "--loop-per-run", action="store_true", help="give each async run its own event loop"
        )
    listing = commands.add_parser("list", help="list unfinished runs and their open questions")
    listing.add_argument(
        "prefix",
        nargs="?",
        default="",
        help="list only runs whose ids start with these path segments",
    )
    listing.add_argument(
        "--all", action="store_true", help="include runs that are done or cancelled"
    )
    listing.add_argument(
        "--tag", action="append", help="list only runs with this tag, newest first; can be repeated"
    )
    listing.add_argument("--state", choices=STATES, help="list only runs in this state")
    status = commands.add_parser(
        "status", help="show the state of a run and what it is waiting for"
    )
    result = commands.add_parser(
        "result", help="wait until a run is done, and print its result as JSON"
    )
    result.add_argument("--timeout", type=float, help="maximum time to wait, in seconds")
    answer = commands.add_parser("answer", help="answer an open question of a run")
    send = commands.add_parser("send", help="send a message to a run")
    for command in (status, result, answer, send):
        command.add_argument("run", help="the run id")
    answer.add_argument("answer", help="a string, or JSON with --json")
    answer.add_argument(
        "--question",
        default="",
        help="the question or its first words; required if several are open",
    )
    answer.add_argument("--json", action="store_true", help="parse the answer as JSON")
    send.add_argument("message", help="a string, or JSON with --json")
    send.add_argument("--json", action="store_true", help="parse the message as JSON")
    retry = commands.add_parser(
        "retry", help="retry a failed run, or all failed runs under a prefix"
    )
    cancel = commands.add_parser(
        "cancel", help="permanently cancel a run, or all runs under a prefix"
    )
    cancel.add_argument("--reason", default="", help="a reason to show in the run's status")
    for command in (retry, cancel):
        target = command.add_mutually_exclusive_group(required=True)
        target.add_argument("run", nargs="?", help="the run id")
        target.add_argument(
            "--prefix",
            help="select runs whose ids start with these path segments, and print each id",
        )
    return root


def run(arguments: argparse.Namespace) -> None:
    """Run the command that the arguments name."""
    if arguments.command == "work":
        work(
            arguments.module,
            arguments.threads,
            arguments.ttl,
            arguments.grace,
            arguments.loop_per_run,
        )
    elif arguments.command == "check":
        check_deploy(arguments.module, loop_per_run=arguments.loop_per_run)
    elif arguments.command == "list":
        show(arguments.prefix, arguments.all, arguments.state, arguments.tag)
    elif arguments.command == "status":
        write(f"{inspection.status(arguments.run)}\n")
    elif arguments.command == "result":
        inspection.result(arguments.run, timeout=arguments.timeout)
        # Print the stored JSON, because a result with its Python types may not be serializable.
        state = Hawser().agent(PREFIX + arguments.run).load()
        write(json.dumps(state["result"]) + "\n")
    elif arguments.command == "answer":
        value = value_of(arguments.answer, "answer", is_json=arguments.json)
        control.answer(arguments.run, value, question=arguments.question)
    elif arguments.command == "send":
        control.send(arguments.run, value_of(arguments.message, "message", is_json=arguments.json))
    elif arguments.command == "retry" and arguments.run is None:
        report(
            control.retry_each(arguments.prefix, Hawser()),
            f"no failed runs under {arguments.prefix!r}",
        )
    elif arguments.command == "retry":
        control.retry(arguments.run)
    elif arguments.run is None:
        report(
            control.cancel_each(arguments.prefix, arguments.reason, Hawser()),
            f"no active runs under {arguments.prefix!r}",
        )
    else:
        control.cancel(arguments.run, reason=arguments.reason)


def value_of(text: str, what: str, *, is_json: bool) -> object:
    """Return the value of an answer or a message on the command line."""
    try:
        return json.loads(text) if is_json else text
    except json.JSONDecodeError as error:
        sys.exit(f"the {what} is not valid JSON ({error}); omit --json to send a string")


def report(run_ids: Iterator[str], if_none: str) -> None:
    """Print the id of each run that a command has changed."""
    is_empty = True
    for run_id in run_ids:
        is_empty = False
        write(run_id + "\n")
    if is_empty:
        sys.stderr.write(for_stream(sys.stderr, if_none + "\n"))


def check_deploy(module: str, *, loop_per_run: bool) -> None:
    """Print what a worker of a module would do with the unfinished runs.

    Exit with 1 if a run would ask a person or fail.
    """
    load(module)
    hawser = Hawser()
    runs = check.unfinished(hawser)
    findings = []
    shown_at = now()
    sys.stderr.write(f"unfinished runs in namespace {hawser.namespace!r}: {len(runs)}\n")
    try:
        for finding in check.check_module(module, runs, loop_per_run=loop_per_run):
            findings.append(finding)
            if now() >= shown_at + PROGRESS:
                shown_at = now()
                sys.stderr.write(f"checked {len(findings)} of {len(runs)} runs\n")
    finally:
        write("".join(line + "\n" for line in check.summary(findings)))
    if any(finding.verdict in (check.ASKS, check.FAILS) for finding in findings):
        sys.exit(1)


def work(
    module: str, threads: int, ttl: float, grace: float = GRACE, loop_per_run: bool = False
) -> None:
    """Execute the runs of a module's workflows until SIGINT or SIGTERM."""
    if threads < 1:
        sys.exit(f"--threads must be at least 1, not {threads}")
    signals.exit_on_sigterm()
    restarter = Restarter()
    found = load(module)
    for workflow in found.values():
        workflow._loop_per_run |= any(name in workflow._names for name in restarter.isolated)
    worker = Worker(
        Hawser(),
        found,
        threads,
        ttl,
        grace=grace,
        loop_per_run=loop_per_run,
        signal_delay=SIGNAL_DELAY,
    )
    run_until_signal(worker, f"working on {', '.join(found)}", restarter)
    if worker.has_left_threads:  # a normal exit would wait for the abandoned threads
        sys.stdout.flush()
        tracing.flush()
        logging.shutdown()
        os._exit(0)


def show(prefix: str, ended: bool, state: str | None, tags: list[str] | None = None) -> None:
    """Print a line for each run, and one for each of its questions."""
    for run in inspection.list(prefix, ended=ended or state in ("done", "cancelled"), tags=tags):
        if state in (None, run.state):
            line = f"{run.id}\t{run.workflow.rpartition(':')[2]}\t{run.state}\t{run.owner}"
            write("\n    ".join([line, *run._asked()]) + "\n")


class Terminal(logging.StreamHandler):  # type: ignore[type-arg]
    """A log handler for stderr that escapes control characters, as questions may contain some."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the text of a record."""
        return for_stream(self.stream, super().format(record))


def write(text: str) -> None:
    """Write to stdout."""
    sys.stdout.write(for_stream(sys.stdout, text))


def for_stream(stream: TextIO, text: str) -> str:
    """Return a text with its control characters escaped, if the stream is a terminal.

    A language model may have written the text, and a terminal would obey those characters.
    """
    if not stream.isatty():
        return text
    obeyed = {
        c
        for c in text
        if c not in "\n\t\u200c\u200d" and unicodedata.category(c) in ("Cc", "Cf", "Zl", "Zp")
    }
    return text.translate({ord(c): c.encode("unicode_escape").decode() for c in obeyed})


if __name__ == "__main__":
    main()
