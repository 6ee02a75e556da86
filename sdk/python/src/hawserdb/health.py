# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Health checks, health reports for agents, and Kubernetes probes."""

from ._base.public import publish
from ._workers.health import Check, probe, serve_probes

__all__ = ["Check", "probe", "serve_probes"]

publish(__name__, "_workers.health")
