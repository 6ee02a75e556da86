// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

func termsOf(from, to, term uint64) (logs []*raft.Log) {
	for i := from; i <= to; i++ {
		logs = append(logs, &raft.Log{Index: i, Term: term})
	}
	return logs
}

// Claim: when two logs have diverged, the replica whose last committed entry has the newer term
// detects the conflict. A log that only lags behind another log is not reported as a conflict.
func TestCommitIndexFile_Contradicts(t *testing.T) {
	open := func() *commitIndexFile {
		f, err := openCommitIndexFile(disk.OS, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		f.advance(append(termsOf(1, 10, 1), termsOf(11, 50, 5)...))
		return f
	}
	lost, present, lagging := open(), open(), open()
	lost.advance(termsOf(51, 60, 5))
	present.advance(termsOf(52, 55, 7))
	for name, test := range map[string]struct {
		at   *commitIndexFile
		id   entryID
		want entryID
	}{
		"the lost one is told":          {present, lost.newest(), entryID{52, 7}},
		"the present one is not":        {lost, present.newest(), entryID{}},
		"who lags is not":               {present, lagging.newest(), entryID{}},
		"nor by who lags":               {lagging, present.newest(), entryID{}},
		"nor who knows nothing":         {present, entryID{}, entryID{}},
		"nor one of the same history":   {present, entryID{54, 7}, entryID{}},
		"an old entry of it is no harm": {present, entryID{10, 1}, entryID{}},
	} {
		if got := test.at.contradicts(test.id); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

// Claim: the commit index survives a restart, and a torn record is ignored.
func TestCommitIndexFile_SurvivesRestart(t *testing.T) {
	dir := t.TempDir()
	f, err := openCommitIndexFile(disk.OS, dir)
	if err != nil {
		t.Fatal(err)
	}
	f.advance(append(termsOf(1, 10, 1), termsOf(11, 20, 1025+1)...)) // the file stores the first entry of term 1026 in the same record as that of term 2
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if index, term := ReadCommitIndex(disk.OS, dir); index != 20 || term != 1026 {
		t.Errorf("entry %d of term %d", index, term)
	}
	if f, err = openCommitIndexFile(disk.OS, dir); err != nil {
		t.Fatal(err)
	}
	if got := f.contradicts(entryID{15, 1}); got != (entryID{11, 1026}) {
		t.Errorf("after a restart: %v", got)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(dir, commitFileName), commitRecordSize-1); err != nil {
		t.Fatal(err)
	}
	if f, err = openCommitIndexFile(disk.OS, dir); err != nil || f.newest() != (entryID{}) {
		t.Errorf("cut short: %v, %v", f.newest(), err)
	}
	_ = f.Close()
}
