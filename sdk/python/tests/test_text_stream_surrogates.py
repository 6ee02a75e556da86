# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Surrogate pairs that are split across the tokens of a model."""

import json

from hawserdb._adapters.text_stream import TextStream


class Recorded(TextStream):
    def __init__(self):
        super().__init__()
        self.events = []

    def _add(self, data):
        self.events.append(json.loads(data))

    def _reset(self):
        self.events.append("<reset>")


def test_tokens_are_joined_and_the_final_text_needs_no_reset():
    text, tokens = Recorded(), ["a\ud83d", "\ude00", "b\ud83d"]
    for token in tokens:
        text.write(token)
    text.replace("".join(tokens))
    assert text.events == ["a", "\U0001f600", "b", "\ufffd"]
