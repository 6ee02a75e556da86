// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"testing"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: a restore accepts the 2,000 tokens and rules of a full cluster beside the new cluster's own. The
// usual limit applies afterwards.
func TestArchive_FullTokenTable(t *testing.T) {
	testutil.Medium(t)
	token := func(n int) *access.AddToken {
		high, low := byte(n>>8), byte(n)
		return &access.AddToken{ID: access.TokenID{1, high, low}, Hash: auth.Hash{1, high, low}, Identity: fmt.Sprint("u", n), Admin: true}
	}
	i := newImporter(t, 1)
	i.start()
	i.must(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	for n := range 2001 {
		i.must(token(n))
	}
	i.must(i.end(nil))
	if i.apply(token(2001))[0].Err == nil {
		t.Error("a token above the limit was accepted after the restore")
	}
}
