// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fdlimit divides the process's limit on open files among a node's components. A node halts
// if it cannot open a log file, so all other users of descriptors, including connections, must
// leave enough free.
package fdlimit
