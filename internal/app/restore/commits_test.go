// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// startShop starts a cluster with the agent "shop". It calls prepare while the cluster is empty.
func startShop(t *testing.T, prepare func(*client.Client)) *client.Client {
	t.Helper()
	conn := simtest.Start(t)
	prepare(conn)
	must(conn.Agent("shop").Save(t.Context(), []byte("open"), client.Overwrite()))
	return conn
}

// runStep runs a step of an agent that makes n equal payments and is never saved. It returns the IDs of their
// commits.
func runStep(t *testing.T, conn *client.Client, agent string, n int) (ids []string) {
	t.Helper()
	owner := must(conn.Agent(agent).Claim(t.Context()))
	step := wire.Step{Agent: conn.Agent(agent).ID(), Fence: owner.Fence().Token, Scope: "messages/"}
	step.After = must(conn.Agent(agent).Show(t.Context())).Version.Number
	ctx, cancel := context.WithCancel(t.Context())
	agreeing := client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) { return nil, nil }}
	var shop sync.WaitGroup
	shop.Go(func() { _ = conn.Agent("shop").Participate(ctx, agreeing) }) // returns when ctx is canceled
	defer shop.Wait()
	defer cancel()
	for ; len(ids) < n; step.Occurrence++ {
		info := must(conn.Transact(wire.WithStep(ctx, step), client.Txn{Participants: []client.TxnTask{{Agent: "shop", Payload: []byte("30")}}}))
		ids = append(ids, info.ID.ID)
	}
	if err := owner.Release(ctx); err != nil {
		t.Fatal(err)
	}
	return ids
}

// archiveInStep returns a cluster whose agent "payer" has made n payments in an unsaved step, and its archive.
func archiveInStep(t *testing.T, n int) (source *client.Client, a *snapshot.Archive, ids []string) {
	t.Helper()
	aged.Exempt(t, "a full restore needs a new cluster")
	source = startShop(t, savePayer(t))
	ids = runStep(t, source, "payer", n)
	time.Sleep(time.Second) // virtual time: the archive is newer than its agents
	var file bytes.Buffer
	must(backupclient.Save(t.Context(), source, &file, backupclient.SaveOptions{}))
	return source, must(snapshot.Open(bytes.NewReader(file.Bytes()), int64(file.Len()))), ids
}

func savePayer(t *testing.T) func(*client.Client) {
	t.Helper()
	return func(conn *client.Client) { must(conn.Agent("payer").Save(t.Context(), []byte("new"))) }
}

// restorePayer restores the agent "payer", and returns the version that it has saved or found.
func restorePayer(t *testing.T, conn *client.Client, a *snapshot.Archive, req Request) (version uint64, notes string, err error) {
	t.Helper()
	req.Agent, req.Timeout = "payer", time.Minute
	req.Note = func(note string) { notes += note }
	plan, err := NewPlan(t.Context(), conn, a, req)
	if err != nil {
		return 0, notes, err
	}
	err = plan.Apply(t.Context())
	return plan.Steps[0].Saved, notes, err
}

// Claim: a step that has paid and is not saved gets its first commit after every kind of restore. A copy
// under another name pays for itself.
func TestRestore_StepCommits(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		source, a, first := archiveInStep(t, 1)
		check := func(when string, conn *client.Client, agent string, wantsFirst bool) {
			t.Helper()
			if got := runStep(t, conn, agent, 1); (got[0] == first[0]) != wantsFirst {
				t.Errorf("%s: got the commit %s; want the first commit, %s: %t", when, got[0], first[0], wantsFirst)
			}
		}
		restore := func(conn *client.Client, req Request) uint64 {
			t.Helper()
			version, _, err := restorePayer(t, conn, a, req)
			if err != nil {
				t.Fatal(err)
			}
			return version
		}
		check("after a full restore", startShop(t, func(conn *client.Client) {
			must(backupclient.Restore(t.Context(), conn, a, backupclient.RestoreOptions{}))
		}), "payer", true)
		check("in another cluster", startShop(t, func(conn *client.Client) { restore(conn, Request{}) }), "payer", true)

		recreated := startShop(t, savePayer(t))
		if once, again := restore(recreated, Request{}), restore(recreated, Request{}); once != again {
			t.Errorf("a repeated restore has saved version %d after %d", again, once)
		}
		check("over a new agent with an equal state", recreated, "payer", true)

		if got := restore(source, Request{}); got != 1 {
			t.Errorf("the restore of an unchanged agent has saved version %d", got)
		}
		owner := must(source.Agent("payer").Claim(t.Context()))
		must(owner.Save(wire.EndingStep(t.Context()), []byte("done"), client.Overwrite()))
		restore(source, Request{Force: true})
		check("after the step was saved", source, "payer", true)
		restore(source, Request{As: "copy"})
		check("in a copy", source, "copy", false)
	})
}

// Claim: a partial restore omits step commits only if it is forced, and then warns.
func TestRestore_TooManyStepCommits(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const commits = 600
		_, a, _ := archiveInStep(t, commits)
		conn := startShop(t, func(*client.Client) {})
		if _, _, err := restorePayer(t, conn, a, Request{}); !errors.Is(err, hawser.ErrRefused) {
			t.Errorf("got %v, want refused", err)
		}
		_, notes, err := restorePayer(t, conn, a, Request{Force: true})
		if err != nil {
			t.Fatal(err)
		}
		if want := fmt.Sprint(commits, " transactions again"); !strings.Contains(notes, want) {
			t.Errorf("got the notes %q, want %q", notes, want)
		}
	})
}
