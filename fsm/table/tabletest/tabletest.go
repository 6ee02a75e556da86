// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tabletest provides helpers for testing the records of the state machine.
package tabletest

import (
	"bytes"
	"testing"

	"github.com/hawserdb/hawser/fsm/table"
)

// Recode fails the test if data decodes to a record that encodes to different bytes.
func Recode[T any, P interface {
	*T
	table.Record
}](t *testing.T, data []byte) {
	t.Helper()
	r, err := table.Parse[T, P](data)
	if err != nil {
		return
	}
	if got := table.Encode(nil, P(r)); !bytes.Equal(got, data) {
		t.Fatalf("%T decoded from %x\nencodes to %x", *r, data, got)
	}
}
