# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores a thread's checkpoints, labels and tags in an agent, and reads them."""
