# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import runpy

import pytest
from outside import working
from pages import blocks, check_transcript
from wait import until

from hawserdb import Hawser, Invalid, durable


def test_the_first_run_survives_its_crash(hawser, monkeypatch, tmp_path):
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", "first-run")
    program = blocks("durable.md", "python")[-1]
    [transcript] = blocks("durable.md", "console")
    (tmp_path / "shop.py").write_text(program)
    check_transcript(transcript, tmp_path, monkeypatch)


def test_an_application_answers_the_approval(hawser, monkeypatch, tmp_path, capsys):
    """test_durable.py runs the commands of the same guide."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", "approval")
    program, application = blocks("approvals.md", "python")
    (tmp_path / "orders.py").write_text(program)
    order = runpy.run_path(str(tmp_path / "orders.py"), run_name="approval")["order"]
    with Hawser() as client, working(client, order):
        handle = order.start("order-17", 17)
        until(lambda: durable.status("order-17").state == "waiting")
        exec(application, {"durable": durable})
        assert handle.result(timeout=120) == "parcel 17"
    assert "Ship order 17?" in capsys.readouterr().out
    with pytest.raises(Invalid):
        exec(application, {"durable": durable})
