# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The chat agent. It answers each message, and streams the answer word by word."""

import time
from collections.abc import Iterator

from hawserdb import Hawser, ServeTurn


def model(question: str) -> Iterator[str]:
    """Yield a scripted answer. Replace this function with a call to your model."""
    answer = f'You asked "{question}". Reload the page or kill a process now: every word of this answer still appears exactly once.'
    for word in answer.split(" "):
        time.sleep(0.2)
        yield word + " "


def step(turn: ServeTurn[list[dict[str, str]]]) -> None:
    if message := turn.receive():
        question, answer = message.json(), ""
        turn.stream({"question": question})
        for token in model(question):
            turn.stream(token)
            answer += token
        turn.state += [{"role": "user", "content": question}, {"role": "assistant", "content": answer}]


def main() -> None:
    start: list[dict[str, str]] = []
    Hawser().serve("chats/", step, start=start)


if __name__ == "__main__":
    main()
