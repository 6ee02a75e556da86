# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""States of several shapes, and the edits that change them. All are the same in every run."""

from __future__ import annotations

import itertools
import json
import random
from collections.abc import Callable
from typing import NamedTuple

from protocol import Edit, Json, Splice

LATIN = "eeeeetttaaaooiinnsshhrrdlcumwfgypbvk"
OTHER_SCRIPTS = "éüßñøжщюяλψω的一是不了人我在有他这中こんにちは한국어🙂🚢"
VOCABULARY = 5000  # words
RECORD_BYTES = 105
SCATTERED = 100  # An edit changes one of this many records.


class Writer:
    """Invents text whose words have the frequencies of a natural language (Zipf's law)."""

    def __init__(self, letters: str = LATIN) -> None:
        self.random = random.Random(1)
        self._words = [
            "".join(self.random.choices(letters, k=self.random.randint(2, 9)))
            for _ in range(VOCABULARY)
        ]
        self._weights = list(itertools.accumulate(1 / rank for rank in range(1, VOCABULARY + 1)))

    def text(self, size: int) -> str:
        """Return about ``size`` bytes of UTF-8, in lines."""
        words = self.random.choices(self._words, cum_weights=self._weights, k=size // 3 + 1)
        lines = (" ".join(line) for line in itertools.batched(words, 15, strict=False))
        return ".\n".join(lines).encode()[:size].decode(errors="ignore")

    def message(self, size: int = 1000) -> Json:
        """Return a chat message."""
        return {"role": self.random.choice(["user", "assistant"]), "content": self.text(size)}

    def tool_calls(self) -> Json:
        """Return a message whose tool calls have nested arguments."""
        calls = [
            {
                "id": f"call_{self.random.getrandbits(64):x}",
                "name": "edit",
                "arguments": {
                    "path": self.text(30),
                    "changes": [
                        {"line": self.random.randrange(900), "text": self.text(60), "dry": False}
                        for _ in range(3)
                    ],
                },
            }
            for _ in range(2)
        ]
        return {**self.message(100), "tool_calls": calls}


class History(NamedTuple):
    """A first state, and the edits that follow it."""

    state: Json
    edits: list[Edit]


type Shape = Callable[[int, int], History]
"""Returns a history, given the size of its states in bytes and the number of its edits."""

type Change = Callable[[int, Json], list[Splice]]
"""Returns the splices that add a message to a list of that length."""


def append(length: int, message: Json) -> list[Splice]:
    """Add the message at the end."""
    return [Splice(at=length, remove=0, insert=[message])]


def slide(length: int, message: Json) -> list[Splice]:
    """Add the message at the end, and drop the oldest."""
    return [*append(length, message), Splice(at=0, remove=1, insert=[])]


def replace_middle(length: int, message: Json) -> list[Splice]:
    """Replace the message in the middle."""
    return [Splice(at=length // 2, remove=1, insert=[message])]


def conversation(
    write: Callable[[Writer], Json] = Writer.message, change: Change = append, letters: str = LATIN
) -> Shape:
    """Return a shape of chats. One that grows reaches its size after two thirds of its edits."""

    def shape(size: int, count: int) -> History:
        writer = Writer(letters)
        length = size // len(json.dumps(write(writer), ensure_ascii=False).encode())
        growth = 1 if change is append else 0
        length = max(length - growth * count * 2 // 3, 1)
        state = {"step": 0, "messages": [write(writer) for _ in range(length)], "records": {}}
        splices = (change(length + growth * number, write(writer)) for number in range(count))
        return History(state, [Edit(splices=each, seen={}) for each in splices])

    return shape


def scattered(size: int, count: int) -> History:
    """Return a map of records, of which each edit changes 1 %."""
    writer = Writer()
    draw = writer.random.randrange
    keys = [f"user-{number:06}" for number in range(size // RECORD_BYTES)]
    records = {key: {"seen": draw(10**6), "note": writer.text(64)} for key in keys}
    samples = (writer.random.sample(keys, len(keys) // SCATTERED) for _ in range(count))
    edits = [Edit(splices=[], seen={key: draw(10**6) for key in keys}) for keys in samples]
    return History({"step": 0, "messages": [], "records": records}, edits)


def counter(size: int, count: int) -> History:
    """Return a chat whose edits only increment ``step``."""
    writer = Writer()
    messages = [writer.message() for _ in range(size // 1000)]
    edits = [Edit(splices=[], seen={}) for _ in range(count)]
    return History({"step": 0, "messages": messages, "records": {}}, edits)


def empty(_: int, count: int) -> History:
    """Return the smallest state, for rows whose size is not that of the state."""
    return counter(0, count)


chat = conversation()

VARIANTS: dict[str, Shape] = {
    "unicode": conversation(letters=OTHER_SCRIPTS),
    "short": conversation(lambda writer: writer.message(40)),
    "tools": conversation(Writer.tool_calls),
    "window": conversation(change=slide),
    "middle": conversation(change=replace_middle),
    "scattered": scattered,
}
