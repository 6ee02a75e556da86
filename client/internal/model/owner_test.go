// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package model_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an owner that loads and saves beside Participate never erases a commit. Its save succeeds
// exactly if no transaction has committed since its last load or save.
//
// Method: a random sequence of loads, saves, commits, aborts and pauses runs in virtual time, for
// each form of the program, in a new and in an aged cluster. Prepare restores through the
// owner's handle.
func TestParticipate_Model(t *testing.T) {
	commit := func(context.Context, hawser.TxnID, uint64) error { return nil }
	for name, form := range map[string]owner{
		"without Commit": {},
		"with Commit":    {participant: client.Participant{Commit: commit}},
		"ExpectVersion":  {participant: client.Participant{Commit: commit}, expectsVersion: true},
	} {
		for kind, isAged := range map[string]bool{"new": false, "aged": true} {
			t.Run(name+", "+kind, func(t *testing.T) {
				aged.Choose(t, isAged)
				o := form // each run changes its own copy
				rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
				simtest.Run(t, func(t *testing.T) {
					o.start(t)
					actions := []func(){o.load, o.save, o.commit, o.abort, func() { time.Sleep(50 * time.Millisecond) }}
					for range 150 {
						actions[rng.IntN(len(actions))]()
					}
					o.load()
				})
			})
		}
	}
}

// owner is a program that owns a counter, together with the model of that counter.
type owner struct {
	participant    client.Participant
	expectsVersion bool

	t      *testing.T
	client *client.Client
	claim  *client.Claim
	// count and version describe the program's last load or save.
	count   int
	version uint64
	// want is the number of successful saves and commits.
	want int
}

func (o *owner) start(t *testing.T) {
	t.Helper()
	o.t, o.client = t, simtest.Start(t)
	var err error
	if o.claim, err = o.client.Agent("counter").Claim(t.Context(), client.TTL(time.Minute)); err != nil {
		t.Fatal(err)
	}
	o.save()
	o.participant.Prepare = o.prepare
	var group sync.WaitGroup
	group.Go(func() { _ = o.claim.Participate(t.Context(), o.participant) }) // if it ends early, commit fails
	t.Cleanup(group.Wait)
}

func (o *owner) prepare(ctx context.Context, req client.TxnRequest) ([]byte, error) {
	count, err := client.RestoreJSON[int](ctx, o.claim.Agent())
	if len(req.Payload) > 0 {
		return nil, client.VoteNo(string(req.Payload))
	}
	return fmt.Append(nil, count+1), err
}

func (o *owner) load() {
	cp, err := o.claim.Restore(o.t.Context())
	if err = errors.Join(err, cp.DecodeJSON(&o.count)); err != nil || o.count != o.want {
		o.t.Fatalf("loaded %d (%v), want %d", o.count, err, o.want)
	}
	o.version = cp.Version.Number
}

func (o *owner) save() {
	var opts []client.SaveOption
	if o.expectsVersion {
		opts = append(opts, client.ExpectVersion(o.version))
	}
	v, err := o.claim.SaveJSON(o.t.Context(), o.count+1, opts...)
	switch isCurrent := o.count == o.want; {
	case isCurrent && err == nil:
		o.want++
		o.count, o.version = o.want, v.Number
	case isCurrent || !errors.Is(err, hawser.ErrConflict):
		o.t.Fatalf("a save based on %d returned %v when the counter was %d", o.count, err, o.want)
	}
}

func (o *owner) commit() {
	o.transact("", nil)
	o.want++
}

func (o *owner) abort() { o.transact("no", hawser.ErrTxnAborted) }

func (o *owner) transact(payload string, want error) {
	txn := client.Txn{Participants: []client.TxnTask{{Agent: "counter", Payload: []byte(payload)}}}
	if _, err := o.client.Transact(o.t.Context(), txn); !errors.Is(err, want) {
		o.t.Fatalf("the transaction returned %v, want %v", err, want)
	}
}
