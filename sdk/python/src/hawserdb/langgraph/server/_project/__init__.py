# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The project: its configuration, its code and its graphs."""
