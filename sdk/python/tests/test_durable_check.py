# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The deploy check. The model test compares its verdicts with real workers."""

import asyncio
import json
import os
import subprocess
import sys
import threading

import pytest
from outside import working
from runs import advance

from hawserdb import Hawser, HawserError, durable, testing
from hawserdb._engine.journal import short_digest
from hawserdb._store.stream_writer import Output
from hawserdb.durable._commands import check

DAY = 86400


def findings(db, *workflows):
    return [
        found[2:]
        for found in sorted(check.Checker(db, "shop", workflows).check(check.unfinished(db)))
    ]


def shop(operations, calls, is_async):
    """Return a workflow with one operation for each word."""

    def perform(run, word):
        key, _, argument = word.partition("=")
        if key == "bug":
            raise KeyError("total")
        if key in ("sleep", "ask", "stream"):
            return getattr(run, key)(argument or DAY)
        return run.step(
            key, lambda text: calls.append(text), argument or key, once=key in ("pay", "charge")
        )

    async def coroutine(run):
        return [await perform(run, word) for word in operations.split()]

    workflow = durable.workflow(
        coroutine if is_async else lambda run: [perform(run, w) for w in operations.split()],
        name="shop:order",
    )
    workflow._code = short_digest(operations)  # the words stand for the source file
    return workflow


CHANGES = {
    "hold pay ask=Ship? ship": (check.CONTINUES, ""),
    "hold pay stream=hello ask=Ship?": (check.CONTINUES, ""),
    "pay ask=Ship?": (check.CONTINUES, "the code has not reached 'hold'"),
    "hold audit pay ask=Ship?": (check.ADDED, "'audit' is new, and precedes or replaces 'pay'"),
    "hold pay sleep ask=Ship?": (
        check.ADDED,
        "'(sleep 1)' is new, and precedes or replaces 'Ship?'",
    ),
    "hold pay ask=Send?": (check.ADDED, "'Send?' is new, and precedes or replaces 'Ship?'"),
    "hold pay=2": (
        check.ASKS,
        "Step 'pay' was recorded with other arguments. Keep its result, or run it again?",
    ),
    "hold charge": (
        check.ASKS,
        "The program has changed: it runs step 'charge', and has not come to 'pay'. Continue?",
    ),
    "hold bug": (check.FAILS, "KeyError: 'total'"),
}


@pytest.mark.parametrize("is_async", [False, True])
def test_each_change_gets_its_verdict_from_reads_alone(db, monkeypatch, is_async):
    calls, writes = [], []
    advance(db, shop("hold pay ask=Ship?", calls, is_async), "r")
    before = db.agent("runs/r").show()
    monkeypatch.setattr(Output, "add", lambda _, chunk: writes.append(chunk))
    assert {code: findings(db, shop(code, calls, is_async))[0] for code in CHANGES} == CHANGES
    assert (calls, writes, db.agent("runs/r").show()) == (["hold", "pay"], [], before)


def test_a_run_of_an_earlier_release_follows_its_own_rules(db, format_3):
    advance(db, shop("hold pay sleep", [], False), "r")
    verdicts = [
        findings(db, shop(code, [], False))[0][0]
        for code in ("hold pay sleep", "hold charge", "hold pay=2")
    ]
    assert verdicts == [check.CONTINUES, check.ASKS, check.ASKS]


def test_a_waiting_branch_does_not_hide_a_change_in_another_branch(db):
    amount = 1

    @durable.workflow
    async def order(run):
        async def pay():
            await run.step("hold", int)
            await run.step("pay", int, amount)

        await asyncio.gather(
            asyncio.wait_for(run.sleep(DAY), 2 * DAY), pay(), return_exceptions=True
        )

    advance(db, order, "r")
    assert findings(db, order) == [(check.CONTINUES, "")]
    amount = 2
    assert findings(db, order)[0][0] == check.ASKS


def test_a_question_inside_a_step_counts_only_while_that_step_is_unfinished(db):
    order = durable.workflow(
        lambda run: [run.step("turn", lambda: run.ask("Pay?")), run.sleep(DAY)]
    )
    advance(db, order, "r")
    assert findings(db, order)[0][0] == check.UNCHECKED
    durable.answer("r", "yes")
    advance(db, order, "r")
    assert findings(db, order) == [(check.CONTINUES, "")]


def test_a_step_that_a_worker_is_running_is_no_question(db):
    began, checked = threading.Event(), threading.Event()
    order = durable.workflow(
        lambda run: run.step("pay", lambda: began.set() or checked.wait(120), once=True)
    )
    with working(db, order):
        handle = order.start("r")
        assert began.wait(120)
        try:
            found = findings(db, order)
        finally:
            checked.set()
        assert handle.result(timeout=120)
    assert found == [(check.CONTINUES, "")]


def test_failed_and_cancelled_runs_call_neither_retries_nor_cleanups(db):
    calls = []

    @durable.workflow
    def order(run, divisor):
        run.on_cancel("refund", lambda: calls.append("refund"))
        try:
            run.step("pay", lambda: calls.append("pay") or 1 / divisor)
            run.ask("Ship?")
        finally:
            run.step("log", lambda: calls.append("log"))

    advance(db, order, "cancelled", args=[1])
    durable.cancel("cancelled")
    with pytest.raises(ZeroDivisionError):
        order.run("failed", 0)
    calls.clear()
    assert (findings(db, order), calls) == ([(check.CONTINUES, "")] * 2, [])


def test_runs_that_no_worker_of_the_module_takes(db):
    for name in ("shop:changed", "mail:other", "shop:removed"):
        durable.workflow(lambda run: None, name=name).start(name[5:])
    found = findings(db, durable.workflow(lambda run, number: None, name="shop:changed"))
    assert [verdict for verdict, _ in found] == [check.FAILS, check.UNCHECKED, check.FAILS]


def test_a_replay_that_hangs_ends_the_check(db, monkeypatch):
    monkeypatch.setattr(check, "TIMEOUT", 0.1)
    hanging = durable.workflow(lambda run: ended.wait(120))
    hanging.start("r")
    ended = threading.Event()
    with pytest.raises(TimeoutError, match="run 'r' has not ended"):
        findings(db, hanging)
    ended.set()


def test_processes_share_many_runs(db, monkeypatch, tmp_path):
    (tmp_path / "many.py").write_text(
        "from hawserdb import durable\n@durable.workflow\ndef order(run, number): 1 / number"
    )
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(check, "BATCH", 2)
    for number in range(5):
        durable.workflow(lambda run, number: None, name="many:order").start(str(number), number)
    found = {found.run: found.verdict for found in check.check_module("many", check.unfinished(db))}
    assert found == {"0": check.FAILS} | dict.fromkeys("1234", check.CONTINUES)


def test_the_command_needs_only_the_role_read(tmp_path):
    def command(operations):
        (tmp_path / "shop.py").write_text(
            f"from hawserdb import durable\n@durable.workflow\ndef order(run): {operations}"
        )
        path = os.pathsep.join(map(os.path.abspath, sys.path))
        env = {
            **os.environ,
            "HAWSER_URL": node.url,
            "HAWSER_TOKEN": tokens["read"],
            "PYTHONPATH": path,
        }
        words = [sys.executable, "-B", "-m", "hawserdb.durable", "check", "shop"]
        ended = subprocess.run(
            words, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=120, check=False
        )
        assert "runs in namespace 'default': 5" in ended.stderr
        return ended.returncode, ended.stdout.splitlines()

    with testing.server() as node, pytest.MonkeyPatch.context() as patch:
        patch.setenv("HAWSER_URL", node.url)
        for number in range(5):
            advance(node, shop("pay ask=Ship?", [], False), f"order-{number}")
        tokens = {}
        for role in ("admin", "read"):
            tokens[role] = node._transport.call(
                "POST", "access/tokens", body=json.dumps({"identity": role}).encode()
            ).json()["token"]
            rule = {
                "identity": role,
                "role": role,
                **({"namespace": "default", "prefix": "runs"} if role == "read" else {}),
            }
            node._transport.call("PUT", "access/rules", body=json.dumps(rule).encode())
        with Hawser(token=tokens["admin"]) as admin, Hawser(token=tokens["read"]) as reader:
            admin._transport.call("PUT", "access/enforced", body=b'{"enforced": true}')
            with pytest.raises(HawserError) as refusal:
                reader.agent("runs/other").save({})
        assert refusal.value.code == "permission_denied"
        unchanged = command("run.step('pay', print, 'pay'), run.ask('Ship?')")
        assert unchanged == (0, ["continues: 5", "runs an added step: 0", "asks: 0", "fails: 0"])
        code, lines = command("run.step('pay', print, 2)")
        assert (code, lines[2], lines[4].strip()) == (
            1,
            "asks: 5",
            "order-0, order-1, order-2 and 2 more",
        )
