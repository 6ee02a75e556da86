// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/inbox"
)

// Claim: if a save times out because a rate limit keeps rejecting it, Explain does not suggest that
// nodes are down.
func TestExplain_LeavesOverloadAlone(t *testing.T) {
	err := &hawser.Error{Code: hawser.CodeOverloaded, Op: "save", Err: context.DeadlineExceeded}
	if advice := adviceFor(Explain(err, nil)); strings.Contains(advice, "nodes are running") {
		t.Errorf("the advice is %q", advice)
	}
}

// Claim: a call that has to wait for an upgrade gets advice about versions, not about missing nodes.
func TestExplain_PointsAtAnUnfinishedUpgrade(t *testing.T) {
	err := fsm.CheckLevel(&inbox.DropMessage{}, 2)
	if advice := adviceFor(Explain(err, nil)); !strings.Contains(advice, "version of each node") {
		t.Errorf("%v: the advice is %q", err, advice)
	}
}
