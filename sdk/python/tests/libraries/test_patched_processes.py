# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Durable runs in processes that gevent or nest_asyncio2 has patched."""

import contextlib
import pathlib
import shutil
import socket
import subprocess
import sys
import urllib.request
from concurrent import futures

import pytest
from outside import output, python
from runs import idle_in
from wait import until

from hawserdb import durable

pytestmark = pytest.mark.full

RUNS = ["order-1", "order-2", "order-3"]
PATCH = "from gevent import monkey; monkey.patch_all()\n"


@pytest.fixture
def shop(db, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(pathlib.Path(durable.__file__).parents[2]))
    shutil.copy(pathlib.Path(__file__).with_name("patched_shop.py"), tmp_path)
    (tmp_path / "broker").mkdir()
    return tmp_path


@contextlib.contextmanager
def serving(shop, command, **options):
    """Run a module during a block, and check that it then stops cleanly."""
    arguments = [sys.executable, "-m", *command.split()]
    with (
        (shop / "log").open("w") as log,
        subprocess.Popen(arguments, cwd=shop, stderr=log, **options) as process,
    ):
        try:
            yield
            process.terminate()
            assert process.wait(120) == 0
        finally:
            process.kill()
            print((shop / "log").read_text())  # noqa: T201
    assert "Traceback" not in (shop / "log").read_text()


def submit(shop, function):
    code = f"{PATCH}import patched_shop\nfor run in {RUNS}: patched_shop.{function}(run)"
    subprocess.run([sys.executable, "-c", code], cwd=shop, check=True, timeout=120)


def finish_runs(shop):
    """Check that the runs wait at the same time, get their own inputs, and repeat no step."""
    until(lambda: len([*durable.list()]) == len(RUNS))
    for run in RUNS:
        assert [*idle_in(run, "waiting").questions] == ["Ship?"]
    for run in RUNS:
        durable.answer(run, f"answer {run}")
        durable.send(run, f"message {run}")
    for run in RUNS:
        expected = ["a", "b", "c", f"answer {run}", f"message {run}", "ship"]
        assert durable.result(run, timeout=120) == expected
        assert sorted((shop / f"{run}.calls").read_text().split()) == ["a", "b", "c", "ship"]


def test_gunicorn_executes_runs_under_gevent(shop):
    with futures.ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as listener:

        def get(run):
            url = f"http://127.0.0.1:{listener.getsockname()[1]}/{run}"
            with urllib.request.urlopen(url, timeout=300) as response:
                return response.read()

        options = f"-k gevent -t 600 -b fd://{listener.fileno()} --no-control-socket"
        command = f"gunicorn {options} patched_shop:application"
        with serving(shop, command, pass_fds=[listener.fileno()]):
            responses = pool.map(get, RUNS)
            finish_runs(shop)
            assert [*responses] == [b"done"] * len(RUNS)


def test_celery_executes_runs_under_gevent(shop):
    submit(shop, "execute.delay")
    with serving(shop, "celery -A patched_shop:queue worker -P gevent -c 4"):
        finish_runs(shop)


def test_a_worker_executes_runs_under_gevent(shop):
    submit(shop, "order.start")
    with serving(shop, "gevent.monkey --module hawserdb.durable work patched_shop --ttl 600"):
        finish_runs(shop)


NESTED = """
import asyncio, nest_asyncio2
{before}
from hawserdb import durable

@durable.step
async def double(number):
    print(number)
    return asyncio.run(asyncio.sleep(0, 2 * number))

@durable.workflow
async def total(run):
    numbers = await asyncio.wait_for(asyncio.gather(double(1), double(2)), 600)
    return sum(numbers) + await run.ask("How many more?")

async def cell():
    return asyncio.run(total.run_async("a", ttl=600))

{after}
print({call})
"""


@pytest.mark.parametrize("call", ["total.run('a', ttl=600)", "asyncio.run(cell())"])
@pytest.mark.parametrize("moment", ["before", "after"])
def test_a_run_is_replayed_under_nest_asyncio2(db, tmp_path, moment, call):
    parts = {"before": "", "after": "", moment: "nest_asyncio2.apply()", "call": call}
    (tmp_path / "notebook.py").write_text(NESTED.format(**parts))
    with python("notebook.py", folder=tmp_path) as process:
        try:
            until(lambda: [*durable.list()])
            idle_in("a", "waiting")
            durable.answer("a", 1, question="How many more?")
            assert sorted(output(process).split()) == ["1", "2", "7"]
        finally:
            process.kill()
