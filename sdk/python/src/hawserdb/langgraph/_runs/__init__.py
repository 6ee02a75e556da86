# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Follows the runs of graphs, saves their progress, and takes them over after a crash."""
