# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds hawserdb-server, which is the program ``hawser`` for pip to install.

pip calls build_wheel for this machine. ``python wheels.py FOLDER`` builds one wheel for each
system in SYSTEMS. Both need Go.
"""

from __future__ import annotations

import base64
import hashlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import zipfile
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[3]
NAME = "hawserdb_server"
METADATA = """\
Metadata-Version: 2.4
Name: hawserdb-server
Version: {version}
Summary: The program hawser, which keeps the state of AI agents, for the package hawserdb
License-Expression: Apache-2.0
License-File: LICENSE
Project-URL: Source, https://github.com/hawserdb/hawser
"""

# The platform tags of the wheels. The program needs no C library, so it runs with both musl and glibc.
SYSTEMS = {
    ("linux", "amd64"): "manylinux_2_17_x86_64.manylinux2014_x86_64.musllinux_1_1_x86_64",
    ("linux", "arm64"): "manylinux_2_17_aarch64.manylinux2014_aarch64.musllinux_1_1_aarch64",
    ("darwin", "amd64"): "macosx_12_0_x86_64",
    ("darwin", "arm64"): "macosx_12_0_arm64",
    ("windows", "amd64"): "win_amd64",
}


def release_version() -> str:
    """Return the version of the program and of all packages."""
    source = (CHECKOUT / "cmd/hawser/version.go").read_text("utf-8")
    [version] = re.findall(r'(?m)^const releaseVersion = "(.+)"', source)
    return str(version)


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Build the wheel for this machine. pip calls it."""
    return build(Path(wheel_directory), re.sub(r"[-.]", "_", sysconfig.get_platform()), {})


def build(folder: Path, tag: str, environment: dict[str, str]) -> str:
    """Compile the program, write the wheel that contains it, and return the wheel's name."""
    go = os.environ.get("GO") or shutil.which("go")
    if not go:
        raise SystemExit("building hawserdb-server requires Go; see https://go.dev/dl")
    every = {**os.environ, **environment}
    suffix = subprocess.run([go, "env", "GOEXE"], env=every, check=True, capture_output=True, text=True).stdout.strip()
    with tempfile.TemporaryDirectory() as built:
        program = Path(built, "hawser" + suffix)
        subprocess.run([go, "build", "-ldflags=-s -w", "-o", program, "./cmd/hawser"], cwd=CHECKOUT, env=every, check=True)
        return pack(folder, tag, program, licenses(go, every))


def licenses(go: str, environment: dict[str, str]) -> dict[str, bytes]:
    """Return the licenses of Hawser and of all modules and fonts that the program contains, by path."""
    found = {"LICENSE": (CHECKOUT / "LICENSE").read_bytes()}
    found |= {f"fonts/{file.name}": file.read_bytes() for file in sorted(CHECKOUT.glob("gateway/console/built/*-licence.txt"))}
    form = "{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}"
    command = [go, "list", "-deps", "-f", form, "./cmd/hawser"]
    listed = subprocess.run(command, cwd=CHECKOUT, env=environment, check=True, capture_output=True, text=True).stdout
    for module, directory in sorted(line.split(" ", 1) for line in set(listed.splitlines()) if line):
        for file in sorted(Path(directory).iterdir()):
            if re.match(r"(?i)(licen[sc]e|copying|notice)", file.name) and file.is_file():
                found[f"{module}/{file.name}"] = file.read_bytes()
    return found


def pack(folder: Path, tag: str, program: Path, licenses: dict[str, bytes]) -> str:
    """Write a wheel as specified in packaging.python.org/en/latest/specifications/binary-distribution-format."""
    version = release_version()
    info = f"{NAME}-{version}.dist-info"
    tags = "".join(f"Tag: py3-none-{one}\n" for one in tag.split("."))
    files = {
        f"{NAME}-{version}.data/scripts/{program.name}": program.read_bytes(),
        **{f"{info}/licenses/{path}": text for path, text in licenses.items()},
        f"{info}/METADATA": METADATA.format(version=version).encode(),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nGenerator: hawser\nRoot-Is-Purelib: false\n{tags}".encode(),
    }
    record = ""
    for path, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
        record += f"{path},sha256={digest},{len(data)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    name = f"{NAME}-{version}-py3-none-{tag}.whl"
    with zipfile.ZipFile(folder / name, "w", zipfile.ZIP_DEFLATED) as wheel:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)  # with a fixed time, so that the same program gives the same wheel
            entry.compress_type = zipfile.ZIP_DEFLATED
            entry.external_attr = (0o100755 if "/scripts/" in path else 0o100644) << 16
            wheel.writestr(entry, data)
    return name


if __name__ == "__main__":
    target = Path(sys.argv[1])
    target.mkdir(parents=True, exist_ok=True)
    flags = os.environ.get("GOFLAGS", "") + " -trimpath"
    for (system, processor), tag in SYSTEMS.items():
        print(build(target, tag, {"GOOS": system, "GOARCH": processor, "CGO_ENABLED": "0", "GOFLAGS": flags}), flush=True)
