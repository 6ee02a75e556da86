// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// agedFacts describes a release's aged cluster at the end of its recording.
type agedFacts struct {
	Date time.Time `json:"date"`
	// FloorNumber and FloorEpoch are the floor of the default namespace.
	FloorNumber uint64      `json:"floor_number"`
	FloorEpoch  uint64      `json:"floor_epoch"`
	Agents      []agedAgent `json:"agents"`
}

// agedAgent is an agent or a tombstone in the default namespace of an aged cluster.
type agedAgent struct {
	Name   string `json:"name"`
	Head   uint64 `json:"head"`
	Epoch  uint64 `json:"epoch"`
	Fenced bool   `json:"fenced"`
	// Live is false for a tombstone, which expires after 30 days.
	Live bool `json:"live"`
}

// readAgedFacts returns the facts of the recording that contains file.
func readAgedFacts(t *testing.T, file string) agedFacts {
	t.Helper()
	text := compat.Read(t, filepath.Join(filepath.Dir(file), "aged-agents.json"))
	return cmdtest.Decode[agedFacts](t, string(text))
}

// agedTxn returns the recorded transaction of the agents id/a and id/b.
func agedTxn(id string) client.Txn {
	tasks := []client.TxnTask{{Agent: id + "/a", Payload: []byte("debit")}, {Agent: id + "/b", Payload: []byte("credit")}}
	return client.Txn{ID: id, Once: true, Participants: tasks, Timeout: time.Minute}
}

// Claim: the data directory and the archive of a release's aged cluster open without loss. No name
// reuses a version number or an epoch, and an undone commit stays undone. The recording has a fixed
// date in the past, and only its tombstones expire, so today's date does not matter.
func TestReleased_Aged(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	aged.Exempt(t, "the clusters start from recorded data")
	for _, file := range compat.Files(t, "aged.json") {
		stem := strings.TrimSuffix(file, ".json")
		facts := readAgedFacts(t, file)
		t.Run(compat.Commit(file)+"/directory", func(t *testing.T) {
			dir := compat.Unpack(t, stem+".tar.zst")
			c := hawsertest.StartCluster(t, 1, func(cfg *cluster.Config) { cfg.DataDir = dir })
			compareAnswers(t, c, file, false)
			for _, a := range facts.Agents {
				if a.Live {
					expectFenced(t, c.Client(), a.Name, a.Fenced)
				}
			}
			facts.expectContinued(t, c.Client())
		})
		t.Run(compat.Commit(file)+"/archive", func(t *testing.T) {
			c := hawsertest.StartCluster(t, 1)
			printed(t, c, "snapshot restore "+stem+".hawser")
			compareAnswers(t, c, file, true)
			_, err := c.Client().Agent("after/plain").Show(t.Context()) // the client learns of the new generation
			cmdtest.NoError(t, err)
			facts.expectContinued(t, c.Client())
		})
	}
}

// expectFenced checks whether an agent rejects a save without a claim.
func expectFenced(t *testing.T, db *client.Client, name string, want bool) {
	t.Helper()
	_, err := db.Agent(name).Save(t.Context(), []byte("without a claim"), client.Overwrite())
	got := errors.Is(err, hawser.ErrFenced)
	if err != nil && !got {
		t.Errorf("save of %s: %v", name, err)
	} else if got != want {
		t.Errorf("%s rejects a save without a claim: got %v, want %v", name, got, want)
	}
}

// expectContinued repeats the recorded transactions, and claims and saves every recorded name.
func (f agedFacts) expectContinued(t *testing.T, db *client.Client) {
	t.Helper()
	if _, err := db.Transact(t.Context(), agedTxn("undone")); !errors.Is(err, hawser.ErrTxnUndone) {
		t.Errorf("repeat of the undone commit: got %v, want %v", err, hawser.ErrTxnUndone)
	}
	info, err := db.Transact(t.Context(), agedTxn("kept"))
	cmdtest.NoError(t, err)
	if !info.Repeated {
		t.Errorf("repeat of the commit: got %+v, want the first commit", info)
	}

	forgotten := agedAgent{Name: "between/forgotten", Head: f.FloorNumber, Epoch: f.FloorEpoch}
	for _, a := range append([]agedAgent{forgotten}, f.Agents...) {
		if strings.HasSuffix(a.Name, "/owned") { // the recorded claim would last for an hour
			_, err := db.Agent(a.Name).ReleaseDead(t.Context(), "recorder")
			cmdtest.NoError(t, err)
		}
		claim, err := db.Agent(a.Name).Claim(t.Context(), client.TTL(hawser.MaxTTL), client.NoWait())
		cmdtest.NoError(t, err)
		version, err := claim.Save(t.Context(), []byte("continued"))
		cmdtest.NoError(t, err)
		if version.Number <= a.Head {
			t.Errorf("%s got version %d, want more than %d", a.Name, version.Number, a.Head)
		}
		// From level 8 on, an archive omits a name that never had a version. Its fence is higher all the same,
		// because the restore begins a generation. Generations count seconds.
		generation, _ := hawser.SplitToken(claim.Fence().Token)
		isNewName := a.Head == 0 && int64(generation) > f.Date.Unix()
		if version.Epoch <= a.Epoch && !isNewName {
			t.Errorf("%s got epoch %d, want more than %d", a.Name, version.Epoch, a.Epoch)
		}
		cmdtest.NoError(t, claim.Release(t.Context()))
	}
}
