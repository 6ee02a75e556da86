# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Imports a framework once, and then forks each worker or plain agent that the world requests."""

from __future__ import annotations

import asyncio
import importlib
import os
import runpy
import sys
import traceback
from types import ModuleType
from typing import Any

from model import clients
from model.agents import scripted


def work(version: int, ttl: int) -> None:
    clients.send({"kind": "worker"})
    os.chdir(f"v{version}")
    sys.path.insert(0, os.curdir)
    sys.argv = ["durable", "work", "app", "--ttl", str(ttl)]
    runpy.run_module("hawserdb.durable", run_name="__main__")


def converse_plainly(agent: ModuleType, script: dict[str, Any]) -> None:
    outputs = [
        asyncio.run(agent.converse_plainly(script, prompt))
        for prompt in scripted.prompts(script).values()
    ]
    clients.send({"kind": "outputs", "outputs": outputs})


def main(framework: str) -> None:
    agent = importlib.import_module(f"model.agents.{framework}_agent")
    while True:
        order = clients.send({"kind": "idle"})
        if pid := os.fork():
            clients.send({"kind": "exited", "status": os.waitpid(pid, 0)[1]})
            continue
        try:
            work(order["version"], order["ttl"]) if "version" in order else converse_plainly(
                agent, order["script"]
            )
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)


if __name__ == "__main__":
    main(sys.argv[1])
