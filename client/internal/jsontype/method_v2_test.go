// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsontype

import (
	"encoding/json/jsontext"
	"errors"
	"testing"
)

type withStreams struct{ called }

func (w *withStreams) MarshalJSONTo(e *jsontext.Encoder) error {
	return errors.Join(w.record(), e.WriteToken(jsontext.True))
}

func (w *withStreams) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return errors.Join(w.record(), d.SkipValue())
}

// Claim: the methods of Go 1.27 are recognized.
func TestMethods_Streams(t *testing.T) { checkMethods(t, &withStreams{}) }
