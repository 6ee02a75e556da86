# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The journal: what a run stores, and how its owner reads and saves it."""
