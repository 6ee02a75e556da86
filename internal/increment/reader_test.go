// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/iotest"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/increment"
)

// Claim: a failure of the underlying reader is neither the end of the file nor damage. Method: fail
// at each offset.
func TestReader_Fails(t *testing.T) {
	file := sample(t)
	for offset := range len(file) + 1 {
		for _, fault := range []error{io.ErrUnexpectedEOF, fmt.Errorf("get: %w", io.EOF)} {
			r, err := increment.NewReader(io.MultiReader(bytes.NewReader(file[:offset]), iotest.ErrReader(fault)))
			if err == nil {
				_, err = increment.ReadDigest(r)
			}
			if err == nil || errors.Is(err, hawser.ErrCorrupt) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("%v at offset %d: %v", fault, offset, err)
			}
		}
	}
}
