// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux && !darwin

package disk

import "errors"

// Allocate implements File.
func (osFile) Allocate(int64) error { return errors.ErrUnsupported }

// Uncache implements File.
func (osFile) Uncache() {}

// Datasync implements File.
func (f osFile) Datasync() error { return f.Sync() }
