# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Questions and answers in the output stream of a run."""

import contextlib
import itertools

import pytest
from runs import advance
from streamed import read, remaining, trace

from hawserdb import Invalid, TooLarge, durable
from hawserdb.durable._journal.claim import Claim


def shipping(data=None, **options):
    @durable.workflow(name="ship", **options)
    def ship(run):
        for _ in range(2):
            run.step("pack", int)
            run.stream(run.ask("Ship?", choices=["yes", "no"], timeout=60, default="no", data=data))

    return ship


def finish(db, workflow):
    advance(db, workflow, "1")
    durable.answer("1", "yes")
    advance(db, workflow, "1")
    advance(db, workflow, "1", days=1)
    return trace(read(db.agent("runs/1")))


def test_a_stream_has_no_announcements_by_default(db):
    assert finish(db, shipping({"order": 17})) == ["yes", "no", "<end>"]


def test_replays_repeat_no_announcement(db, each_format):
    values, expected = finish(db, shipping({"order": 17}, stream_questions=True)), []
    for index, question, answer in (0, "Ship?", "yes"), (3, "Ship? #2", "no"):
        head = {"id": values[index]["id"], "question": question}
        expected += [{"type": "question", **head, "choices": ["yes", "no"], "data": {"order": 17}}]
        expected += [{"type": "answer", **head, "answer": answer}, answer]
    assert values == [*expected, "<end>"]
    assert values[0]["id"] != values[3]["id"]


UNSTREAMABLE = pytest.mark.parametrize("data", ["x" * 70_000, float("nan")], ids=["large", "nan"])


@UNSTREAMABLE
def test_a_question_whose_data_cannot_be_streamed_is_not_asked(db, data):
    with pytest.raises((Invalid, TooLarge), match="cannot stream the data of a question"):
        advance(db, shipping(data, stream_questions=True), "1")
    assert "Ship?" not in durable.status("1").questions
    assert "Ship?" in advance(db, shipping(data), "2").questions


@UNSTREAMABLE
def test_an_open_question_stays_although_its_data_cannot_be_streamed(db, data):
    advance(db, shipping(data), "1")
    assert "Ship?" in advance(db, shipping(data, stream_questions=True), "1").questions
    assert trace(read(db.agent("runs/1"), "chunk"))[0]["incomplete"]


def test_a_long_question_keeps_its_data_and_is_whole_in_the_status(db):
    text = "x" * 70_000
    ask = durable.workflow(name="ask", stream_questions=True)(lambda run: run.ask(text, data=17))
    assert text in advance(db, ask, "1").questions
    [question] = trace(read(db.agent("runs/1"), "chunk"))
    assert (question["data"], question["incomplete"]) == (17, True)


def test_a_withdrawn_question_is_reset(db):
    advance(db, shipping(stream_questions=True), "1")
    advance(db, durable.workflow(lambda run: None, name="ship"), "1", days=1)
    assert trace(read(db.agent("runs/1")))[1:] == ["<reset>", "<end>"]
    assert remaining(db.agent("runs/1")) == []


class Crash(BaseException):
    pass


@pytest.mark.parametrize("is_saved", [False, True])
def test_a_crash_at_any_save_leaves_each_announcement_once(db, monkeypatch, is_saved):
    ship, save, left = shipping(stream_questions=True), Claim.save, 0

    def crashing(*args, **kwargs):
        nonlocal left
        left -= 1
        if left or is_saved:
            save(*args, **kwargs)
        if not left:
            raise Crash

    monkeypatch.setattr(Claim, "save", crashing)
    for count in itertools.count(1):
        left, handle = count, ship.start(str(count))
        while (status := handle.status()).state != "done":
            if status.questions:
                handle.answer("yes")
            with contextlib.suppress(Crash):
                advance(db, ship, handle.id)
        kinds = [value if isinstance(value, str) else value["type"] for value in remaining(handle)]
        assert kinds == ["question", "answer", "yes"] * 2, count
        if left > 0:
            break
    assert count > 4
