// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package iofault distinguishes a failure to read or write a file from a statement about the file.
//
// The error of a dropped connection often wraps io.EOF or io.ErrUnexpectedEOF. A caller that
// compares errors would take it for the end of the data, or for a truncated file. An [Error] matches
// neither.
package iofault

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrShort is the cause of an [Error] if a reader reports its end before the known end of the file.
var ErrShort = errors.New("the storage returned less data than the file contains")

// Error is a failure of the storage or the network. The file may be intact. With errors.Is and
// errors.As it matches the same errors as its cause, except io.EOF and io.ErrUnexpectedEOF.
type Error struct {
	cause  error
	hidden []error
}

// Wrap returns an [*Error] for cause, which must not be nil. The result also does not match the
// errors in hidden.
func Wrap(cause error, hidden ...error) error {
	return &Error{cause: cause, hidden: append([]error{io.EOF, io.ErrUnexpectedEOF}, hidden...)}
}

// Is reports whether err contains an [*Error].
func Is(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// Error implements error.
func (e *Error) Error() string { return e.cause.Error() }

// Is supports errors.Is. It replaces Unwrap, which would expose the hidden errors.
func (e *Error) Is(target error) bool {
	return !slices.Contains(e.hidden, target) && errors.Is(e.cause, target)
}

// As supports errors.As.
func (e *Error) As(target any) bool { return errors.As(e.cause, target) }

// IsEnd reports whether err is io.EOF itself. A reader reports its end only with that value, so an
// error that wraps io.EOF is a failure.
func IsEnd(err error) bool {
	return err == io.EOF //nolint:errorlint // a wrapped io.EOF must not match
}

// Sized is a file whose size is known. Its ReadAt returns io.EOF only at that size. Every other
// error is an [*Error], including an earlier io.EOF from File.
type Sized struct {
	File io.ReaderAt
	Size int64
}

// ReadAt implements io.ReaderAt.
func (s Sized) ReadAt(p []byte, off int64) (n int, err error) {
	want := int(min(int64(len(p)), max(s.Size-off, 0)))
	if want > 0 {
		n, err = s.File.ReadAt(p[:want], off)
	}
	switch {
	case n == len(p):
		return n, nil
	case n == want:
		return n, io.EOF
	case err == nil || IsEnd(err):
		err = fmt.Errorf("%w: %d of %d bytes", ErrShort, off+int64(n), s.Size)
	}
	return n, Wrap(err)
}
