# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Support for async workflows: their event loops, steps, tasks and threads."""
