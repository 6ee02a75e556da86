// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: below feature level 5, the leader refuses to import a version with tags, which the state
// machine would not index. The backend has no proposer, so a proposal would panic.
func TestImport_RefusesTagsBelowLevel5(t *testing.T) {
	machine, err := fsm.Open(t.TempDir(), fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer machine.Close()
	item := snapshot.AppendItem(nil, &snapshot.Version{
		Kind: hawser.RequestSave, Segment: 1,
		Number: 1, State: hawser.VersionLive, CreatedAt: time.Unix(1, 0), Tags: []string{"x"},
	})
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // do not wait for the level to rise
	err = (&importer{b: &Backend{Machine: machine}}).take(ctx, [][]byte{item})
	if hawser.ReasonOf(err) != hawser.ReasonFeatureLevel || !strings.Contains(err.Error(), "level 5") {
		t.Errorf("imported: %v", err)
	}
}
