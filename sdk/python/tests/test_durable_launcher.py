# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The launcher starts the threads that are not cancelled in time."""

import threading
from unittest import mock

import pytest
from wait import until

from hawserdb.durable._launcher import Launcher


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


def test_a_start_is_retried_at_the_thread_limit(launcher):
    thread = mock.Mock(start=mock.Mock(side_effect=[RuntimeError("can't start new thread"), None]))
    launcher.add(thread)
    launcher.elapsed.set()
    until(lambda: not launcher._is_running)
    assert thread.start.call_count == 2
