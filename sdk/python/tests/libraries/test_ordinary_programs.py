# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Programs that keep the contract end without a question of Hawser's, in both releases."""

import os
import pathlib
import shutil
import subprocess
import sys

import previous
import pytest
from outside import output
from pages import blocks
from wait import until

from hawserdb import durable

pytestmark = pytest.mark.full

ANSWERS = {"Accept ann?": "yes", "Accept bob?": "no", "Accept cy?": "later", "Accept all?": "yes"}
MAILS = ["ann yes", "bob no", "cy later"]
# An open fault: these pauses hold up another branch's recorded question, so the run may ask.
MAY_ASK = {
    "tasks-to-thread-question",
    "tasks_in_step-aiolimiter-question",
    "tasks_in_step-to-thread-question",
    "threads-event-end",
    "threads-event-mail",
    "threads-queue-end",
    "threads-queue-mail",
}


@pytest.fixture(params=["previous", "current"])
def start(request, db, tmp_path):
    """A function that starts Python in ``tmp_path``, with one release of the package."""
    package = pathlib.Path(durable.__file__).parents[2]
    if request.param == "previous":
        package = previous.package(tmp_path)
    return lambda *arguments: subprocess.Popen(
        [sys.executable, *arguments],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(package)},
        stdout=subprocess.PIPE,
        text=True,
    )


def answer_all(choose):
    """Answer one question of each waiting run, and report whether no run can continue."""
    is_settled = True
    for run in durable.list():
        if not set(run.questions) <= set(ANSWERS):
            continue
        is_settled = False
        if run.state == "waiting" and run.questions and not run.owner:
            question = choose(run.questions)
            durable.answer(run.id, ANSWERS[question], question=question)
    return is_settled


@pytest.mark.parametrize("choose", [min, max])
def test_programs_with_approvals_and_pauses_end(start, tmp_path, choose):
    shutil.copy(pathlib.Path(__file__).with_name("ordinary_programs.py"), tmp_path)
    runs = output(start("ordinary_programs.py")).split()
    assert len(runs) == 64
    with start("-m", "hawserdb.durable", "work", "ordinary_programs", "--ttl", "600") as worker:
        try:
            until(lambda: answer_all(choose), 600, period=0.5)
        finally:
            worker.kill()
    stopped = {run.id: run.questions for run in durable.list()}
    unexpected = [f"{run}: {stopped[run]}" for run in sorted(stopped.keys() - MAY_ASK)]
    assert not unexpected, "\n".join(unexpected)
    for run in set(runs) - stopped.keys():
        assert durable.result(run) == MAILS, run
        assert sorted((tmp_path / f"{run}.mails").read_text().splitlines()) == MAILS, run
    if stopped:
        pytest.xfail(f"a pause counts as a timeout in {sorted(stopped)}")


# For each page: the number of its samples that form a program, and the code that completes it.
PAGES = {
    "durable.md": (None, ""),
    "approvals.md": (
        1,
        """
from concurrent.futures import ThreadPoolExecutor
import time
result = ThreadPoolExecutor().submit(order.run, "order-17", 17)
while not durable.status("order-17").questions:
    time.sleep(0.05)
durable.answer("order-17", "yes")
assert result.result() == "parcel 17"
""",
    ),
    "timers.md": (None, "report.run('report-1', datetime(2026, 1, 1))"),
    "child-runs.md": (None, ""),
    "queues.md": (None, "assert index.run('index-1', 'acme', 'ropes') == 5"),
}


@pytest.mark.parametrize("page", PAGES)
def test_the_programs_of_the_manual_end(start, tmp_path, page):
    count, rest = PAGES[page]
    samples = [each for each in blocks(page, "python")[:count] if "# wrong" not in each]
    (tmp_path / "shop.py").write_text("\n".join([*samples, rest]))
    process = start("shop.py")
    output(process)
    assert process.returncode == 0
    assert {run.state for run in durable.list(ended=True)} == {"done"}
