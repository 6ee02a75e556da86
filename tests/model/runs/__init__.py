# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Durable runs: generated workflows under deploys, messages, operators and faults.

programs.py defines the plans, generator.py draws them, and render.py turns them into source. That
source imports probe.py and hosts.py. director.py plays the events, with workers.py. observer.py
passes the workers' reports to reference.py, session.py waits until the runs agree with it, and
results.py checks the finished runs.
"""

from model.runs.director import play
from model.runs.generator import generate
from model.runs.programs import OPTIONAL
from model.runs.render import sources

__all__ = ["OPTIONAL", "generate", "play", "sources"]
