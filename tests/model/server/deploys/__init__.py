# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plans in which deploys change the graphs under waiting and running threads."""
