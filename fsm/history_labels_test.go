// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Claim: a label search finds every matching version, over as many views as needed, and terminates.
// Method: one in 6,001 of 12,005 versions has the label, and a view reads 10,000.
func TestView_Filtered(t *testing.T) {
	d := newDriver(t)
	id := hawser.AgentID{Namespace: "default", Name: "a"}
	content := record.EncodeKeyframe([]byte("x"))
	for n := uint64(0); n < 12_005; {
		var saves []Command
		for range 1201 {
			if n == 12_005 {
				break
			}
			s := &history.Save{Agent: id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: n}, Size: 1, Content: content}
			if n++; n%6001 == 1 {
				s.Labels = map[string]string{"cid": fmt.Sprint(n), "run": "7"}
			}
			saves = append(saves, s)
		}
		for _, res := range d.results(saves...) {
			if res.Err != nil {
				t.Fatal(res.Err)
			}
		}
	}
	v, err := d.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	found, looks := []uint64{}, 0
	for before, more := uint64(0), true; more; looks++ {
		versions, next, err := v.Filtered(id, history.Filter{Labels: map[string]string{"run": "7"}}, before, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, version := range versions {
			found = append(found, version.Number)
		}
		before, more = next, next != 0
	}
	if fmt.Sprint(found) != "[12003 6002 1]" || looks != 2 {
		t.Errorf("found %v in %d looks", found, looks)
	}
}
