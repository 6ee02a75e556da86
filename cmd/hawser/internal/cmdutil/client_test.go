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

// Claim: if a limit keeps rejecting a save until --timeout expires, the error has no advice about
// missing nodes.
func TestExplain_LeavesOverloadAlone(t *testing.T) {
	err := &hawser.Error{Code: hawser.CodeOverloaded, Op: "save", Err: context.DeadlineExceeded}
	if advice := adviceFor(Explain(err, nil)); strings.Contains(advice, "nodes run") {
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
