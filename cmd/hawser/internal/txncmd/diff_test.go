// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txncmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// Claim: each participant gets its rows, also if another participant's states cannot be compared.
func TestDiffer_Rows(t *testing.T) {
	t.Parallel()
	d := differ{read: func(ref hawser.VersionRef) (client.Checkpoint, error) {
		found := client.Checkpoint{Version: hawser.Version{Number: ref.Number, Parent: 3}, State: fmt.Appendf(nil, `{"n":%d}`, ref.Number)}
		switch name := ref.Agent.Name; {
		case name == "denied":
			return found, hawser.ErrPermissionDenied
		case name == "pruned" && ref.Number == 3:
			return found, hawser.ErrVersionGone
		case name == "new":
			found.Version.Parent = 0
		case name == "same":
			found.State = []byte("same")
		}
		return found, nil
	}}
	d.compare = func(older, newer client.Checkpoint) (client.Diff, error) {
		return client.CompareContext(t.Context(), older, newer)
	}
	txn := hawser.TxnInfo{Participants: []hawser.TxnParticipant{{Agent: hawser.AgentID{Name: "idle"}}}}
	for _, name := range []string{"denied", "pruned", "new", "same", "payer"} {
		txn.Participants = append(txn.Participants, hawser.TxnParticipant{Agent: hawser.AgentID{Name: name}, Version: 5})
	}
	view, err := d.ofTxn(txn)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"idle|||unchanged",
		"denied||5|unknown|||(version 5 is unreadable: permission denied)",
		"pruned|3|5|unknown|||(version 3 is no longer stored)",
		"new||5|created",
		"new||5|added|/n||5",
		"same|3|5|unchanged",
		"payer|3|5|changed|/n|3|5",
	}
	if got := jsonview.All(view.rows(), func(row []string) string { return strings.Join(row, "|") }); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if !errors.Is(d.unreadable, hawser.ErrPermissionDenied) {
		t.Errorf("the command's error is %v, want the denial", d.unreadable)
	}
}
