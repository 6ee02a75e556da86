# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every call succeeds with the default timeout and TTL, in each language."""

import time

import pytest

TTL = 3  # seconds


def test_leaves_dead_connections_within_one_call(client, network):
    for _ in range(2):
        client.run("burst")
        network.forget_connections()
        client.run("save", "save")


def test_owner_keeps_its_claim_without_connections_and_name_server(client, network):
    client.run("burst", "claim", "save")
    network.silence_name_server()
    network.forget_connections()
    time.sleep(1.5 * TTL)
    client.run("save")


def test_waits_for_a_slow_connection(client, network):
    for proxy in network.proxies:
        proxy.delay = 5
    client.run("save")


def test_claims_with_a_slow_name_server(client, network):
    network.slow_down_lookups()
    client.run("claim", "save", "burst")


def test_follows_a_name_to_its_new_address(client, network):
    client.run("burst")
    network.move("127.0.2")
    client.run("save")


@pytest.mark.parametrize("addresses", [3])
def test_fails_over_without_a_name_server(client, network):
    client.run("save")
    network.silence_name_server()
    for proxy in network.proxies[:2]:
        proxy.stop()
    client.run("save")


@pytest.mark.parametrize("addresses", [3])
def test_fails_over_past_connections_that_hang(client, network):
    network.proxies[0].delay = 3600
    client.run("save")
