# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replaces OpenAI's tokenizer, which downloads its tables. Each byte is a token."""

from __future__ import annotations


class Encoding:
    def encode(self, text: str, **_: object) -> list[int]:
        return list(text.encode())

    encode_ordinary = encode


def get_encoding(_: str) -> Encoding:
    return Encoding()


encoding_for_model = get_encoding
