// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// WithoutCounts removes every number from every quota error, and keeps the advice.
func TestWithoutCounts(t *testing.T) {
	a := &table.Agent{ID: hawser.AgentID{Namespace: "default", Name: "a"}}
	for _, err := range []error{quotaError("save", a.ID, 7, 8, "bytes"), journalFull("begin effect", a, 7, 2, 8)} {
		refusal, _ := errors.AsType[*hawser.Error](err)
		if got := WithoutCounts(refusal.Msg); strings.ContainsAny(got, "278") || !strings.Contains(got, "limit of bytes; ") {
			t.Error(got)
		}
	}
}
