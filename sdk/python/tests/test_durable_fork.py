# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Processes that a workflow forks do not belong to its run."""

from __future__ import annotations

import pytest
from outside import output, python

FORKING = """
import asyncio, concurrent.futures, logging, multiprocessing, os, sys
from hawserdb import durable

logging.basicConfig(stream=sys.stdout)
runs = []

@durable.step
def double(number):
    return 2 * number

@durable.step
async def triple(number):
    return 3 * number

def work(number):
    try:
        runs[0].step("explicit", int)
    except RuntimeError as error:
        return [double(number), asyncio.run(triple(number)), "forked process" in str(error)]

def in_fork():
    with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        return pool.submit(work, 1).result()

@durable.workflow
def job(run, where):
    runs.append(run)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        return {"workflow": in_fork, "step": durable.step(in_fork), "thread": lambda: threads.submit(in_fork).result()}[where]()

print(job.run("job", sys.argv[1]))
"""  # noqa: E501


@pytest.mark.parametrize("where", ["workflow", "step", "thread"])
def test_a_step_in_a_forked_pool_is_an_ordinary_call(db, tmp_path, where):
    (tmp_path / "forking.py").write_text(FORKING)
    text = output(python("forking.py", where, folder=tmp_path))
    assert text.endswith("[2, 3, True]\n")
    assert ("'double' was called in a forked process, and is not recorded" in text) == (
        where != "step"
    )


PAYING = """
import concurrent.futures, multiprocessing, sys
from hawserdb import Invalid, durable

@durable.step(once=True)
def pay():
    return "paid"

def try_to_pay():
    try:
        return pay()
    except Invalid as error:
        return str(error)

def in_fork():
    with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        return pool.submit(try_to_pay).result()

@durable.workflow
def job(run):
    return [in_fork(), run.step("pool", in_fork, once=True)]

print(*job.run("job"), in_fork(), sep="\\n")
"""


def test_a_step_with_once_is_refused_only_in_a_fork_of_the_workflow(db, tmp_path):
    (tmp_path / "paying.py").write_text(PAYING)
    *_, in_workflow, in_step, outside = output(python("paying.py", folder=tmp_path)).splitlines()
    assert "'pay' has once=True, but a forked process cannot record it" in in_workflow
    assert (in_step, outside) == ("paid", "paid")
