# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A durable worker that is process 1 of its container obeys SIGTERM."""

from __future__ import annotations

import pytest
from container import SLOW_MODULE, TERMINATED, container
from outside import output, python

WORK = ("-m", "hawserdb.durable", "work", "jobs")
FORKING_MODULE = """
import os, signal, time
from hawserdb import durable

def print_handler_of_child():
    if pid := os.fork():
        os.waitpid(pid, 0)
    else:
        print(signal.getsignal(signal.SIGTERM) == signal.SIG_DFL, flush=True)
        os._exit(0)

print_handler_of_child()

def stay():
    print_handler_of_child()
    running = signal.getsignal(signal.SIGTERM)
    print("running", flush=True)
    while signal.getsignal(signal.SIGTERM) is running:
        time.sleep(0.01)
    print("stopping", flush=True)
    time.sleep(600)

@durable.workflow
def job(run):
    run.step("stay", stay)
"""


def test_sigterm_ends_the_import(tmp_path):
    (tmp_path / "jobs.py").write_text(SLOW_MODULE)
    with container(*WORK, folder=tmp_path) as worker:
        assert worker.read_line() == "importing"
        worker.terminate()
        assert worker.exit_code() == TERMINATED


@pytest.mark.usefixtures("db")
def test_a_second_sigterm_ends_the_worker_and_children_keep_the_default(tmp_path):
    (tmp_path / "jobs.py").write_text(FORKING_MODULE)
    output(python("-c", "import jobs; jobs.job.start('a')", folder=tmp_path))
    with container(*WORK, "--grace", "600", folder=tmp_path) as worker:
        assert [worker.read_line() for _ in range(3)] == ["True", "True", "running"]
        worker.terminate()
        assert worker.read_line() == "stopping"
        worker.terminate()
        assert worker.exit_code() == TERMINATED
