// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// failingIn returns a participant whose named callback fails. It votes no for the payload "no".
func failingIn(callback string) agent.Participant[tally] {
	result := func(name string) error {
		if name == callback {
			return errors.New("broken")
		}
		return nil
	}
	return agent.Participant[tally]{
		Prepare: func(_ context.Context, state *tally, req client.TxnRequest) (*tally, error) {
			if string(req.Payload) == "no" {
				time.Sleep(time.Second) // the other agent votes first
				return nil, client.VoteNo("no")
			}
			return state, result("Prepare")
		},
		Commit:   func(context.Context, hawser.TxnID, uint64) error { return result("Commit") },
		Rollback: func(context.Context, hawser.TxnID) error { return result("Rollback") },
	}
}

// Claim: the log names the callback that has failed, under Run and under Serve.
func TestLog_NamesTheFailingCallback(t *testing.T) {
	for callback, payload := range map[string]string{"Prepare": "", "Commit": "", "Rollback": "no"} {
		t.Run(callback, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				var log logLines
				cluster := simtest.StartCluster(t, 1, simtest.InMemory)
				c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Logger: log.logger()})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = c.Close() })
				saveFirst(t, c, "chat/served", "running", "other")
				cfg, _ := config("", longTTL, noGrace)
				cfg.Participant = failingIn(callback)
				serveLogging(t, c, agent.Service[tally]{Config: cfg}, log.logger(), hear)
				cfg.Name = "running"
				start(t, c, cfg, onlyVotes)
				cfg.Name = "other"
				cfg.Participant = failingIn("")
				start(t, c, cfg, onlyVotes)

				tasks := slices.Concat(ask("chat/served", ""), ask("running", ""), ask("other", payload))
				_, _ = c.Transact(t.Context(), client.Txn{Participants: tasks}) // the outcome depends on the callback
				time.Sleep(time.Second)
				for _, name := range []string{"served", "running"} {
					got := slices.Compact(log.matches(`agent=\S*` + name + ` .*(Prepare|Commit|Rollback).*broken`))
					if want := []string{callback}; !slices.Equal(got, want) {
						t.Errorf("the log of the %s agent names %q, want %q", name, got, want)
					}
				}
			})
		})
	}
}
