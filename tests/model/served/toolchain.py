# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds the Go worker and the TypeScript package once, in a cache outside the repository."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable

from model.mutants import ROOT, source

HERE = pathlib.Path(__file__).resolve().parent
TYPESCRIPT = ROOT / "sdk" / "typescript"
TIMEOUT = 1800  # seconds for one command, with an empty build cache on a busy machine
MAX_UNUSED = 2 * 86400  # seconds after which an unused entry of the cache is removed


def prepare() -> None:
    """Build the programs that plans need.

    The first call for a version of package-lock.json runs ``npm ci``.
    """
    go_worker()
    typescript_package()


@functools.cache
def go_worker(subject: pathlib.Path = HERE) -> pathlib.Path:
    """Return the Go worker in a subject's folder. Its build id covers all its dependencies."""
    go = os.environ.get("GO", "go")
    key = _run(subject, go, "list", "-export", "-f", "{{.BuildID}}", "./worker")
    build = functools.partial(_run, subject, go, "build", "-buildvcs=false", "-ldflags=-s -w", "-o")
    return (
        _cached("go", key.encode(), lambda folder: build(folder / "worker", "./worker")) / "worker"
    )


@functools.cache
def typescript_package() -> pathlib.Path:
    """Return a folder with the compiled package."""
    package = TYPESCRIPT.relative_to(ROOT)
    manifests = [ROOT / "package.json", ROOT / "package-lock.json", TYPESCRIPT / "package.json"]
    options = [ROOT / "tsconfig.base.json", TYPESCRIPT / "tsconfig.json"]
    files = [*manifests, *options, *sorted((TYPESCRIPT / "src").rglob("*.ts"))]

    def install(folder: pathlib.Path) -> None:
        _copy(manifests, folder)
        _run(folder, "npm", "ci", "--no-audit", "--no-fund", "--prefer-offline")

    def build(folder: pathlib.Path) -> None:
        _copy(files, folder)
        (folder / "node_modules").symlink_to(
            _cached("npm", _content(manifests), install) / "node_modules"
        )
        _run(folder / package, folder / "node_modules" / ".bin" / "tsc")
        (folder / "node_modules").unlink()

    return _cached("typescript", _content(files), build) / package


def _content(files: Iterable[pathlib.Path]) -> bytes:
    return b"\0".join(
        bytes(file.relative_to(ROOT)) + b"\0" + source(file).read_bytes() for file in files
    )


def _copy(files: Iterable[pathlib.Path], folder: pathlib.Path) -> None:
    for file in files:
        (copy := folder / file.relative_to(ROOT)).parent.mkdir(exist_ok=True, parents=True)
        shutil.copyfile(source(file), copy)


def _cached(name: str, key: bytes, fill: Callable[[pathlib.Path], object]) -> pathlib.Path:
    """Return the cache's folder for a key, and fill it if it is missing.

    Several processes may call this at once.
    """
    cache = (
        pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
        / "hawser-served"
    )
    entry = cache / f"{name}-{hashlib.sha256(key).hexdigest()[:16]}"
    if not entry.is_dir():
        cache.mkdir(parents=True, exist_ok=True)
        for other in cache.iterdir():
            with contextlib.suppress(FileNotFoundError):
                if other.stat().st_mtime < time.time() - MAX_UNUSED:
                    shutil.rmtree(other.rename(other.with_suffix(".removed")), ignore_errors=True)
        with tempfile.TemporaryDirectory(dir=cache) as scratch:
            (partial := pathlib.Path(scratch) / name).mkdir()
            fill(partial)
            try:
                partial.rename(entry)
            except OSError:
                if not entry.is_dir():  # otherwise another process was faster
                    raise
    os.utime(entry)
    return entry


def _run(cwd: pathlib.Path, *command: object) -> str:
    words = [str(word) for word in command]
    if not shutil.which(words[0]):
        raise OSError(
            f"this subject needs the program {words[0]}; install it, or name other subjects"
        )
    done = subprocess.run(
        words, cwd=cwd, capture_output=True, text=True, timeout=TIMEOUT, check=False
    )
    if done.returncode:
        raise OSError(
            f"{' '.join(words)} exited with {done.returncode} in {cwd}:\n{done.stdout}{done.stderr}"
        )
    return done.stdout
