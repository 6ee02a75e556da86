# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds every artefact of a release.

Usage: ``python release.py FOLDER [SYSTEM/PROCESSOR...]``, which is `make packages`.

docs/releasing.md lists the artefacts. SIGNING_KEY names an SSH key that signs SHA256SUMS.
REGISTRY names the container registry from which the packed chart pulls its image.
The same commit and tools give the same bytes, except for images.
``python release.py FOLDER deb`` (or ``rpm``) builds only that package, for this machine.
"""

from __future__ import annotations

import hashlib
import os
import re
import sys
import tempfile
from pathlib import Path

import images
import npm
from archives import Member, write_tar, write_zip
from program import CHECKOUT, GO, committed, run, stage, staged_licenses, version
from wheels import SYSTEMS, pack

NFPM = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0"
CYCLONEDX = "github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.9.0"


def release(folder: Path, systems: list[tuple[str, str]]) -> None:
    """Build everything for some systems into a folder."""
    folder.mkdir(parents=True, exist_ok=True)
    images.engine()  # ends the program now if there is none
    libraries = npm.pack_libraries(folder, npm.adapters())
    npm.add_platforms(libraries[0])
    made = [*libraries, library_wheel(folder), chart(folder)]
    for system, processor in systems:
        with tempfile.TemporaryDirectory() as temporary:
            made += build(
                folder / f"hawser_{version()}_{system}_{processor}",
                Path(temporary),
                system,
                processor,
            )
    sums = folder / "SHA256SUMS"
    sums.write_text(
        "".join(
            f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n"
            for file in sorted(made)
        )
    )
    if key := os.environ.get("SIGNING_KEY"):
        sums.with_suffix(".sig").unlink(missing_ok=True)  # ssh-keygen would ask
        run("ssh-keygen", "-Y", "sign", "-f", Path(key).resolve(), "-n", "hawser", sums)
    print(sums.read_text(), end="")


def library_wheel(folder: Path) -> Path:
    """Build the wheel of the Python package, and return it."""
    source = CHECKOUT / "sdk/python"
    run(
        sys.executable,
        "-m",
        "pip",
        "wheel",
        "--no-deps",
        "--wheel-dir",
        folder,
        source,
        SOURCE_DATE_EPOCH=str(committed()),
    )
    return folder / f"hawserdb-{version()}-py3-none-any.whl"


def chart(folder: Path) -> Path:
    """Pack the Helm chart, and return it."""
    names = run("git", "ls-files", "deploy/hawser").splitlines()
    contents = {name.removeprefix("deploy/"): (CHECKOUT / name).read_bytes() for name in names}
    contents["hawser/values.yaml"] = with_image(contents["hawser/values.yaml"].decode()).encode()
    files = [(name, 0o644, content) for name, content in contents.items()]
    return write_tar(folder / f"hawser-{version()}.tgz", files, committed())


def with_image(values: str) -> str:
    """Return the chart's values with the image of this release as the default."""
    registry = os.environ.get("REGISTRY", "").rstrip("/")
    if not registry:
        print("REGISTRY is not set, so the chart names a local image", file=sys.stderr)
    repository = f"{registry}/hawser" if registry else "hawser"
    image = f'image:\n  repository: {repository}\n  tag: "{version()}"'
    values, count = re.subn(r"(?m)^image:\n(  #.*\n)*  repository: .*\n  tag: .*", image, values)
    if count != 1:
        sys.exit("deploy/hawser/values.yaml: image must begin with repository and tag")
    return values


def build(target: Path, staged: Path, system: str, processor: str) -> list[Path]:
    """Build the artefacts of one system, and return them.

    Names that no registry prescribes are target with a suffix.
    """
    program = prepare(staged, system, processor)
    parts = target.with_name(f"{target.name}.cdx.json")
    run(
        GO,
        "run",
        CYCLONEDX,
        "bin",
        "-json",
        "-noserial",
        "-version",
        f"v{version()}",
        "-output",
        parts,
        program,
    )
    write, suffix = (write_zip, "zip") if system == "windows" else (write_tar, "tar.gz")
    made = [
        parts,
        write(
            target.with_name(f"{target.name}.{suffix}"), members(staged, target.name), committed()
        ),
        target.with_name(
            pack(target.parent, SYSTEMS[system, processor], program, staged_licenses(program))
        ),
        npm.pack_program(target.parent, program, system, processor),
    ]
    if system == "linux":
        made += [
            package(target.with_name(f"{target.name}.{kind}"), kind, staged, processor)
            for kind in ("deb", "rpm")
        ]
        made.append(
            images.save(
                target.with_name(f"{target.name}.image.tar"), f"hawser:{version()}", processor
            )
        )
    return made


def build_one(folder: Path, kind: str) -> Path:
    """Build only the .deb or the .rpm for the processor of this machine, and return it."""
    folder.mkdir(parents=True, exist_ok=True)
    processor = run(GO, "env", "GOHOSTARCH").strip()
    with tempfile.TemporaryDirectory() as staged:
        prepare(Path(staged), "linux", processor)
        return package(
            folder / f"hawser_{version()}_linux_{processor}.{kind}", kind, Path(staged), processor
        )


def prepare(staged: Path, system: str, processor: str) -> Path:
    """Stage the program with the modes and times that nfpm copies, and return its path."""
    program = stage(staged, system, processor)
    at = committed()
    for path in staged.rglob("*"):
        path.chmod(0o755 if path.is_dir() or path == program else 0o644)
        os.utime(path, (at, at))
    return program


def members(staged: Path, name: str) -> list[Member]:
    """Return path, mode and content of all files for an archive, in a folder of its name."""
    files = sorted(file for file in staged.rglob("*") if file.is_file())
    return [
        (
            f"{name}/{file.relative_to(staged).as_posix()}",
            0o755 if file.parent == staged else 0o644,
            file.read_bytes(),
        )
        for file in files
    ]


def package(file: Path, kind: str, staged: Path, processor: str) -> Path:
    """Have nfpm write a package as nfpm.yaml describes it, and return it."""
    variables = {
        "HAWSER": str(staged),
        "ARCH": processor,
        "VERSION": version(),
        "SOURCE_DATE_EPOCH": str(committed()),
    }
    run(
        GO,
        "run",
        NFPM,
        "package",
        "--config",
        "deploy/packaging/nfpm.yaml",
        "--packager",
        kind,
        "--target",
        file,
        **variables,
    )
    return file


if __name__ == "__main__":
    if sys.argv[2:] in (["deb"], ["rpm"]):
        print(build_one(Path(sys.argv[1]).resolve(), sys.argv[2]))
    else:
        known = {"/".join(platform): platform for platform in SYSTEMS}
        if unknown := set(sys.argv[2:]) - set(known):
            sys.exit(
                f"unknown platform {', '.join(sorted(unknown))}; choose from {', '.join(known)}"
            )
        release(Path(sys.argv[1]).resolve(), [known[name] for name in sys.argv[2:] or known])
