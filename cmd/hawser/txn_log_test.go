// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/doctorcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the commands find a decision by time, agent and version. At the size limit, only unprotected
// entries are dropped, new transactions with Once are refused, and the doctor reports it.
func TestTxnLog_Commands(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c, ctx := hawsertest.StartCluster(t, 1), t.Context()
	_, err := c.Client().Agent("alice").Save(ctx, []byte("0"))
	cmdtest.NoError(t, err)
	var owner sync.WaitGroup
	t.Cleanup(owner.Wait)
	owner.Go(func() {
		_ = c.Client().Agent("alice").Participate(ctx, client.Participant{
			Prepare: func(_ context.Context, req client.TxnRequest) ([]byte, error) { return []byte(req.ID.ID), nil },
		})
	})
	transact := func(id string, once bool) error {
		_, err := c.Client().Transact(ctx, client.Txn{ID: id, Once: once, Timeout: time.Minute, Participants: []client.TxnTask{{Agent: "alice"}}})
		return err
	}
	cmdtest.NoError(t, errors.Join(transact("order-1", true), transact("plain-2", false)))
	run := func(line string) cmdtest.Result {
		return command(t, nil, append(strings.Fields(line), "--endpoints", c.Endpoint(0))...)
	}
	shows := func(line string) [2]bool {
		got := run(line)
		if got.Code != cmdutil.ExitOK {
			t.Fatalf("%s: %+v", line, got)
		}
		return [2]bool{strings.Contains(got.Stdout, "order-1"), strings.Contains(got.Stdout, "plain-2")}
	}
	for line, want := range map[string][2]bool{
		"txn list --since 1h --agent alice": {true, true}, "txn list --log --limit 1": {true, false}, "txn list --until 1h": {}, "txn list --agent bob": {},
		"state versions alice": {true, true}, "state show alice": {false, true},
	} {
		if got := shows(line); got != want {
			t.Errorf("%s shows %v, want %v", line, got, want)
		}
	}
	for _, line := range []string{"txn log set", "txn log set --keep 0s", "txn log set --keep 5s", "txn log set --max-size 0", "txn list --since 1h --until 2h"} {
		if got := run(line); got.Code != cmdutil.ExitUsage {
			t.Errorf("%s: %+v", line, got)
		}
	}

	shows("txn log set --max-size 100")
	c.Eventually("the log has only its protected entry, and the doctor reports it", func() error {
		report := run("doctor -o json --patience 30s").Stdout
		if shows("txn list --log") != [2]bool{true, false} || !slices.Contains(findingNames(cmdtest.Decode[doctorcmd.ReportView](t, report).Findings), "txn-log-full default") {
			return errors.New(report)
		}
		return nil
	})
	if got := run("txn list --since 1h"); !strings.Contains(got.Stderr, "complete only since") {
		t.Errorf("a list of the shortened log: %+v", got)
	}
	if err := transact("order-3", true); !errors.Is(err, hawser.ErrStorageFull) {
		t.Errorf("a new transaction with Once: %v", err)
	}
	cmdtest.NoError(t, errors.Join(transact("order-1", true), transact("plain-4", false)))
}
