# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Readers never take a part of a step's chunks for all of them."""

import contextvars
import threading

import pytest
from runs import advance
from streamed import APPENDS, remaining
from wait import until

from hawserdb import Hawser, HawserError, durable
from hawserdb.durable._driver import stream


def refund_that(interruption, *, has_rest=True, **options):
    """Return a workflow whose only step is interrupted after its first chunk is stored."""

    def answer(run):
        run.stream("The refund is ")
        stream.stream_of(run._execution.journal).flush()
        interruption(run)
        if has_rest:
            run.stream("NOT approved.")
        return "The refund is NOT approved."

    return durable.workflow(
        lambda run: run.step("answer", lambda: answer(run), once=True, **options)
    )


@pytest.mark.parametrize(
    ("has_rest", "shown"), [(True, []), (False, ["The refund is "])], ids=["cut off", "complete"]
)
def test_a_late_outcome_resets_its_chunks_unless_all_are_stored(db, has_rest, shown):
    def lose(run):
        run._execution.journal.claim.own.hold.release()
        other_worker = threading.Thread(
            target=contextvars.Context().run, args=(advance, db, refund, "a")
        )
        other_worker.start()
        other_worker.join()
        assert durable.status("a").state == "waiting"

    refund = refund_that(lose, has_rest=has_rest)
    assert advance(db, refund, "a").state == "open"
    assert advance(db, refund, "a") == "The refund is NOT approved."
    assert remaining(db.agent("runs/a")) == shown


def test_an_outcome_after_a_timeout_resets_its_chunks(db):
    may_end = threading.Event()
    refund = refund_that(lambda _: may_end.wait(120), timeout=0.5)
    assert advance(db, refund, "a").state == "waiting"
    may_end.set()
    until(lambda: (status := durable.status("a")).state == "open" and not status.owner)
    assert advance(db, refund, "a") == "The refund is NOT approved."
    assert remaining(db.agent("runs/a")) == []


def test_the_result_that_a_person_gives_resets_the_chunks(db):
    def die(_):
        raise KeyboardInterrupt

    refund = refund_that(die)
    with pytest.raises(KeyboardInterrupt):
        advance(db, refund, "a")
    assert advance(db, refund, "a").state == "waiting"
    durable.answer("a", "The refund is NOT approved.")
    assert advance(db, refund, "a") == "The refund is NOT approved."
    assert remaining(db.agent("runs/a")) == []


def test_a_refused_chunk_resets_the_chunks_of_a_step_that_continues(db, monkeypatch):
    request = Hawser._request

    async def refuse_the_rest(self, method, path, **options):
        if path.startswith(APPENDS) and b"NOT approved" in options.get("body", b""):
            raise HawserError("the stream is full", code="storage_full")
        return await request(self, method, path, **options)

    monkeypatch.setattr(Hawser, "_request", refuse_the_rest)
    assert advance(db, refund_that(lambda _: None), "a") == "The refund is NOT approved."
    assert remaining(db.agent("runs/a")) == []
