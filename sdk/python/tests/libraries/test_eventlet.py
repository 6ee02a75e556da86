# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An ordinary program under eventlet, with a node that uses TLS."""

import os
import socket
import subprocess

import pytest
from outside import output, python

pytestmark = pytest.mark.full

PROGRAM = """
import eventlet
eventlet.monkey_patch()
import hawserdb

db = hawserdb.Hawser(timeout=120)
agent = db.agent("chat")
with agent.claim(ttl=600) as own:
    for step in range(5):
        own.save({"step": step})
print(agent.receive(timeout=1))
eventlet.spawn_after(0.2, agent.send, "hello")
print(agent.receive().json())
with db.watch("other") as events:
    eventlet.spawn_after(0.2, db.agent("other").save, 1)
    print(next(events).name)
print(agent.erase())
"""


def free_addresses(count):
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    addresses = [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]
    for listener in listeners:
        listener.close()
    return addresses


@pytest.fixture
def secure_node(tmp_path, monkeypatch):
    hawser, keys = os.environ["HAWSER_BINARY"], tmp_path / "keys"
    subprocess.run([hawser, "cluster", "prepare", keys, "--host", "127.0.0.1"], check=True)
    client, peer, gossip, http = free_addresses(4)
    flags = (
        "--name=n1 --data-dir=../data --bootstrap-expect=1 --min-free-disk=-1 --log-level=error "
        "--tls-cert=node.pem --tls-key=node-key.pem --admin-token-file=admin-token "
        f"--client-addr={client} --peer-addr={peer} --gossip-addr={gossip} --http-addr={http}"
    )
    with subprocess.Popen([hawser, "server", *flags.split()], cwd=keys) as node:
        try:
            monkeypatch.setenv("HAWSER_URL", f"https://{http}")
            monkeypatch.setenv("HAWSER_TLS_CA", str(keys / "ca.pem"))
            monkeypatch.setenv("HAWSER_TOKEN_FILE", str(keys / "admin-token"))
            status = ["cluster", "status", "--wait=2m", "--endpoints", client]
            subprocess.run([hawser, *status], check=True)
            yield
        finally:
            node.kill()


@pytest.mark.usefixtures("secure_node")
def test_a_program_uses_tls_under_eventlet(tmp_path):
    with python("-c", PROGRAM, folder=tmp_path) as process:
        assert output(process).split() == ["None", "hello", "other", "[]"]
