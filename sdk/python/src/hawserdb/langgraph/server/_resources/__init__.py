# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operations on assistants, threads, runs and crons."""
