# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""``python -m hawserdb.langgraph``: serves LangGraph graphs, and copies and verifies threads."""

from __future__ import annotations

import argparse
import contextlib
import pathlib
import re
import sqlite3
import sys
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer

from .._base.errors import HawserError, Invalid, NotFound, Unavailable
from .._base.extra import extra
from .._base.installer import install_command
from ._migrate import Report, copy_threads, verify_threads
from .compat import postgres_cursor
from .saver import HawserSaver

PERIOD = 5.0  # seconds between two progress lines
CODES = {"not_found": 3, "conflict": 4, "unavailable": 5, "outcome_unknown": 6}

ADDRESS = "postgresql://USER@HOST/DATABASE, or the path of a SQLite database"


def main() -> None:
    """Run a command."""
    parser = argparse.ArgumentParser(
        prog="python -m hawserdb.langgraph",
        description=(
            "Serve graphs, or copy threads from a PostgreSQL or SQLite checkpointer to the "
            "cluster at $HAWSER_URL."
        ),
    )
    commands = parser.add_subparsers(dest="command", required=True)
    copying = commands.add_parser(
        "copy", help="copy threads with their history; a repeated copy transfers only new data"
    )
    copying.add_argument(
        "--dry-run", action="store_true", help="only report how much would be copied"
    )
    verifying = commands.add_parser(
        "verify", help="compare each checkpoint with its copy; exit code 1 if they differ"
    )
    for command in (copying, verifying):
        command.add_argument("source", help=ADDRESS + "; the source is not modified")
        command.add_argument(
            "--thread",
            action="append",
            metavar="ID",
            help="select only this thread; may be repeated",
        )
        command.add_argument(
            "--encrypted",
            action="store_true",
            help="the values are encrypted with $LANGGRAPH_AES_KEY",
        )
    add_server_flags(
        commands.add_parser(
            "serve", help="serve the graphs of langgraph.json to LangGraph's clients"
        )
    )
    arguments = parser.parse_args()
    try:
        sys.exit(serve(arguments) if arguments.command == "serve" else run(arguments))
    except HawserError as error:
        sys.stderr.write(f"{error}\n")
        sys.exit(CODES.get(error.code, 1))
    except KeyboardInterrupt:
        sys.stderr.write("interrupted; run the same command again to resume\n")
        sys.exit(130)


def add_server_flags(command: argparse.ArgumentParser) -> None:
    """Define the flags of ``serve``. ``create_app`` has the defaults of its own parameters."""
    add = command.add_argument
    add(
        "--config",
        metavar="FILE",
        help="the project's file (default: langgraph.json, or else aegra.json)",
    )
    add("--host", default="127.0.0.1", help="the address to listen on (default: %(default)s)")
    add(
        "--port",
        type=int,
        default=2024,
        help="the port to listen on; 0 selects a free port (default: %(default)s)",
    )
    add(
        "--no-worker",
        dest="worker",
        action="store_false",
        help="only serve HTTP; other processes execute the runs",
    )
    add(
        "--allow-unauthenticated",
        action="store_true",
        help="serve other machines although the project has no auth",
    )
    add(
        "--allow-origin",
        dest="allow_origins",
        action="append",
        metavar="URL",
        help="accept this site's pages; may be repeated",
    )
    add(
        "--public-page",
        action="store_true",
        help="serve the page for trying a graph to other machines too",
    )
    add(
        "--replace-storage",
        action="store_true",
        default=None,
        help="start although the project has its own checkpointer or store",
    )
    add(
        "--reload",
        action="store_true",
        help="restart when a Python file, the project's file or its env file changes",
    )
    add(
        "--ttl",
        type=float,
        metavar="SECONDS",
        help="the time after which a dead process loses its runs (default: 3)",
    )
    add(
        "--grace",
        type=float,
        metavar="SECONDS",
        help="the time that running steps get after SIGTERM (default: 25)",
    )
    add(
        "--run-timeout",
        type=float,
        metavar="SECONDS",
        help="the max duration of one attempt of a run (default: 86400)",
    )
    add(
        "--deploy-timeout",
        type=float,
        metavar="SECONDS",
        help="the max wait of a run for a process that has its graph and its nodes (default: 20)",
    )
    add(
        "--keep-alive",
        type=int,
        metavar="SECONDS",
        help="the time after which an idle connection is closed (default: 75)",
    )
    add(
        "--no-uvloop",
        dest="uvloop",
        action="store_false",
        help="use asyncio's own event loop although uvloop is installed",
    )


def serve(arguments: argparse.Namespace) -> int:
    """Serve until a signal arrives, and return the exit code."""
    try:
        with extra("langgraph-server"):
            import uvicorn as _  # noqa: F401  # only the command needs it
        from .server._command import listen
    except ImportError as error:
        raise HawserError(error.msg) from None
    return listen(
        **{
            name: value
            for name, value in vars(arguments).items()
            if name != "command" and value is not None
        }
    )


def run(arguments: argparse.Namespace) -> int:
    """Copy or verify, and return the exit code."""
    options: Any = {"threads": arguments.thread, "progress": Progress()}
    with source(arguments.source) as saver:
        target = HawserSaver()
        if arguments.encrypted:
            saver.serde = target.serde = encryption()
        if arguments.command == "copy":
            report = copy_threads(saver, target, dry_run=arguments.dry_run, **options)
            done = (
                f"checkpoints {'to copy' if arguments.dry_run else 'copied'}: "
                f"{report.checkpoints}, "
                f"already present: {report.present}"
            )
        else:
            report = verify_threads(saver, target, **options)
            done = f"checkpoints compared: {report.checkpoints}"
    for problem in report.problems:
        sys.stderr.write(f"{problem}\n")
    sys.stdout.write(f"threads: {report.threads}, {done}\n")
    if report.removed:
        sys.stdout.write(
            f"old checkpoints skipped because retention removed their copies: {report.removed}\n"
        )
    return 1 if report.problems else 0


class Progress:
    """Prints a progress line periodically."""

    def __init__(self) -> None:
        self._last = time.monotonic()

    def __call__(self, report: Report) -> None:
        """Print the progress if the period has passed."""
        if time.monotonic() - self._last > PERIOD:
            self._last = time.monotonic()
            done = report.checkpoints + report.present + report.removed
            sys.stderr.write(f"{done} of {report.total} checkpoints, {report.threads} threads\n")


def encryption() -> EncryptedSerializer:
    """Return the serializer for $LANGGRAPH_AES_KEY."""
    try:
        return EncryptedSerializer.from_pycryptodome_aes()
    except (ImportError, ValueError) as error:
        raise Invalid(str(error)) from None


def source(address: str) -> contextlib.AbstractContextManager[BaseCheckpointSaver[Any]]:
    """Open the source with the matching LangGraph checkpointer."""
    if address.startswith(("postgresql://", "postgres://")):
        return postgres(address)
    if "://" in address:
        raise Invalid(f"the source must be {ADDRESS}")
    return sqlite(pathlib.Path(address))


def missing(*packages: str) -> HawserError:
    """Return the error for a package that is not installed."""
    return HawserError(
        f"the source requires a package that is not installed: {install_command(*packages)}"
    )


def no_tables(where: str) -> HawserError:
    """Return the error for a database without checkpoint tables."""
    return NotFound(f"{where} has no LangGraph checkpointer tables")


def old_tables(where: str, package: str) -> HawserError:
    """Return the error for tables that need a migration, which only their owner should start."""
    return Invalid(
        f"{where} has the tables of an older checkpointer. "
        "To migrate them, call the checkpointer's setup() "
        f"once with the {package} that is installed here, "
        "or install the release that your program uses"
    )


@contextlib.contextmanager
def postgres(address: str) -> Iterator[BaseCheckpointSaver[Any]]:
    """Connect to PostgreSQL."""
    try:
        import psycopg
        from langgraph.checkpoint.postgres import PostgresSaver
    except ImportError:
        raise missing("langgraph-checkpoint-postgres", "psycopg[binary]") from None
    try:
        with PostgresSaver.from_conn_string(address) as saver:
            with postgres_cursor(saver) as cursor:
                cursor.execute("SELECT task_path FROM checkpoint_writes LIMIT 0")
            yield saver
    except psycopg.errors.UndefinedTable:
        raise no_tables("the database") from None
    except psycopg.errors.UndefinedColumn:
        raise old_tables("the database", "langgraph-checkpoint-postgres") from None
    except psycopg.OperationalError as error:
        raise Unavailable(f"PostgreSQL: {without_password(str(error), address)}") from None
    except psycopg.Error as error:
        raise HawserError(f"PostgreSQL: {without_password(str(error), address)}") from None


def without_password(text: str, address: str) -> str:
    """Remove the address's password from a message.

    The fragments of a password with unescaped characters are removed too.
    """
    secret = address.partition("://")[2].rpartition("@")[0].partition(":")[2]
    given = urllib.parse.parse_qs(address.partition("?")[2]).get("password", [])
    parts = {secret, urllib.parse.unquote(secret), *re.split(r"[:/?#@]", secret), *given} - {""}
    for part in sorted(parts, key=len, reverse=True):
        text = text.replace(part, "***")
    return text.strip()


@contextlib.contextmanager
def sqlite(file: pathlib.Path) -> Iterator[BaseCheckpointSaver[Any]]:
    """Open a SQLite file."""
    try:
        from langgraph.checkpoint.sqlite import SqliteSaver
    except ImportError:
        raise missing("langgraph-checkpoint-sqlite") from None
    if not file.is_file():
        raise NotFound(f"file {file} not found; the source must be {ADDRESS}")
    with contextlib.closing(
        sqlite3.connect(f"{file.resolve().as_uri()}?mode=rw", uri=True, check_same_thread=False)
    ) as connection:
        try:
            connection.execute("PRAGMA query_only = ON")
            connection.execute("SELECT checkpoint_id FROM checkpoints LIMIT 0")
            connection.execute("SELECT task_path FROM writes LIMIT 0")
            saver = SqliteSaver(connection)
            saver.is_setup = True  # otherwise the saver would modify the tables
            yield saver
        except sqlite3.DatabaseError as error:
            if "no such table" in str(error):
                raise no_tables(str(file)) from None
            if "no such column" in str(error):
                raise old_tables(str(file), "langgraph-checkpoint-sqlite") from None
            raise HawserError(f"{file}: {error}") from None


if __name__ == "__main__":
    main()
