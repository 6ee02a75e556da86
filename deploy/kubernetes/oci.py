# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes container images without a container engine, in the format of `docker save`.

``python oci.py ARCHIVE TAG PROGRAM [ARGUMENT...]`` writes the image of one static program.
"""

from __future__ import annotations

import hashlib
import io
import json
import platform
import sys
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def pack(files: Mapping[str, bytes]) -> bytes:
    """Return a tar file of `files`, which maps paths to contents."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name.lstrip("/"))
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def write_image(
    archive: Path,
    tag: str,
    files: Mapping[str, Path],
    entrypoint: Sequence[str],
    env: Sequence[str] = (),
    *,
    user: str = "65532:65532",
    directory: str = "/",
) -> None:
    """Write an image for this host's architecture.

    `files` maps paths in the image to files of the host.
    """
    layer = pack({name: source.read_bytes() for name, source in files.items()})
    config = {
        "os": "linux",
        "architecture": ARCHITECTURES[platform.machine()],
        "config": {
            "Entrypoint": entrypoint,
            "User": user,
            "WorkingDir": directory,
            "Env": ["PATH=/usr/bin", *env],
        },
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [tag], "Layers": ["layer.tar"]}]
    parts = {
        "manifest.json": json.dumps(manifest).encode(),
        "config.json": json.dumps(config).encode(),
        "layer.tar": layer,
    }
    archive.write_bytes(pack(parts))


def write_program(archive: Path, tag: str, program: Path, *arguments: str) -> None:
    """Write an image that contains only a static program."""
    path = f"/usr/bin/{program.name}"
    write_image(archive, tag, {path: program}, [path, *arguments])


if __name__ == "__main__":
    write_program(Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3]), *sys.argv[4:])
