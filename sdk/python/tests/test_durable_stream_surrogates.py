# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Surrogate pairs that are split across the strings of a durable run."""

from runs import advance
from streamed import read, trace

from hawserdb import durable


def test_a_run_joins_pairs_inside_and_outside_of_steps(db):
    @durable.workflow
    def split(run):
        def write():
            for text in ("b\ud83d", "\ude00\ud83d"):
                run.stream(text)

        run.stream("a\ud83d")
        run.step("write", write)
        run.stream("\ude01")

    advance(db, split, "split")
    assert trace(read(db.agent("runs/split"))) == [
        "a",
        "b",
        "\U0001f600",
        "\ufffd",
        "\U0001f601",
        "<end>",
    ]
