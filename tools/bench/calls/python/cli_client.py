# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The calls through the command line. The CPU time of a command counts as this process's."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from protocol import Call, Input, Operation, apply, obey

HAWSER = Path(os.environ["BUILT"], "hawser")


def hawser(*words: object, stdin: str = "") -> bytes:
    """Run a command, and return its output."""
    command = [str(word) for word in (HAWSER, *words)]
    return subprocess.run(command, input=stdin.encode(), stdout=subprocess.PIPE, check=True).stdout


def described(*words: object) -> Any:
    """Run a command with --output=json, and return its decoded output."""
    return json.loads(hawser(*words[:2], "--output=json", *words[2:]))


def listed(*words: object) -> int:
    """Run a command that lists items, and return their number."""
    return len(described(*words, "--limit=0"))


def of_agent(call: Callable[[str, int], object]) -> Operation:
    """Return an operation whose calls need only the agent's name and their number."""
    return lambda given: lambda number: call(given["agent"], number)


def _save(given: Input) -> Call:
    state = json.loads(hawser("state", "get", given["agent"]))
    files = [Path(f"{given['prefix']}-state-{number}") for number in range(len(given["edits"]))]
    for file, edit in zip(files, given["edits"], strict=True):
        apply(state, edit)
        file.write_text(json.dumps(state, separators=(",", ":"), ensure_ascii=False))
    return lambda number: len(hawser("state", "save", given["agent"], "-f", files[number]))


def _load_old(given: Input) -> Call:
    newest = len(given["edits"])
    return lambda n: json.loads(hawser("state", "get", f"{given['agent']}@{newest - n}"))


def _erase_tag(given: Input) -> Call:
    delete = ("agent", "delete", "--purge", "--yes", "--tag")
    return lambda number: len(hawser(*delete, f"{given['prefix']}-{number}"))


def _send(given: Input) -> Call:
    return lambda _: len(hawser("message", "send", given["agent"], stdin=json.dumps(given["text"])))


def _effect(given: Input) -> Call:
    file = Path(f"{given['prefix']}-result")
    file.write_text(given["text"])
    return lambda n: hawser("effect", "run", given["agent"], f"effect-{n}", "cat", file).decode()


OPERATIONS: dict[str, Operation] = {
    "save": _save,
    "load": of_agent(lambda agent, _: json.loads(hawser("state", "get", agent))),
    "load-old": _load_old,
    "diff": of_agent(lambda a, n: len(described("state", "diff", a, n + 1, n + 2)["changes"])),
    "fork": of_agent(lambda agent, n: described("agent", "fork", agent, f"{agent}-{n}")),
    "rollback": of_agent(lambda agent, n: described("state", "rollback", agent, n + 1)),
    "pin": of_agent(lambda agent, n: described("state", "pin", agent, n + 1)),
    "show": of_agent(lambda agent, _: described("agent", "show", agent)["head"]),
    "versions": of_agent(lambda agent, _: listed("state", "versions", agent)),
    "list": lambda given: lambda _: listed("agent", "list", given["prefix"]),
    "list-tag": lambda given: lambda _: listed("agent", "list", "--tag", given["prefix"]),
    "erase-tag": _erase_tag,
    "send": _send,
    "effect": _effect,
    "lock": of_agent(lambda name, n: int(hawser("lock", name, "echo", n))),
}

if __name__ == "__main__":
    obey(OPERATIONS)
