# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The records and events that the server keeps in the cluster."""
