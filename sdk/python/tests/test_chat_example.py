# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The chat example's one command, and the rules that a chat relies on.

The console's tests open the example's page.
"""

import json
import os
import pathlib
import signal
import urllib.error
import urllib.request

from outside import python
from runs import advance
from streamed import remaining

from hawserdb import Hawser, durable

APP = pathlib.Path(__file__).parents[1] / "examples/chat/app.py"


def test_one_command_starts_a_chat_that_survives_its_worker(tmp_path, monkeypatch):
    monkeypatch.delenv("HAWSER_URL", raising=False)
    monkeypatch.setenv("BROWSER_JS", __file__)  # this test opens no page

    def post(path, **body):
        request = urllib.request.Request(
            url + path, json.dumps(body).encode(), {"Content-Type": "application/json"}
        )
        try:
            response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                request, timeout=120
            )
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status

    with python(str(APP), "0", folder=tmp_path) as app:
        try:
            url, worker = (app.stdout.readline().split()[-1] for _ in range(2))
            with Hawser(f"file:{tmp_path / 'chat.hawser'}") as db:
                chat = db.agent("runs/chats/demo")
                assert post("/send", text=17) == 400
                assert post("/send", text="refund 17", interrupt=False) == 200
                question = remaining(chat, lambda value: "choices" in value)[-1]["question"]
                assert post("/send", text="refund 17 again", interrupt=False) == 200
                assert post("/answer", question=question, answer="yes") == 200
                remaining(chat, lambda value: value == "Result: ")
                os.kill(int(worker), signal.SIGKILL)
                values = remaining(
                    chat, lambda value: "choices" in value and value["question"] != question
                )
                # A second click approves nothing.
                assert post("/answer", question=question, answer="yes") == 400
        finally:
            app.terminate()
        assert app.stdout.read().count("Refund of order 17") == 1
    text = "".join(value if isinstance(value, str) else f"<{value['type']}>" for value in values)
    assert text == "<user><question><answer>Result: order 17 is refunded <done><user><question>"


def test_steps_that_ask_the_same_text_share_no_answer(db):
    @durable.workflow
    def turns(run):
        return [*(run.step(key, lambda: run.ask("Pay?")) for key in "ab"), run.ask("Pay?")]

    for answer, question in enumerate(["Pay?", "Pay? (in step 'b')", "Pay? (in the workflow)"]):
        assert list(advance(db, turns, "1").questions) == [question]
        durable.answer("1", answer, question=question)
    assert advance(db, turns, "1") == [0, 1, 2]


def test_a_mismatch_names_a_load_outside_of_a_step(db, caplog):
    @durable.workflow
    def turn(run):
        run.step("answer", len, db.agent("history").load(default=[]))
        run.ask("Pay?")

    assert not advance(db, turn, "1").advice
    db.agent("history").save(["are you there"])
    durable.answer("1", "yes")
    assert "a load or another read outside of a step" in str(advance(db, turn, "1"))
    assert "a load or another read outside of a step" in caplog.text
