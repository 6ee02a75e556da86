# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Measures each kind of call through each interface. README.md describes the benchmark."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import fnmatch
import itertools
import json
import os
import re
import signal
import statistics
import sys
from pathlib import Path

import shapes
from common import Client, Figures, System, medians, setting, settings
from protocol import Input
from rows import EVERY_INTERFACE, FLOOR, ROWS, Case, Row
from stores import SQL, HawserStore, PostgresStore, Store

HERE = Path(__file__).parent
WARM_UP = 2  # rounds, in which compilers and caches settle
FULL_SIZE = 1_000_000  # The rounds of larger states have fewer calls.
ROW_TIMEOUT = 900  # seconds for a row in one interface
MIN_HANDOVERS = 0.75  # Several workers take turns if this share of the turns changes the worker.

COLUMNS = {
    "row": 16,
    "interface": 10,
    "size": 10,
    "CPU ms": 8,
    "client": 8,
    "server": 8,
    "bytes": 10,
    "calls": 6,
    "entries": 7,
    "baseline": 10,
    "its CPU ms": 10,
    "its bytes": 10,
    "ratio": 20,
    "growth": 6,
}


class WrongResult(Exception):
    """A call has returned or stored the wrong thing."""


def client_command(interface: str, store: Store) -> list[object]:
    """Return the command that starts a client of the store."""
    kind = "hawser" if isinstance(store, HawserStore) else "postgres"
    typescript = Path(os.environ["CLIENTS"], "tools/bench/calls/typescript")
    commands: dict[str, list[object]] = {
        "go": [Path(os.environ["BUILT"], "client"), kind],
        "python": [sys.executable, HERE / f"{kind}_client.py"],
        "typescript": ["node", typescript / f"{kind}-client.ts"],
        "cli": [sys.executable, HERE / "cli_client.py"],
    }
    return commands[interface]


def loopback_bytes() -> int:
    """Return the bytes that have passed the loopback interface, including TCP's headers."""
    return int(re.findall(r"lo: *(\d+)", Path("/proc/net/dev").read_text())[0])


@dataclasses.dataclass
class Contestant:
    """A store, and the processes that call it."""

    system: System
    store: Store
    client: Client
    workers: list[Client]


class Series:
    """The rounds of one row at one size, by one contestant."""

    def __init__(self, contestant: Contestant, row: Row, size: int, prefix: str) -> None:
        self._contestant = contestant
        self._row = row
        self._prefix = prefix
        self._calls = max(row.calls * FULL_SIZE // max(size, FULL_SIZE), 2)
        self._done = 0
        self.rounds: list[Figures] = []

        state, edits = row.shape(size, self._calls * (WARM_UP + setting("ROUNDS", 3)))
        given = Input(
            prefix=prefix,
            agent=f"{prefix}/agent",
            partner=f"{prefix}/partner" if row.votes else f"{prefix}-partner",
            size=size,
            edits=edits,
            text=shapes.Writer().text(size) if row.has_text else "",
            served=row.served,
            votes=row.votes,
            typed=row.typed,
            sql=SQL,
        )
        self._case = Case(given, state, contestant.store)
        row.fixture(self._case)
        path = contestant.system.directory / f"{prefix}.json"
        path.write_text(json.dumps(given))
        for worker in contestant.workers if row is not FLOOR else []:
            worker.call("prepare", prefix, row.worker, str(path))
        contestant.client.call("prepare", prefix, row.operation, str(path))

    def play_round(self) -> None:
        """Measure the next round."""
        system, client = self._contestant.system, self._contestant.client
        calls_before, entries_before = self._counters()
        bytes_before = loopback_bytes()
        figures = system.measure(
            self._calls, lambda: client.call("run", self._prefix, self._done, self._calls)
        )
        figures["bytes"] = (loopback_bytes() - bytes_before) / self._calls
        calls, entries = self._counters()
        figures["calls"] = (calls - calls_before) / self._calls
        figures["entries"] = (entries - entries_before) / self._calls
        self._done += self._calls
        self.rounds.append(figures)

    def check(self) -> None:
        """Raise WrongResult unless the outcome of the calls is the expected one."""
        result = self._contestant.client.call("result", self._prefix)
        got, want = self._row.check(self._case, self._done - 1, result)
        if got != want:
            name = self._contestant.system.name
            raise WrongResult(f"{self._prefix} in {name}: got {got!r:.300}, want {want!r:.300}")
        if self._row.workers > 1 and self._contestant.workers:
            self._check_handovers()

    def _check_handovers(self) -> None:
        owners = {}
        for index, worker in enumerate(self._contestant.workers):
            worker.call("run", self._prefix, 0, 1)
            owners.update(dict.fromkeys(worker.call("result", self._prefix), index))
        pairs = itertools.pairwise(owners[step] for step in sorted(owners))
        share = statistics.mean(old != new for old, new in pairs)
        if share < MIN_HANDOVERS:
            raise WrongResult(f"{self._prefix}: only {share:.0%} of the turns changed the worker")

    def _counters(self) -> tuple[float, float]:
        system = self._contestant.system
        if not isinstance(self._contestant.store, HawserStore):
            return 0, 0
        return system.metric("hawser_calls_total"), system.log_entries()


def enter(
    stack: contextlib.ExitStack, system: System, store: Store, interface: str, workers: int
) -> Contestant:
    """Start the processes of a contestant, which end when the stack closes."""
    command = client_command(interface, store)
    clients = [system.start_client(*command) for _ in range(1 + workers)]
    for client in clients:
        stack.callback(system.kill, client.process)
    return Contestant(system, store, clients[0], clients[1:])


def play(name: str, interface: str, sizes: list[int], postgres: System) -> None:
    """Measure a row in one interface on a new node, and print a line for each size."""
    row = ROWS[name]
    has_postgres = row.has_postgres and interface != "cli"
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(System("Hawser"))
        node.start_hawser()
        store = HawserStore(node)
        stack.callback(store.db.close)
        hawser = enter(stack, node, store, interface, row.workers if row.worker else 0)
        ours = [Series(hawser, row, size, f"{name}-{size}") for size in sizes]
        if has_postgres:
            tables = PostgresStore(postgres)
            stack.callback(tables.connection.close)
            rival = enter(stack, postgres, tables, interface, 0)
            baselines = [Series(rival, row, size, f"{name}-{size}") for size in sizes]
        else:
            baselines = [Series(hawser, FLOOR, FLOOR.sizes[0], "floor")]

        everything = [*ours, *baselines]
        for number in range(WARM_UP + setting("ROUNDS", 3)):
            for series in reversed(everything) if number % 2 else everything:
                series.play_round()
        for series in everything:
            series.check()

    for size, series, baseline in zip(sizes, ours, itertools.cycle(baselines), strict=False):
        print_line(
            name,
            interface,
            f"{size:,}",
            *describe(series, baseline, "PostgreSQL" if has_postgres else "small save"),
            f"{statistics.median(ratios(series, ours[0])):.2f}",
        )


def ratios(series: Series, baseline: Series) -> list[float]:
    """Return the ratio of the CPU times within each measured round."""
    pairs = zip(series.rounds[WARM_UP:], baseline.rounds[WARM_UP:], strict=True)
    return [ours["CPU"] / theirs["CPU"] for ours, theirs in pairs]


def describe(series: Series, baseline: Series, baseline_name: str) -> list[str]:
    """Return the cells from "CPU ms" to "ratio"."""
    ours, theirs = medians(series.rounds[WARM_UP:]), medians(baseline.rounds[WARM_UP:])
    each = ratios(series, baseline)
    return [
        *(f"{ours[key]:.2f}" for key in ("CPU", "client", "server")),
        # The mean includes the rare calls that send a whole state.
        f"{statistics.mean(figures['bytes'] for figures in series.rounds[WARM_UP:]):,.0f}",
        *(f"{ours[key]:.1f}" for key in ("calls", "entries")),
        baseline_name,
        f"{theirs['CPU']:.2f}",
        f"{theirs['bytes']:,.0f}",
        f"{statistics.median(each):.2f} ({min(each):.2f} to {max(each):.2f})",
    ]


def print_line(*cells: str) -> None:
    """Print a line of the Markdown table."""
    padded = (cell.rjust(width) for cell, width in zip(cells, COLUMNS.values(), strict=True))
    print("|", " | ".join(padded), "|", flush=True)


def time_out(*_: object) -> None:
    """End a row whose client hangs."""
    raise TimeoutError(f"the row has taken more than {ROW_TIMEOUT} s")


def main() -> int:
    """Run the selected rows. Return 1 if one of them fails."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="?", default="*", help="names or patterns, with commas")
    names = []
    for pattern in parser.parse_args().rows.split(","):
        if not (matches := fnmatch.filter(ROWS, pattern)):
            parser.error(f"no row matches {pattern!r}; choose from {', '.join(ROWS)}")
        names += matches
    interfaces = settings("INTERFACES", ",".join(EVERY_INTERFACE))
    if not set(interfaces) <= set(EVERY_INTERFACE):
        parser.error(f"INTERFACES may name only {', '.join(EVERY_INTERFACE)}")
    ranks = {"small": 0, "medium": 1, "large": 2}
    chosen = settings("SIZES", ",".join(ranks))
    if not set(chosen) <= set(ranks):
        parser.error(f"SIZES may name only {', '.join(ranks)}")

    signal.signal(signal.SIGALRM, time_out)
    has_failed = False
    print_line(*COLUMNS)
    print_line(*("-" * width for width in COLUMNS.values()))
    with System("PostgreSQL") as postgres:
        if any(ROWS[name].has_postgres for name in names):
            postgres.start_postgres()
        for name, interface in itertools.product(names, interfaces):
            row = ROWS[name]
            if interface not in row.interfaces:
                continue
            sizes = sorted({row.sizes[min(ranks[word], len(row.sizes) - 1)] for word in chosen})
            signal.alarm(ROW_TIMEOUT)
            try:
                play(name, interface, sizes, postgres)
            except (WrongResult, RuntimeError, TimeoutError) as error:
                print(f"FAILED: {name} in {interface}: {error}", flush=True)
                has_failed = True
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
