# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The series that earlier releases have recorded continue with the right periods.

See journals/series.py.
"""

import datetime
import json

import pytest
from journals.series import DEPLOY, END, FILE, UTC, store, workflow_of
from released import RECORDINGS

from hawserdb import durable
from hawserdb.testing import plugin

hawser = plugin.hawser
DAY = datetime.timedelta(days=1)
COMMITS = sorted({"0c0f2053", *(file.parent.name for file in RECORDINGS.glob(f"*/{FILE}"))})
# A Sunday; no worker has run since Wednesday, 24 March.
RETURN = datetime.datetime(2060, 3, 28, 12, tzinfo=UTC)

# The day of March and the time in UTC of each new run: when a worker returns, and in the next 24
# hours.
EXPECTED = {
    "daily": ("28T03:00", "29T03:00"),
    "daily-catch-up": ("25T03:00 26T03:00 27T03:00 28T03:00", "29T03:00"),
    "daily-berlin": ("25T02:00 26T02:00 27T02:00 28T01:00", "29T01:00"),
    "hours": ("25T03:00 26T15:00 28T03:00", ""),
    "cron": ("26T09:00", "29T09:00"),
    "cron-catch-up": ("26T09:00", "29T09:00"),
    "cron-berlin": ("25T01:30 26T01:30 27T01:30 28T01:00", "29T00:30"),
    "cron-not-yet": ("27T09:00", ""),
    "skip": ("28T03:00", "29T03:00"),
    "skip-active": ("", "29T03:00"),
    "skip-catch-up": ("25T03:00 26T03:00 27T03:00 28T03:00", "29T03:00"),
    "skip-catch-up-active": ("", "29T03:00"),
    "ended": ("", "29T03:00"),
    "ended-cron": ("", "29T03:00"),
}


def periods(name):
    """Return the periods of a series' runs."""
    ids = [run.id for run in durable.list(name, ended=True)]
    return {datetime.datetime.strptime(run_id, f"{name}/%Y-%m-%dT%H:%M:%S%z") for run_id in ids}


def short(times):
    return " ".join(f"{time:%dT%H:%M}" for time in sorted(times))


@pytest.mark.parametrize("commit", COMMITS)
def test_recorded_series_continue_after_downtime(hawser, commit):
    recording = json.loads((RECORDINGS / commit / FILE).read_text(encoding="utf-8"))
    declarations = recording["declarations"]
    store(hawser, recording["versions"])
    recorded = {name: periods(name) for name in declarations}

    hawser.advance(RETURN - hawser.now())
    hawser.worker(*(workflow_of(name, declared) for name, declared in declarations.items()))
    hawser.until_idle()
    at_return = {name: periods(name) - recorded[name] for name in declarations}
    for name, declared in declarations.items():
        if declared.get("asks"):
            durable.answer(f"{name}/{DEPLOY:%Y-%m-%d}T03:00:00Z", "yes")
    hawser.advance(DAY)
    later = {name: periods(name) - recorded[name] - at_return[name] for name in declarations}

    assert {name: (short(at_return[name]), short(later[name])) for name in EXPECTED} == EXPECTED
    last = max(recorded["daily-from-now"])  # its time of day is that of the recorder's start
    days = range(1, (RETURN + DAY - last).days + 1)
    assert at_return["daily-from-now"] | later["daily-from-now"] == {
        last + number * DAY for number in days
    }
    assert list(durable.list()) == []  # every run has ended


@pytest.mark.parametrize("commit", COMMITS)
def test_recorded_series_that_the_upgrade_edits_do_not_run_for_the_past(hawser, commit):
    recording = json.loads((RECORDINGS / commit / FILE).read_text(encoding="utf-8"))
    store(hawser, recording["versions"])
    edits = {
        "daily-catch-up": 1,
        "cron-catch-up": "0 9 * * *",
        "cron-not-yet": "0 9 * * TUE,SAT",
        "hours": "0 5 * * *",
    }
    recorded = {name: periods(name) for name in edits}

    hawser.advance(END + DAY - hawser.now())
    hawser.worker(
        *(
            workflow_of(name, {**recording["declarations"][name], "period": edits[name]})
            for name in edits
        )
    )
    hawser.until_idle()
    found = {name: short(periods(name) - recorded[name]) for name in edits}
    # Both of its schedules have this missed period.
    assert found == dict.fromkeys(edits, "") | {"daily-catch-up": "25T03:00"}
