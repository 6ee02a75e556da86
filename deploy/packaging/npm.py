# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds the npm packages for this machine.

Usage: ``python npm.py FOLDER [ADAPTER...]``, which is `make npm`.

The program has one package per platform. Only a release makes them optional dependencies of
hawserdb: npm looks up every dependency in its registry, and a checkout's version may not be
published there.
"""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from archives import Member, write_tar
from program import CHECKOUT, GO, committed, run, stage, staged_licenses, version
from wheels import SYSTEMS

MANIFEST = "package/package.json"
WORKSPACE_FILES = ("package.json", "package-lock.json", "tsconfig.base.json")
NODE_NAMES = {"windows": "win32", "amd64": "x64"}  # where Node.js and Go differ


def program_manifest(system: str, processor: str) -> dict[str, Any]:
    """Return the package.json of the program for a platform.

    sdk/typescript/src/base/program.ts relies on its name and path.
    """
    os, cpu = NODE_NAMES.get(system, system), NODE_NAMES.get(processor, processor)
    return {
        "name": f"@hawserdb/server-{os}-{cpu}",
        "version": version(),
        "description": f"The hawser program for {os} on {cpu}, used by the package hawserdb",
        "license": "Apache-2.0",
        "repository": {"type": "git", "url": "git+https://github.com/hawserdb/hawser.git"},
        "os": [os],
        "cpu": [cpu],
        "bin": {"hawser": "bin/hawser.exe" if system == "windows" else "bin/hawser"},
        "preferUnplugged": True,  # Yarn cannot run a program inside its zip files
    }


def manifest_member(manifest: dict[str, Any]) -> Member:
    """Return a package.json as a member of a package."""
    return MANIFEST, 0o644, f"{json.dumps(manifest, indent=2)}\n".encode()


def tarball(folder: Path, name: str) -> Path:
    """Return the path that `npm pack` gives to a package."""
    return folder / f"{name.removeprefix('@').replace('/', '-')}-{version()}.tgz"


def pack_program(folder: Path, program: Path, system: str, processor: str) -> Path:
    """Write the package of a staged program, and return it."""
    manifest = program_manifest(system, processor)
    members = [
        manifest_member(manifest),
        (f"package/{manifest['bin']['hawser']}", 0o755, program.read_bytes()),
    ]
    for path, text in staged_licenses(program).items():
        members.append(
            (f"package/{path}" if path == "LICENSE" else f"package/licenses/{path}", 0o644, text)
        )
    return write_tar(tarball(folder, manifest["name"]), members, committed())


def adapters() -> list[str]:
    """Return the names of all adapters."""
    return sorted(
        file.parent.name.removeprefix("typescript-")
        for file in CHECKOUT.glob("sdk/typescript-*/package.json")
    )


def run_npm(folder: Path, *arguments: str) -> None:
    """Run npm in a folder, with its output on stderr."""
    npm = shutil.which("npm") or sys.exit(
        "building the npm packages requires Node.js 26 or newer, with npm"
    )
    subprocess.run([npm, *arguments, "--loglevel=error"], cwd=folder, stdout=sys.stderr, check=True)


def install_copy(workspace: Path, packages: list[str]) -> None:
    """Copy the workspace with only these packages, and install their locked dependencies."""
    for file in WORKSPACE_FILES:
        shutil.copy(CHECKOUT / file, workspace)
    ignore = shutil.ignore_patterns("node_modules", "dist")
    for package in packages:
        shutil.copytree(CHECKOUT / package, workspace / package, ignore=ignore)
    flags = ["--include=dev", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund"]
    for lock in sorted(workspace.rglob("package-lock.json")):
        run_npm(lock.parent, "ci", *flags)


def pack_libraries(folder: Path, chosen: list[str]) -> list[Path]:
    """Write the packages of hawserdb and of the chosen adapters, and return them in that order."""
    packages = ["sdk/typescript", *(f"sdk/typescript-{adapter}" for adapter in chosen)]
    packed = []
    # The build runs in a copy, so that no stale file in a dist folder reaches a package.
    with tempfile.TemporaryDirectory() as temporary:
        install_copy(Path(temporary), packages)
        for package in packages:
            print(f"packing {package}", file=sys.stderr)
            copy = Path(temporary, package)
            # Its script compiles the package.
            run_npm(copy, "pack", "--ignore-scripts=false", "--pack-destination", str(folder))
            packed.append(tarball(folder, json.loads((copy / "package.json").read_bytes())["name"]))
    return packed


def add_platforms(library: Path) -> None:
    """Make the program's packages optional dependencies of the packed hawserdb.

    npm installs the package that matches.
    """
    with tarfile.open(library) as tar:
        files = {entry.name: content.read() for entry in tar if (content := tar.extractfile(entry))}
    manifest = json.loads(files.pop(MANIFEST))
    manifest["optionalDependencies"] = {
        program_manifest(*platform)["name"]: version() for platform in SYSTEMS
    }
    write_tar(
        library,
        [manifest_member(manifest), *((path, 0o644, data) for path, data in files.items())],
        committed(),
    )


def main(folder: Path, chosen: list[str]) -> None:
    """Replace a folder's packages with hawserdb, the chosen adapters and this machine's program."""
    if unknown := set(chosen) - set(adapters()):
        sys.exit(
            f"unknown adapter {', '.join(sorted(unknown))}; choose from {', '.join(adapters())}"
        )
    folder.mkdir(parents=True, exist_ok=True)
    for old in folder.glob("hawserdb-*.tgz"):  # users install *.tgz
        old.unlink()
    pack_libraries(folder, sorted(set(chosen)))
    print("packing the hawser program", file=sys.stderr)
    system, processor = run(GO, "env", "GOHOSTOS", "GOHOSTARCH").split()
    with tempfile.TemporaryDirectory() as staged:
        pack_program(folder, stage(Path(staged), system, processor), system, processor)
    print(f"In your project, run: npm install {shlex.quote(str(folder))}/*.tgz")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), " ".join(sys.argv[2:]).replace(",", " ").split())
