# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the commands of examples/refunds/README.md, on free ports."""

import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys

import pytest
from wait import until

import hawserdb

EXAMPLE = pathlib.Path(__file__).parents[2] / "examples/refunds"


class Reader:
    """Runs the README's commands as a reader would."""

    def __init__(self, url, logs):
        text = (EXAMPLE / "README.md").read_text()
        with socket.socket() as app, socket.socket() as mocks:
            app.bind(("127.0.0.1", 0))
            mocks.bind(("127.0.0.1", 0))
            ports = {"8000": app.getsockname()[1], "8001": mocks.getsockname()[1]}
        text = re.sub(r"\b800[01]\b", lambda port: str(ports[port[0]]), text)
        self.export, *self.commands = "".join(
            re.findall(r"```sh\n(.*?)```", text, re.DOTALL)
        ).splitlines()
        self.unused = set(self.commands)
        self.logs, self.processes = logs, {}
        self.env = {
            **os.environ,
            "HAWSER_URL": url,
            "HAWSER_NAMESPACE": "refunds-example",
            "NO_PROXY": "127.0.0.1",
            "no_proxy": "127.0.0.1",
            "PATH": f"{pathlib.Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "PYTHONPATH": str(pathlib.Path(hawserdb.__file__).parents[1]),
        }

    def shell(self, pattern, order=17):
        [command] = [command for command in self.commands if re.search(pattern, command)]
        self.unused.discard(command)
        return [
            "bash",
            "-c",
            f"{self.export}; exec {command.replace('/refunds/17', f'/refunds/{order}')}",
        ]

    def start(self, pattern, ready, folder=EXAMPLE):
        log = self.logs / f"{len(self.processes)}.log"
        with log.open("w") as output:
            process = subprocess.Popen(
                self.shell(pattern), cwd=folder, env=self.env, stdout=output, stderr=output
            )
        self.processes[process] = log, ready
        return process

    def wait_until_ready(self):
        self.wait(lambda: all(ready in log.read_text() for log, ready in self.processes.values()))

    def wait(self, condition):
        until(condition, period=0.1, check=self.check_processes)

    def check_processes(self):
        for process in self.processes:
            assert process.poll() in (None, 0, -signal.SIGKILL), "a process has failed"

    def curl(self, pattern, order=17):
        output = subprocess.run(
            self.shell(pattern, order), env=self.env, stdout=subprocess.PIPE, check=True, timeout=60
        ).stdout
        return json.loads(output or "null")

    def status(self, order):
        return self.curl(r"/refunds/17$", order)

    def ledger(self):
        return self.curl("/ledger")

    def pay_without_response(self, order):
        """Run a refund until the money has moved and the worker waits for the response."""
        assert self.curl("PUT .*/refunds", order)["run"] == f"refund/{order}"
        self.wait(lambda: self.status(order)["questions"])
        [question] = self.status(order)["questions"]
        assert 'pay_refund with {"amount": 60}' in question
        assert f"refund-{order}" not in self.ledger()["payment_requests"]
        self.curl("PUT .*/hold")
        assert self.curl("/approval", order) is None
        self.wait(lambda: f"refund-{order}" in self.ledger()["payment_requests"])

    def finish(self, order):
        self.curl("DELETE .*/hold")
        self.wait(lambda: self.status(order)["state"] in ("done", "failed", "waiting"))
        status = self.status(order)
        assert status["state"] == "done", status
        return status["result"]


@pytest.fixture
def reader(hawser, tmp_path):
    reader = Reader(hawser.url, tmp_path)
    yield reader
    for process, (log, _) in reader.processes.items():
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        process.wait()
        sys.stdout.writelines(
            line for line in log.read_text().splitlines(keepends=True) if '"GET ' not in line
        )


def new_version(folder):
    """Write the next release, which runs on another day and has a new field in its context."""
    source = (EXAMPLE / "refunds.py").read_text()
    for old, new in [
        ("datetime.date.today()", "datetime.date(2099, 1, 1)"),
        ("    amount: int\n", '    amount: int\n    currency: str = "EUR"\n'),
    ]:
        assert source.count(old) == 1
        source = source.replace(old, new)
    (folder / "refunds.py").write_text(source)
    return folder


@pytest.mark.full
def test_refunds_are_paid_once_through_a_deploy_and_a_kill(reader, tmp_path):
    reader.start("mocks:app", "Uvicorn running")
    reader.start("app:app", "Uvicorn running")
    old = reader.start("durable work", "working on")
    reader.wait_until_ready()
    assert "detail" in reader.status(17)

    # A rolling deploy: new workers start beside the old one, which gets SIGTERM during the payment.
    reader.pay_without_response(17)
    folder = new_version(tmp_path)
    new = [reader.start("durable work", "working on", folder) for _ in range(2)]
    reader.wait_until_ready()
    old.terminate()
    reader.wait(lambda: "accepting no new runs" in reader.processes[old][0].read_text())
    assert reader.finish(17) == "Paid 60, receipt 1."
    assert old.wait(120) == 0
    ledger = reader.ledger()
    assert ledger["payment_requests"] == ["refund-17"]
    assert ["2099-01-01" in instructions for instructions in ledger["model_calls"]] == [
        False,
        False,
        True,
    ]

    # A crash during the payment: the request is repeated with the same key.
    reader.pay_without_response(18)
    [owner] = [
        worker
        for worker in new
        if str(worker.pid) in re.findall(r"\d+", reader.status(18)["worker"])
    ]
    owner.kill()
    owner.wait()
    assert reader.finish(18) == "Paid 60, receipt 2."

    # Repeated requests of the user change nothing.
    assert reader.curl("PUT .*/refunds", 18)["state"] == "done"
    assert "detail" in reader.curl("/approval", 18)

    ledger = reader.ledger()
    assert ledger["payment_requests"] == ["refund-17", "refund-18", "refund-18"]
    assert ledger["payments"] == [
        {"order": 17, "amount": 60, "receipt": 1},
        {"order": 18, "amount": 60, "receipt": 2},
    ]
    assert len(ledger["model_calls"]) == 6
    assert not reader.unused
