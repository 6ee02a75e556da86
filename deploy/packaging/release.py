# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds what people install: ``python release.py FOLDER [SYSTEM/PROCESSOR...]``, which is `make packages`.

For each system an archive with the program and a list of its parts (SBOM), for Linux also a .deb,
an .rpm and a container image, and SHA256SUMS. SIGNING_KEY names a key of SSH that signs the sums.
The same commit, Go and Python give the same bytes, but for images.
``python release.py FOLDER deb`` (or ``rpm``) builds only that package, for this machine.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import os
import sys
import tarfile
import tempfile
import time
import zipfile
from pathlib import Path

import images
from program import GO, committed, run, stage, version
from wheels import SYSTEMS

NFPM = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0"
CYCLONEDX = "github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.9.0"


def release(folder: Path, systems: list[tuple[str, str]]) -> None:
    """Build everything for some systems into a folder."""
    folder.mkdir(parents=True, exist_ok=True)
    images.engine()  # ends the program now if there is none
    made: list[Path] = []
    for system, processor in systems:
        with tempfile.TemporaryDirectory() as temporary:
            made += build(folder / f"hawser_{version()}_{system}_{processor}", Path(temporary), system, processor)
    sums = folder / "SHA256SUMS"
    sums.write_text("".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(made)))
    if key := os.environ.get("SIGNING_KEY"):
        sums.with_suffix(".sig").unlink(missing_ok=True)  # ssh-keygen would ask
        run("ssh-keygen", "-Y", "sign", "-f", Path(key).resolve(), "-n", "hawser", sums)
    print(sums.read_text(), end="")


def build(target: Path, staged: Path, system: str, processor: str) -> list[Path]:
    """Build all for one system, and return the files: target with a suffix each."""
    program = prepare(staged, system, processor)
    parts = target.with_name(f"{target.name}.cdx.json")
    run(GO, "run", CYCLONEDX, "bin", "-json", "-noserial", "-version", f"v{version()}", "-output", parts, program)
    if system == "windows":
        return [parts, write_zip(target.with_name(f"{target.name}.zip"), members(staged, target.name), committed())]
    made = [parts, write_tar(target.with_name(f"{target.name}.tar.gz"), members(staged, target.name), committed())]
    if system == "linux":
        made += [package(target.with_name(f"{target.name}.{kind}"), kind, staged, processor) for kind in ("deb", "rpm")]
        made.append(images.save(target.with_name(f"{target.name}.image.tar"), f"hawser:{version()}", processor))
    return made


def build_one(folder: Path, kind: str) -> Path:
    """Build only the .deb or the .rpm for the processor of this machine, and return it."""
    folder.mkdir(parents=True, exist_ok=True)
    processor = run(GO, "env", "GOHOSTARCH").strip()
    with tempfile.TemporaryDirectory() as staged:
        prepare(Path(staged), "linux", processor)
        return package(folder / f"hawser_{version()}_linux_{processor}.{kind}", kind, Path(staged), processor)


def prepare(staged: Path, system: str, processor: str) -> Path:
    """Stage the program with the modes and times that nfpm copies, and return where the program is."""
    program = stage(staged, system, processor)
    at = committed()
    for path in staged.rglob("*"):
        path.chmod(0o755 if path.is_dir() or path == program else 0o644)
        os.utime(path, (at, at))
    return program


def members(staged: Path, name: str) -> list[tuple[str, int, bytes]]:
    """Return path, mode and content of all files for an archive, which has them in a folder of its name."""
    files = sorted(file for file in staged.rglob("*") if file.is_file())
    return [
        (f"{name}/{file.relative_to(staged).as_posix()}", 0o755 if file.parent == staged else 0o644, file.read_bytes())
        for file in files
    ]


def write_tar(file: Path, members: list[tuple[str, int, bytes]], committed: int) -> Path:
    """Write a .tar.gz, and return it."""
    with (
        file.open("wb") as raw,
        gzip.GzipFile("", "wb", fileobj=raw, mtime=0) as packed,
        tarfile.open(fileobj=packed, mode="w") as tar,
    ):
        for path, mode, content in members:
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode, entry.mtime = len(content), mode, committed
            tar.addfile(entry, io.BytesIO(content))
    return file


def write_zip(file: Path, members: list[tuple[str, int, bytes]], committed: int) -> Path:
    """Write a .zip, and return it."""
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as packed:
        for path, mode, content in members:
            entry = zipfile.ZipInfo(path, time.gmtime(committed)[:6])
            entry.compress_type = zipfile.ZIP_DEFLATED
            entry.external_attr = (0o100000 | mode) << 16
            packed.writestr(entry, content)
    return file


def package(file: Path, kind: str, staged: Path, processor: str) -> Path:
    """Have nfpm write a package as nfpm.yaml describes it, and return it."""
    variables = {"HAWSER": str(staged), "ARCH": processor, "VERSION": version(), "SOURCE_DATE_EPOCH": str(committed())}
    run(GO, "run", NFPM, "package", "--config", "deploy/packaging/nfpm.yaml", "--packager", kind, "--target", file, **variables)
    return file


if __name__ == "__main__":
    if sys.argv[2:] in (["deb"], ["rpm"]):
        print(build_one(Path(sys.argv[1]).resolve(), sys.argv[2]))
    else:
        chosen = [(system, processor) for system, processor in SYSTEMS if f"{system}/{processor}" in sys.argv[2:]]
        release(Path(sys.argv[1]).resolve(), chosen or list(SYSTEMS))
