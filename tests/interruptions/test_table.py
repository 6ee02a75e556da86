# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every call survives every interruption, in every client.

The oracle of each cell is the same program without the interruption.
"""

from __future__ import annotations

import contextlib
import threading
import zlib
from concurrent.futures import Future, ThreadPoolExecutor

import pytest
from faults import COLUMNS, UNDISTURBED, Column
from play import Observation, play
from rows import LANGUAGES, PROGRAMS, ROWS, Row
from rules import rule_of
from scenes import TTL

# More cells at once would only compete for the CPU, unless they wait for a TTL.
BUSY_CELLS, WAITING_CELLS = 6, 12

# Open faults: no node recognizes a retry of these calls. The reference describes the consequences.
REPEATS = ("lost_response", "late_request", "pause_one", "pause_three")
OPEN_FAULTS = {
    "pin": (LANGUAGES, ["late_request", "pause_three"]),
    "set_retention": (LANGUAGES, ["late_request", "pause_three"]),
    "remove_retention": (["go"], ["late_request", "pause_three"]),
    "undelete": (["go"], ["late_request", "pause_three"]),
    "observe": (LANGUAGES, REPEATS),
    "forget_effects": (["go"], ["lost_response"]),  # only the returned count is too low
}


class Table:
    """Plays the cells concurrently, and each undisturbed program once."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._busy = ThreadPoolExecutor(BUSY_CELLS)
        self._waiting = ThreadPoolExecutor(WAITING_CELLS)
        self._lock = threading.Lock()
        self._references: dict[tuple[str, str, str], Future[Observation]] = {}
        self.cells: dict[tuple[Row, Column], Future[None]] = {}

    def reference(self, row: Row, function: str = "") -> Observation:
        """Return the observation of a row's program, or of another function in its scene."""
        mine: Future[Observation] = Future()
        with self._lock:
            found = self._references.setdefault((row.language, row.program, function), mine)
        if found is mine:
            try:
                mine.set_result(play(self._cluster, row, UNDISTURBED, function))
            except Exception as error:
                mine.set_exception(RuntimeError(f"the undisturbed program fails: {error!r}"))
        return found.result()

    def start(self, cells: list[tuple[Row, Column]]) -> None:
        for row in dict.fromkeys(row._replace(target="") for row, _ in cells):
            self._pool_of(row).submit(self.reference, row)
        for row, column in cells:
            self.cells[row, column] = self._pool_of(row).submit(self._check, row, column)

    def _pool_of(self, row: Row) -> ThreadPoolExecutor:
        return self._waiting if PROGRAMS[row.program].waits > TTL else self._busy

    def close(self) -> None:
        for pool in (self._busy, self._waiting):
            pool.shutdown(cancel_futures=True)

    def _check(self, row: Row, column: Column) -> None:
        undisturbed = self.reference(row)
        may_be_unknown = rule_of(row.target) == "sent once" and column.breaks_connection

        def allowed_effects(seen: Observation) -> list[dict]:
            if seen.is_unknown:
                return [undisturbed.effect, self.reference(row, "nothing").effect]
            return [undisturbed.effect]

        def is_settled(seen: Observation) -> bool:
            return is_open_fault(row, column) or seen.effect in allowed_effects(seen)

        seen = play(self._cluster, row, column, is_expected=is_settled)
        if not (seen.is_unknown and may_be_unknown):
            require_equal(seen.outcome, undisturbed.outcome)
        if seen.effect not in allowed_effects(seen):
            require_equal(seen.effect, undisturbed.effect)


class DifferenceError(AssertionError):
    """The interruption has changed the outcome or the effect of a program."""


def require_equal(got: dict, want: dict) -> None:
    keys = [key for key in sorted({*got, *want}) if got.get(key) != want.get(key)]
    if keys:
        lines = [f"{key}: got {got.get(key)}, want {want.get(key)}" for key in keys]
        raise DifferenceError("\n".join(lines))


def is_open_fault(row: Row, column: Column) -> bool:
    languages, columns = OPEN_FAULTS.get(row.program, ((), ()))
    return row.language in languages and column.name in columns


@pytest.fixture(scope="module")
def table(request, cluster):
    """Start all selected cells, so that each test only awaits its own."""
    selected = [item for item in request.session.items if item.originalname == "test_cell"]
    with contextlib.closing(Table(cluster)) as table:
        table.start([item.callspec.params["cell"] for item in selected])
        yield table


def is_in_ci(row: Row, column: Column) -> bool:
    """Select a third of the cells: two columns of each row, and other columns in each language."""
    offset = zlib.crc32(row.program.encode()) + LANGUAGES.index(row.language)
    return (offset + COLUMNS.index(column)) % len(LANGUAGES) == 0


def parameter(row: Row, column: Column):
    name = "-".join([*row, column.name]).replace(" ", "_").replace("/", "_")
    marks = [] if is_in_ci(row, column) else [pytest.mark.full]
    if is_open_fault(row, column):
        # Whether a paused node executes an abandoned request depends on a race.
        is_certain = column.breaks_connection
        reason = "a retry is executed twice"
        marks.append(pytest.mark.xfail(raises=DifferenceError, strict=is_certain, reason=reason))
    return pytest.param((row, column), id=name, marks=marks)


@pytest.mark.parametrize("cell", [parameter(row, column) for row in ROWS for column in COLUMNS])
def test_cell(table, cell):
    if error := table.cells[cell].exception():
        raise error.with_traceback(None)  # the frames of the pool would hide the message


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_write_of_a_program_has_a_row(table, language):
    rows = [row for row in ROWS if row.language == language]
    sent = {name for row in rows for name in table.reference(row).requests}
    writes = {name.removesuffix(" at once") for name in sent if rule_of(name) != "read"}
    assert writes - {row.target for row in rows} == set()
