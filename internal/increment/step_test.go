// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment_test

import (
	"errors"
	"os"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// stepCommit returns a commit of the running step of the agent "a".
func stepCommit(call byte) *snapshot.StepCommit {
	return &snapshot.StepCommit{
		Agent: hawser.AgentID{Namespace: "default", Name: "a"}, Start: 1, Scope: [16]byte{1}, Call: [16]byte{call},
		Commit: snapshot.Transaction{
			ID: hawser.TxnID{Namespace: "default", ID: "pay"}, State: hawser.TxnCommitted, BegunAt: 3, DecidedAt: 4,
			Participants: []snapshot.Participant{{Name: "b", Vote: hawser.VoteYes, Acknowledged: true}},
		},
	}
}

// stepSample returns an increment of format 104 that removes the step commit 1, and adds the commit 2.
func stepSample(t testing.TB) []byte {
	t.Helper()
	h, users := header, []hawser.AgentID{stepCommit(1).Agent}
	h.TxnLog, h.Fences, h.Steps = true, true, true
	return encodeWith(t, h, func(w *increment.Writer) error {
		return errors.Join(w.Put(increment.StepCommitKey(stepCommit(1)), users), w.Put(increment.StepCommitKey(stepCommit(2)), users, stepCommit(2)))
	})
}

// Claim: a format 104 increment from an earlier build still applies to its archive, whose marker the result
// keeps. Never regenerate the file.
func TestSteps_Golden(t *testing.T) {
	golden, err := os.ReadFile("testdata/golden-104.increment")
	if err != nil {
		t.Fatal(err)
	}
	marker := &snapshot.TxnLogMarker{Fences: true, Steps: true, Origin: [16]byte{5}}
	items := append([]snapshot.Item{marker}, agentWith("a", 1)...)
	base := archiveOf(t, baseHeader, append(items, stepCommit(1), stepCommit(3))...)
	for _, file := range [][]byte{stepSample(t), golden} {
		a, err := restoreOn(t, base, file)
		if err != nil {
			t.Fatal(err)
		}
		var got []snapshot.Item
		for encoded, err := range a.Encoded() {
			item, parseErr := snapshot.ParseItem(encoded)
			if err := errors.Join(err, parseErr); err != nil {
				t.Fatal(err)
			}
			if snapshot.NeedsSteps(item) {
				got = append(got, item)
			}
		}
		if want := []snapshot.Item{marker, stepCommit(2), stepCommit(3)}; !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
