# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Mutants: deliberate faults, which a case must catch. README.md describes their files.

The tree is never changed. Each mutant's case is played by a process that imports a copy of the
Python package, and that builds the Go programs and the TypeScript package with an overlay.
"""
# ruff: noqa: T201

from __future__ import annotations

import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from model import cases, plans
from model.player import play_all
from model.stage import TEST_FOLDERS

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PYTHON = "sdk/python/src/"
PROGRAM = ("cmd/hawser/", "internal/app/")  # a mutant in these folders needs its own `hawser`
SOURCES = (PYTHON, "sdk/typescript/src/", "client/", *PROGRAM)
OVERLAY = "TEST_OVERLAY"  # the variable that names the folder with a mutant's files
ATTEMPTS = 3  # real processes do not repeat their timing


@dataclass(frozen=True)
class Mutant:
    """``files`` maps paths in the repository to their changed text.

    ``case`` must then fail with ``check``.
    """

    subject: str
    name: str
    case: pathlib.Path
    check: str
    files: dict[str, str]


def saved(subject: str) -> list[pathlib.Path]:
    """Return the files of a subject's mutants."""
    return sorted((HERE / subject / "mutants").glob("*.toml"))


def read(path: pathlib.Path) -> Mutant:
    """Return a mutant, or raise ValueError if it does not apply to the tree."""
    try:
        fields = tomllib.loads(path.read_text(encoding="utf-8-sig"))
        edits = fields.get("edit")
        if not edits or not isinstance(edits, list) or fields.keys() - {"case", "edit"}:
            raise ValueError("expected an optional case and at least one [[edit]]")
        files: dict[str, str] = {}
        for edit in edits:
            _apply(edit, files)
        case = path.resolve().parents[1] / "cases" / f"{fields.get('case', path.stem)}.txt"
        return Mutant(
            cases.read(case)["subject"],
            path.stem,
            case,
            case.read_text("utf-8-sig").partition(":")[0],
            files,
        )
    except (ValueError, SyntaxError, OSError) as error:
        raise ValueError(f"{path}: {error}") from None


def _apply(edit: dict[str, str], files: dict[str, str]) -> None:
    if sorted(edit) != ["file", "new", "old"] or edit["old"] == edit["new"]:
        raise ValueError("an edit needs the keys file, old and new, and new must differ from old")
    name = os.path.normpath(edit["file"])
    if not name.startswith(SOURCES):
        raise ValueError(f"{name} is not in {', '.join(SOURCES)}")
    text = files[name] if name in files else (ROOT / name).read_text(encoding="utf-8")
    if (count := text.count(edit["old"])) != 1:
        raise ValueError(
            f"this text occurs {count} times in {name}, and must occur once; update the mutant:\n"
            f"{edit['old']}"
        )
    files[name] = text.replace(edit["old"], edit["new"])
    if name.endswith(".py"):
        compile(files[name], name, "exec")


def select(words: Iterable[str]) -> list[Mutant]:
    """Return the mutants that the command line names, by their subjects or files."""
    return [
        read(path)
        for word in words
        for path in (saved(word) if word in plans.SUBJECTS else [pathlib.Path(word)])
    ]


def source(file: pathlib.Path) -> pathlib.Path:
    """Return the current mutant's version of a file in the repository, or else the file itself."""
    if (folder := os.environ.get(OVERLAY)) and (
        changed := folder / file.relative_to(ROOT)
    ).exists():
        return changed
    return file


def hunt(mutants: list[Mutant], parallel: int) -> int:
    """Play the case of each mutant, print the results, and return the exit code."""
    survivors = 0
    with ThreadPoolExecutor(parallel) as pool:
        for mutant, done in zip(mutants, pool.map(_start, mutants), strict=True):
            survivors += done.returncode != 0
            print(
                f"{'SURVIVED' if done.returncode else 'caught  '} {mutant.subject}/{mutant.name}: "
                f"{done.stdout.strip()}"
            )
    print(f"{len(mutants)} mutants: {survivors} survived")
    return 1 if survivors or not mutants else 0


def _start(mutant: Mutant) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory(prefix="hawser-mutant-") as temporary:
        folder = pathlib.Path(temporary)
        shutil.copytree(ROOT / PYTHON, folder / PYTHON)
        for name, text in mutant.files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text, encoding="utf-8")
        (folder / "overlay.json").write_text(
            json.dumps({"Replace": {str(ROOT / n): str(folder / n) for n in mutant.files}})
        )
        env = os.environ | {
            "PYTHONPATH": os.pathsep.join([str(folder / PYTHON), *TEST_FOLDERS]),
            "GOFLAGS": f"{os.environ.get('GOFLAGS', '')} -overlay={folder / 'overlay.json'}",
            OVERLAY: temporary,
        }
        if any(name.startswith(PROGRAM) for name in mutant.files):
            env["HAWSER_BINARY"] = str(folder / "hawser")
            build = [env.get("GO", "go"), "build", "-C", str(ROOT), "-ldflags=-s -w"]
            built = _run([*build, "-o", env["HAWSER_BINARY"], "./cmd/hawser"], env)
            if built.returncode:
                return built
        return _run([sys.executable, "-m", "model.mutants", str(mutant.case), mutant.check], env)


def _run(command: list[str], env: dict[str, str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )


def _catch(case: pathlib.Path, check: str) -> int:
    """Play a case in the process that ``_start`` has prepared.

    Return 0 if it fails with ``check``.
    """
    plan = cases.read(case)
    plans.prepare(plan["subject"])
    for _ in range(ATTEMPTS):
        [(_, result)] = play_all([(case, plan)], 1, should_fail=True)
        if result.check == check:
            print(result.check)
            return 0
        print(
            f"\n  {case.name}",
            f"fails with another check, {result.check}: {result.message}"
            if result.check
            else "passes",
            end="",
        )
    return 1


if __name__ == "__main__":
    sys.exit(_catch(pathlib.Path(sys.argv[1]), sys.argv[2]))
