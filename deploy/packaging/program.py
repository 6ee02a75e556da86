# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The program with its licenses and version, from which all packages are made."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(CHECKOUT / "sdk/python/server"))
sys.dont_write_bytecode = True

from wheels import compile_program, release_version  # noqa: E402

os.umask(0o022)  # other users install the packages, and images keep the modes of the staged files

GO = os.environ.get("GO") or "go"


def run(*command: str | Path, **variables: str) -> str:
    """Run a command in the checkout, with more environment variables, and return its output."""
    every = {**os.environ, **variables}
    return subprocess.run(
        command, cwd=CHECKOUT, env=every, check=True, stdout=subprocess.PIPE, text=True
    ).stdout


def committed() -> int:
    """Return the time of the commit, which is that of everything in a package."""
    return int(run("git", "log", "-1", "--format=%ct"))


def version() -> str:
    """Return the release version. Exit if the commit is tagged as another version."""
    number = release_version()
    tags = run("git", "tag", "--points-at", "HEAD", "--list", "v[0-9]*").split()
    if tags and f"v{number}" not in tags:
        sys.exit(
            f"the commit is tagged {tags[0]}, but cmd/hawser/version.go sets the version {number}; "
            "correct one of them"
        )
    return number


def stage(folder: Path, system: str, processor: str) -> Path:
    """Put the program for a system and its licenses into a folder, and return its path."""
    program, licenses = compile_program(GO, folder, {"GOOS": system, "GOARCH": processor})
    for path, text in licenses.items():
        file = folder / "licenses" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(text)
    return program


def staged_licenses(program: Path) -> dict[str, bytes]:
    """Return the licenses that ``stage`` has put beside a program, by path."""
    folder = program.with_name("licenses")
    return {
        file.relative_to(folder).as_posix(): file.read_bytes()
        for file in sorted(folder.rglob("*"))
        if file.is_file()
    }
