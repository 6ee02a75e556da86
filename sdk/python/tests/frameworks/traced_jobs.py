# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Workflows of an application that sets up OpenTelemetry. Workers of 0.4.0 also load them."""

from __future__ import annotations

import os
import pathlib
import signal

from span_files import install_from_environment, tracer

from hawserdb import durable

install_from_environment()


def call(value):
    with tracer.start_as_current_span("call"):
        return value


def die_once(value):
    if (order := pathlib.Path("kill")).exists():
        order.unlink()
        os.kill(os.getpid(), signal.SIGKILL)
    return call(value)


@durable.workflow(name="ship", limit=durable.Limit(1))
async def ship(run, value):
    return await run.step("pack", call, value)


@durable.workflow(name="order", limit=durable.Limit(1))
def order(run, value):
    run.step("pay", call, value)
    run.step("mail", die_once, value)
    run.ask("Ship it?")
    return run.call(ship, value)
