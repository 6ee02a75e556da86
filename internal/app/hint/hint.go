// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package hint attaches advice for the user of a command to an error.
package hint

import (
	"errors"
	"fmt"
)

type hintedError struct {
	error
	hint string
}

func (h hintedError) Unwrap() error { return h.error }

// Addf adds advice to err, without changing its message.
func Addf(err error, format string, args ...any) error {
	return hintedError{err, fmt.Sprintf(format, args...)}
}

// Of returns the outermost advice of err, if it has any.
func Of(err error) (advice string, ok bool) {
	h, ok := errors.AsType[hintedError](err)
	return h.hint, ok
}
