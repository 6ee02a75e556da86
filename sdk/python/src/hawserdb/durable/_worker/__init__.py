# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The worker: a process that claims due runs from the cluster's queues."""
