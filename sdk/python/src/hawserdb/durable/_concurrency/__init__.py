# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Helpers for threads, futures, tasks and timers. They know nothing of journals."""
