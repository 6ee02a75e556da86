// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"os"
	"syscall"
)

// birthTime returns the time at which a file was created, in Unix nanoseconds, or 0 if that is unknown.
func birthTime(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	attributes, ok := info.Sys().(*syscall.Win32FileAttributeData)
	if !ok || attributes.CreationTime == (syscall.Filetime{}) {
		return 0
	}
	return attributes.CreationTime.Nanoseconds()
}
