// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Allocate implements File.
func (f osFile) Allocate(size int64) error {
	err := unix.FcntlFstore(f.Fd(), unix.F_PREALLOCATE, &unix.Fstore_t{Flags: unix.F_ALLOCATEALL, Posmode: unix.F_PEOFPOSMODE, Length: size})
	if errors.Is(err, unix.EINVAL) { // some file systems return this for an unsupported call
		return errors.ErrUnsupported
	}
	if err != nil {
		return err
	}
	return f.Truncate(size)
}

// Uncache implements File.
func (osFile) Uncache() {}

// Datasync implements File.
func (f osFile) Datasync() error { return f.Sync() }
