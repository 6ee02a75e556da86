// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"encoding/json"
	"path/filepath"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// readHint returns the value in an optional JSON file of the data directory. It returns the zero value
// if the file is missing or invalid.
func readHint[T any](dir *datadir.Directory, name string) T {
	var value, zero T
	text, err := disk.ReadFile(dir.FS(), filepath.Join(dir.Path(), name))
	if err != nil {
		return zero
	}
	if err := json.Unmarshal(text, &value); err != nil {
		return zero
	}
	return value
}

// writeHint replaces a file that readHint reads.
func writeHint(dir *datadir.Directory, name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return disk.WriteFile(dir.FS(), filepath.Join(dir.Path(), name), text)
}
