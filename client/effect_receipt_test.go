// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"fmt"
	"testing"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Claim: a client keeps a bounded amount of data about its effects. Outcomes that the cluster has
// not recorded yet are the last to be evicted.
func TestReceipts_DropTheCheapestFirst(t *testing.T) {
	var s receipts
	s.put("paid", &receipt{stage: notRecorded, end: &hawserv1.EffectEnd{Result: []byte("receipt")}})
	for i := range maxReceipts + 1 {
		s.put(fmt.Sprint(i), &receipt{stage: notCalled})
	}
	if len(s.kept) != maxReceipts || s.kept["1"] != nil || s.take("paid").stage != notRecorded || s.bytes != 0 {
		t.Errorf("%d receipts with %d bytes", len(s.kept), s.bytes)
	}
	s = receipts{}
	large := &hawserv1.EffectEnd{Result: make([]byte, maxReceiptBytes/2+1)}
	s.put("old", &receipt{stage: notRecorded, end: large})
	s.put("new", &receipt{stage: notRecorded, end: large})
	if s.kept["old"] != nil || s.kept["new"] == nil {
		t.Errorf("%d receipts with %d bytes", len(s.kept), s.bytes)
	}
}
