# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds the programs and images of the Kubernetes test.

Usage: ``python build.py DIRECTORY [--previous] [--old]``.

The options also build the previous release and an older one, which needs the git history.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import sysconfig
from pathlib import Path

from oci import write_image, write_program

CHECKOUT = Path(__file__).resolve().parents[2]
# The images are loaded onto the machines, so this registry need not exist.
REGISTRY = "registry.example"
VERSION = "test"
PREVIOUS_VERSION = "previous"
# A release that is too old for a rolling upgrade.
OLD_VERSION, OLD_COMMIT = "old", "4852edbd"
UNUSED_MODULES = {
    "__pycache__",
    "dist-packages",
    "ensurepip",
    "idlelib",
    "site-packages",
    "test",
    "tkinter",
}


def go_build(program: Path, module: Path, package: str) -> Path:
    """Compile a static program, and return its path."""
    command = [
        os.environ.get("GO") or "go",
        "build",
        "-buildvcs=false",
        "-ldflags=-s -w",
        "-o",
        str(program),
        package,
    ]
    subprocess.run(command, cwd=module, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    return program


def copy_python(*others: Path) -> tuple[dict[str, Path], list[str]]:
    """Return the files and the variables of an image with a copy of the running Python.

    The files include the shared libraries that the binaries in `others` need.
    """
    python, library = Path(sys.executable).resolve(), Path(sysconfig.get_path("stdlib"))
    modules = [
        file
        for file in library.rglob("*")
        if file.suffix in (".py", ".so")
        and UNUSED_MODULES.isdisjoint(file.relative_to(library).parts)
    ]
    binaries = [python, *others, *(file for file in modules if file.suffix == ".so")]
    linked = subprocess.run(
        ["ldd", *binaries], stdout=subprocess.PIPE, text=True, check=True
    ).stdout
    shared = {Path(name) for name in re.findall(r"(/\S+) \(0x", linked)}
    files = {os.path.normpath(file): file for file in (*modules, *shared)}
    files["/usr/bin/python"] = python
    search_path = ":".join(sorted({os.path.normpath(file.parent) for file in shared}))
    return files, [f"PYTHONHOME={sys.base_prefix}", f"LD_LIBRARY_PATH={search_path}"]


def write_agent(archive: Path) -> None:
    """Write the image of saver.py, with the Python package and a copy of the running Python."""
    files, env = copy_python()
    source = CHECKOUT / "sdk/python/src"
    files |= {f"/app/{file.relative_to(source)}": file for file in source.rglob("*.py")}
    files["/app/saver.py"] = Path(__file__).with_name("saver.py")
    env.append("PYTHONPATH=/app")
    write_image(archive, f"{REGISTRY}/crew:1", files, ["python", "-u", "/app/saver.py"], env)


def build_release(out: Path, name: str, commit: str) -> None:
    """Unpack a release into out/name, and build its program and its image with the tag `name`."""
    source = out / name
    source.mkdir()
    archive = subprocess.run(
        ["git", "archive", commit], cwd=CHECKOUT, stdout=subprocess.PIPE, check=False
    )
    if archive.returncode:
        sys.exit(
            f"the upgrade test needs commit {commit} from the git history; "
            'run "git fetch --unshallow"'
        )
    subprocess.run(["tar", "-xC", source], input=archive.stdout, check=True)
    program = go_build(source / "bin/hawser", source, "./cmd/hawser")
    write_program(out / f"{name}.tar", f"{REGISTRY}/hawser:{name}", program)


def main(out: Path, *options: str) -> None:
    """Write the programs into out/bin, and the images into out."""
    for name, tag, module, package in (
        ("hawser", f"hawser:{VERSION}", ".", "./cmd/hawser"),
        ("support", f"hawser-support:{VERSION}", ".", "./examples/support"),
        ("supervisor", "supervisor:1", ".", "./deploy/kubernetes/supervisor"),
        ("bucket", "bucket:1", "internal/backupstore/s3/servertest", "./bucket"),
    ):
        write_program(
            out / f"{name}.tar",
            f"{REGISTRY}/{tag}",
            go_build(out / "bin" / name, CHECKOUT / module, package),
        )
    write_agent(out / "crew.tar")
    if "--previous" in options:
        previous = (CHECKOUT / ".ci/previous-release").read_text().strip()
        build_release(out, PREVIOUS_VERSION, previous)
    if "--old" in options:
        build_release(out, OLD_VERSION, OLD_COMMIT)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), *sys.argv[2:])
