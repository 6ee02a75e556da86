// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"

	"golang.org/x/sys/windows"
)

// Lock implements File. It locks a range past the end of the file, so that other processes can
// still read the contents.
func (f osFile) Lock() error {
	at := windows.Overlapped{Offset: 1 << 30}
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &at)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) || errors.Is(err, windows.ERROR_IO_PENDING) {
		return ErrLocked
	}
	return err
}
