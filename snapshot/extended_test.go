// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim: an archive gets format 4 exactly if it has a retention rule for finished agents, so that
// a reader without that rule rejects it by its format number. The other fields of the header are preserved, also
// in a copy from which agents were removed.
func TestWriter_FormatFollowsThePolicies(t *testing.T) {
	position := Position{Offset: 300, Time: 301}
	for _, h := range []Header{{}, {Namespace: "default", Work: true}, {Work: true, Access: true, Position: position}} {
		for _, rule := range []time.Duration{0, time.Hour} {
			h.CreatedAt = time.Unix(1, 0).UTC()
			var file, purged bytes.Buffer
			w, err := NewWriter(&file, h)
			policy := hawser.Policy{Namespace: "default", Retention: hawser.Retention{KeepLast: 1, ExpireFinishedAfter: rule}}
			if err := errors.Join(err, w.Append(&Policy{policy}), w.Close()); err != nil {
				t.Fatal(err)
			}
			if _, err := open(t, file.Bytes()).Without(t.Context(), &purged, func(hawser.AgentID) bool { return false }); err != nil {
				t.Fatal(err)
			}
			want := h
			want.Extended = rule != 0
			for _, b := range [][]byte{file.Bytes(), purged.Bytes()} {
				a := open(t, b)
				report, err := a.Verify(t.Context(), nil)
				if err != nil || report.Err() != nil || a.Header() != want || (binary.BigEndian.Uint16(b[8:]) == 4) != want.Extended {
					t.Errorf("wrote %+v, read %+v: %v, %v", want, a.Header(), err, report.Err())
				}
			}
		}
	}
}
