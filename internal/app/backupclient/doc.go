// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package backupclient moves archives between a cluster and files, through the client API. It holds
// the logic of "hawser backup now", "snapshot save", "snapshot verify" and the full "snapshot restore",
// so that the simulator runs the same code as the commands.
//
// [Backup] writes only a file that has the key of its location and all of the cluster's data.
// [Restore] lets the cluster serve clients only after it has read the data back and compared it with
// the archive.
//
// Every goroutine that a function starts has ended when the function returns.
package backupclient
