# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds container images for this machine: ``python images.py [NAME...]``, which is `make images`.

`hawser` is the program, `hawser-support` the example agents that deploy/ runs beside it. It takes
Podman or Docker; ENGINE names another program with the same arguments.
"""

from __future__ import annotations

import os
import platform
import shutil
import sys
import tempfile
from pathlib import Path

from program import CHECKOUT, GO, committed, run, stage

PROCESSORS = {"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64"}


def engine() -> str:
    """Return the program that builds images."""
    found = os.environ.get("ENGINE") or shutil.which("podman") or shutil.which("docker")
    if not found:
        sys.exit(
            "images: install podman or docker, "
            "or set ENGINE to a program that takes their arguments"
        )
    return found


def build(tag: str, dockerfile: str, staged: Path, processor: str) -> None:
    """Build an image of what was put into a folder."""
    options = ("--platform", f"linux/{processor}", "--file", CHECKOUT / dockerfile, "--tag", tag)
    run(engine(), "build", *options, staged, SOURCE_DATE_EPOCH=str(committed()))


def build_hawser(tag: str, processor: str) -> None:
    """Build the image of the program."""
    with tempfile.TemporaryDirectory() as staged:
        stage(Path(staged), "linux", processor)
        authorities = Path(staged, "ca-certificates.crt")
        authorities.write_text(run(GO, "-C", "tools", "run", "./authorities"))
        authorities.chmod(0o644)
        Path(staged, "data").mkdir(mode=0o700)
        build(tag, "deploy/packaging/Dockerfile", Path(staged), processor)


def save(file: Path, tag: str, processor: str) -> Path:
    """Build the program's image into a file for `podman load` and `docker load`, and return it."""
    build_hawser(tag, processor)
    file.unlink(missing_ok=True)  # podman adds to it
    run(engine(), "save", "--output", file, tag)
    file.chmod(0o644)  # Docker writes it with mode 0600
    return file


def build_support(tag: str, processor: str) -> None:
    """Build the image of the example agents."""
    with tempfile.TemporaryDirectory() as staged:
        target = {"GOOS": "linux", "GOARCH": processor, "CGO_ENABLED": "0"}
        run(
            GO,
            "build",
            "-buildvcs=false",
            "-trimpath",
            "-o",
            Path(staged, "support"),
            "./examples/support",
            **target,
        )
        build(tag, "examples/support/Dockerfile", Path(staged), processor)


IMAGES = {"hawser": build_hawser, "hawser-support": build_support}

if __name__ == "__main__":
    for name in sys.argv[1:] or IMAGES:
        IMAGES[name](name, PROCESSORS[platform.machine().lower()])
        print(f"built {name}")
