# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The hooks in a running graph: its checkpointer, and the observers of its steps."""
