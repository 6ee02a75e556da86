// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package recovery

import "github.com/hawserdb/hawser/internal/storage/disk"

// chownLike does nothing on this platform: files belong to the user that runs the program.
func chownLike(disk.FS, string, string) error { return nil }
