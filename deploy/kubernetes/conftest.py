# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Fixtures of test_cluster.py. deploy/test/kubernetes.sh sets the variables that they read."""

from __future__ import annotations

import os
import shlex
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest
from build import CHECKOUT, REGISTRY, VERSION
from harness import NAMESPACE, Release, Saver, Shell, manual

RESULTS: list[str] = []


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print what the agent experienced in each scenario."""
    for line in RESULTS:
        terminalreporter.write_line(line)


def delete_namespace(shell: Shell) -> None:
    """Delete the test's namespace.

    With pods in it, Kubernetes would wait for half of their grace period.
    """
    shell.run(
        f"kubectl --namespace {NAMESPACE} delete statefulset,deployment,job --all --cascade=orphan"
    )
    shell.run(f"kubectl --namespace {NAMESPACE} delete replicaset,pod --all --grace-period 1")
    shell.run(f"kubectl delete namespace {NAMESPACE} --ignore-not-found")


@pytest.fixture
def results() -> list[str]:
    """Return the lines of the summary."""
    return RESULTS


@pytest.fixture(scope="session")
def built() -> Path:
    """Return the output directory of build.py."""
    return Path(os.environ["TEST_BUILT"])


@pytest.fixture(scope="session")
def shell(built: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shell]:
    """Load the images, and return a shell that can reach only the cluster of $TEST_KUBECONFIG."""
    directory = tmp_path_factory.mktemp("operator")
    shutil.copytree(CHECKOUT / "deploy", directory / "deploy")
    env = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("HAWSER_", "HELM_", "KUBE", "AWS_"))
    }
    for archive in sorted(built.glob("*.tar")):
        Shell(Path.cwd(), env).run(f"{os.environ['TEST_LOAD']} {shlex.quote(str(archive))}")
    # The manual changes the current context, so it gets a copy of the kubeconfig.
    original = shlex.quote(str(Path(os.environ["TEST_KUBECONFIG"]).resolve(strict=True)))
    kubeconfig = directory / "kubeconfig"
    kubeconfig.touch(0o600)
    kubeconfig.write_text(
        Shell(directory, env).run(f"kubectl --kubeconfig {original} config view --flatten --minify")
    )
    env |= {
        "KUBECONFIG": str(kubeconfig),
        "KUBECACHEDIR": str(directory / "cache"),
        "PATH": f"{built / 'bin'}:{env['PATH']}",
    }
    shell = Shell(directory, env | {"REGISTRY": REGISTRY, "VERSION": VERSION})
    if shell.run(f"kubectl get namespace {NAMESPACE} --ignore-not-found"):
        pytest.exit(
            (
                f'the cluster already has a namespace "{NAMESPACE}"; '
                "this test needs a throwaway cluster"
            ),
            1,
        )
    yield shell
    delete_namespace(shell)


class Site:
    """The release "hawser" and its agent.

    Scenarios share them, and reinstall them after a failure.
    """

    def __init__(self, shell: Shell) -> None:
        self.shell, self.release, self.saver = shell, Release(shell, "hawser"), Saver(shell)
        self.notes = ""
        """The output of the install."""
        self.size = 0
        """The number of nodes, or 0 if the release is not usable."""

    def reset(self) -> None:
        """Delete everything that earlier scenarios have created."""
        self.size, self.saver = 0, Saver(self.shell)
        delete_namespace(self.shell)
        self.shell.run("rm -rf keys copy-keys laptop-secret")

    def restrict(self) -> None:
        """Make Kubernetes reject pods that violate the Pod Security Standard "restricted"."""
        self.shell.run(
            f"kubectl label namespace {NAMESPACE} pod-security.kubernetes.io/enforce=restricted"
        )

    def install(self) -> None:
        """Install three nodes and start the agent, as the manual describes."""
        self.reset()
        keys, install = manual("Install")
        self.shell.type(keys)
        self.restrict()
        self.notes = self.shell.type(install)
        self.shell.type(*manual("Connect an agent"))
        self.size = 3


@pytest.fixture(scope="session")
def shared_site(shell: Shell) -> Site:
    """Return the site in whatever state the previous scenario left it."""
    return Site(shell)


@pytest.fixture
def site(shared_site: Site) -> Site:
    """Return the site with a running release and agent."""
    if not shared_site.size:
        shared_site.install()
    return shared_site


@pytest.fixture
def watched(
    request: pytest.FixtureRequest, shared_site: Site
) -> Callable[..., AbstractContextManager[None]]:
    """Return a context manager that checks the cluster and the agent after a step.

    After the step the cluster must be healthy, and have every acknowledged save. A planned step
    must fail no call.
    """
    site = shared_site

    def check_saves(name: str, began: float, first: int, is_planned: bool) -> None:
        steps, lost = site.saver.steps()[first:], site.saver.lost()
        failed = [each["failed"] for each in steps if "failed" in each]
        RESULTS.append(
            f"{name:<42}{time.monotonic() - began:4.0f} s "
            f"{len(steps) - len(failed):5} saves, "
            f"{len(failed)} failed, {len(lost)} lost, "
            f"slowest {max(each.get('seconds', 0) for each in steps):.1f} s"
        )
        assert lost <= site.saver.announced_losses
        assert not (is_planned and failed), "\n".join(failed)

    @contextmanager
    def watch(step: str = "", *, is_planned: bool = True) -> Iterator[None]:
        site.saver.await_progress()
        began, first = time.monotonic(), len(site.saver.steps())
        try:
            yield
            site.release.await_health(site.size)
            site.saver.await_progress()
            check_saves(f"{request.node.name} {step}", began, first, is_planned)
        except BaseException:
            site.size = 0
            logs = (
                "kubectl logs -l app.kubernetes.io/instance --all-containers --prefix "
                "--ignore-errors --tail 40"
            )
            print(
                site.shell.attempt(
                    f"kubectl get pods,pvc -o wide; {logs}; kubectl logs deployment/crew --tail 10"
                ).stdout
            )
            raise

    return watch
