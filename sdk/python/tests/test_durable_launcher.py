# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The launcher starts the threads that are not cancelled in time."""

import subprocess
import sys
import threading
from unittest import mock

import pytest
from wait import until

from hawserdb.durable._concurrency.launcher import Launcher


@pytest.fixture
def launcher():
    """Return a launcher whose intervals end only once the test has set ``elapsed``."""
    launcher = Launcher(0)
    launcher.elapsed = threading.Event()
    launcher._wait = launcher.elapsed.wait
    yield launcher
    launcher.elapsed.set()


def test_a_cancelled_thread_never_starts(launcher):
    short, long = mock.Mock(), mock.Mock()
    launcher.add(short)
    launcher.add(long)
    assert launcher.cancel(short)
    launcher.elapsed.set()
    until(lambda: not launcher._is_running)
    assert (short.start.call_count, long.start.call_count) == (0, 1)
    assert not launcher.cancel(long)


def test_an_idle_launcher_starts_again(launcher):
    launcher.elapsed.set()
    for thread in mock.Mock(), mock.Mock():
        launcher.add(thread)
        until(lambda: not launcher._is_running)
        assert thread.start.call_count == 1


def test_a_start_is_retried_at_the_thread_limit(launcher, caplog):
    thread = mock.Mock(
        start=mock.Mock(side_effect=[RuntimeError("can't start new thread"), MemoryError(), None])
    )
    launcher.add(thread)
    launcher.elapsed.set()
    until(lambda: not launcher._is_running)
    assert thread.start.call_count == 3
    assert caplog.text.count("cannot start the thread") == 1


LATE_PATCH = """
import threading, time
from unittest import mock
from gevent import monkey
from hawserdb.durable._runner.monitor import monitored

def execute():
    execution, checked = mock.MagicMock(running=(), attempts=()), threading.Event()
    execution.journal.claim.confirm = checked.set
    with monitored(execution):
        checked.wait()

execute()
while threading.active_count() > 1:
    time.sleep(0.01)
monkey.patch_all()
execute()
"""


def test_monitors_start_after_a_late_patch_by_gevent():
    ended = subprocess.run([sys.executable, "-c", LATE_PATCH], timeout=120, check=False)
    assert ended.returncode == 0
