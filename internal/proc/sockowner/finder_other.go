// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package sockowner

import (
	"context"
	"errors"
	"net"
)

// New returns [errors.ErrUnsupported].
func New(context.Context) (Finder, error) { return Finder{}, errors.ErrUnsupported }

func isConnected(*net.TCPConn) bool { return false }
