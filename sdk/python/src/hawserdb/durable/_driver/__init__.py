# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The driver: reports a workflow's calls to the replay engine, and executes its commands."""
