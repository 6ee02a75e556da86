// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire_test

import (
	"errors"
	"testing"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/oldtext"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim: a node that does not know the field Tags rejects the save, and names the reason.
func TestGuardLabels(t *testing.T) {
	r := &hawserv1.SaveRequest{Tags: &hawserv1.Tags{}}
	r.Labels = wire.GuardLabels(map[string]string{"step": "1"}, r.GetTags())
	if err := wire.CheckSave(hawser.AgentID{}, r); err != nil || len(wire.SaveLabels(r)) != 1 {
		t.Errorf("the labels are %q: %v", wire.SaveLabels(r), err)
	}
	r.Tags = nil
	err, ok := errors.AsType[*hawser.Error](wire.CheckSave(hawser.AgentID{}, r))
	if !ok || oldtext.Reason(err.Code, err.Msg) != hawser.ReasonFeatureLevel {
		t.Errorf("without the field: %v", err)
	}
}
