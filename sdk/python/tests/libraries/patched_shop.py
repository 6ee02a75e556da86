# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A synchronous workflow, with a WSGI application and a Celery task that execute it."""

import os
import time
from concurrent import futures

import celery
from gevent import monkey

from hawserdb import durable

assert monkey.is_module_patched("threading")

queue = celery.Celery(broker="filesystem://")
queue.conf.broker_transport_options = {"data_folder_in": "broker", "data_folder_out": "broker"}


@durable.step(timeout=600)
def note(run_id, text):
    time.sleep(0.01)  # switches to other greenlets
    with open(f"{run_id}.calls", "a") as file:  # noqa: PTH123
        file.write(text + os.linesep)
    return text


@durable.workflow
def ship(run, order_id):
    return note(order_id, "ship")


@durable.workflow
def order(run):
    with futures.ThreadPoolExecutor(2) as pool:
        parts = list(pool.map(note, [run.id] * 3, "abc"))
    run.sleep(0.1)
    return [*parts, run.ask("Ship?"), run.receive(), run.call(ship, run.id)]


@queue.task
def execute(run_id):
    order.run(run_id, ttl=600)


def application(environ, start_response):
    order.run(environ["PATH_INFO"][1:], ttl=600)
    start_response("200 OK", [])
    return [b"done"]
