# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The package with ``-X lazy_imports=all``, which Python 3.14 ignores."""

import pathlib
import subprocess
import sys

import hawserdb

PROGRAM = """
import asyncio, sys
import hawserdb
from hawserdb import durable

db = hawserdb.Hawser(sys.argv[1])
try:
    db.agent(sys.argv[2]).load()
except Exception as error:
    print(type(error).__module__)
print(all(f"hawserdb.{name}" in sys.modules for name in sys.argv[3:]))

@durable.workflow
async def both(run):
    return await asyncio.gather(run.step("a", int, "1"), run.step("b", int, "2"))

print(both.run(sys.argv[2], hawser=db))
"""


def test_classes_have_their_public_modules_and_a_run_finishes(hawser, agent, tmp_path):
    modules = pathlib.Path(hawserdb.__path__[0]).glob("*.py")
    published = [module.stem for module in modules if "\npublish(" in module.read_text()]
    program = tmp_path / "program.py"
    program.write_text(PROGRAM)
    command = [sys.executable, "-X", "lazy_imports=all", program, hawser.url, agent.name]
    printed = subprocess.check_output([*command, *published], text=True, timeout=120)
    assert printed.splitlines() == ["hawserdb.errors", "True", "[1, 2]"]
