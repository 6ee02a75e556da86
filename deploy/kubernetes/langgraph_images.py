# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes images for the tests of the LangGraph server's example, which can pull no image.

``python langgraph_images.py releases DIRECTORY`` writes two releases of the example for Kubernetes,
without a container engine. ``python langgraph_images.py base DIRECTORY`` writes base.tar, on which
an engine can build the example's Dockerfile offline, and the chat.py of the second release.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

from build import CHECKOUT, REGISTRY, copy_python
from oci import write_image

EXAMPLE = CHECKOUT / "sdk/python/examples/langgraph_server"
LOCK = CHECKOUT / "sdk/python/tests/frameworks/requirements.lock"


def pip(*command: str | Path) -> None:
    """Run a command of pip for the Dockerfile's requirements, in their locked versions."""
    requirements = [f"{CHECKOUT}/sdk/python[langgraph-server]", f"-r{EXAMPLE}/requirements.txt"]
    # With SOURCE_DATE_EPOCH, compiled modules stay valid although an image drops the files' times.
    env = {**os.environ, "PIP_CONSTRAINT": LOCK.as_uri(), "SOURCE_DATE_EPOCH": "1000000000"}
    subprocess.run(
        [sys.executable, "-m", "pip", "--quiet", *command, *requirements], env=env, check=True
    )


def files_below(folder: Path, target: str) -> dict[str, Path]:
    """Map paths below `target` in an image to the files of `folder`."""
    files = (file for file in folder.rglob("*") if file.is_file())
    return {f"{target}/{file.relative_to(folder)}": file for file in files}


def instruction(name: str) -> str:
    """Return the argument of the Dockerfile's only instruction with that name."""
    (argument,) = re.findall(rf"^{name} (.*)", (EXAMPLE / "Dockerfile").read_text(), re.MULTILINE)
    return str(argument)


def write_second_chat(folder: Path) -> Path:
    """Write a chat.py with the other replies that users.py expects, and return its path."""
    text = (EXAMPLE / "chat.py").read_text()
    text = text.replace("You wrote", "You said").replace("Refund approved", "Refund granted")
    file = folder / "chat.py"
    file.write_text(text)
    return file


def write_releases(out: Path, temporary: Path) -> None:
    """Write langgraph-app:1 and langgraph-app:2, with the settings of the Dockerfile."""
    packages, app = temporary / "packages", instruction("WORKDIR")
    pip("install", "--target", packages)
    files, env = copy_python(*packages.rglob("*.so"))
    files |= files_below(packages, "/packages")
    project = [EXAMPLE / "langgraph.json", *EXAMPLE.glob("*.py")]
    files |= {f"{app}/{file.name}": file for file in project}
    files["/users.py"] = Path(__file__).with_name("users.py")
    for tag, chat in enumerate([EXAMPLE / "chat.py", write_second_chat(temporary)], 1):
        write_image(
            out / f"langgraph-app-{tag}.tar",
            f"{REGISTRY}/langgraph-app:{tag}",
            files | {f"{app}/chat.py": chat},
            json.loads(instruction("ENTRYPOINT")),
            [*env, "PYTHONPATH=/packages", *instruction("ENV").split()],
            user=instruction("USER"),
            directory=app,
        )


def write_base(out: Path, temporary: Path) -> None:
    """Write a stand-in for the official Python image, whose pip finds the locked wheels."""
    wheels, unpacked, shell = temporary / "wheels", temporary / "unpacked", Path("/bin/sh")
    pip("download", "--dest", wheels)
    for wheel in wheels.glob("*.whl"):
        shutil.unpack_archive(wheel, unpacked, "zip")
    files, env = copy_python(shell, *unpacked.rglob("*.so"))
    files[str(shell)] = shell
    files |= files_below(wheels, "/wheels")
    files |= files_below(Path(sysconfig.get_path("purelib"), "pip"), "/tools/pip")
    env += ["PYTHONPATH=/tools", "PIP_NO_INDEX=1", "PIP_FIND_LINKS=/wheels"]
    write_image(out / "base.tar", f"{REGISTRY}/python:1", files, [], env, user="0:0")
    write_second_chat(out)


if __name__ == "__main__":
    write = {"releases": write_releases, "base": write_base}[sys.argv[1]]
    with tempfile.TemporaryDirectory() as directory:
        write(Path(sys.argv[2]), Path(directory))
