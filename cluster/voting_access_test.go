// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a voting session gets only the asks of agents that its caller may write. Another caller cannot use
// it, and a revoked role ends it. Method: the callers reach the leader through a follower.
func TestAccess_VotingSessions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		follower := (c.Leader() + 1) % 3
		admin := as(t, c, follower, guarded(t, c))
		ruleOf := func(name string) client.AccessRule {
			return client.AccessRule{Identity: name, Role: "write", Namespace: hawser.DefaultNamespace, Prefix: name}
		}
		acme, globex := identity(t, admin, ruleOf("acme")), identity(t, admin, ruleOf("globex"))
		fences := map[string]uint64{}
		for _, name := range []string{"acme/a", "globex/a"} {
			claim, err := admin.Agent(name).Claim(t.Context(), client.TTL(time.Minute))
			if err == nil {
				_, err = claim.Save(t.Context(), []byte("state"))
			}
			if err != nil {
				t.Fatal(err)
			}
			fences[name] = claim.Fence().Token
		}
		exchange := func(token string, sequence uint64, attach ...string) ([]*hawserv1.LeaderMessage, error) {
			conn, err := simtest.Conn(c.Endpoint(follower), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(bearer(token)))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			r := &hawserv1.ExchangeVotesRequest{Session: make([]byte, 16), Sequence: sequence, Wait: durationpb.New(100 * time.Millisecond)}
			for _, name := range attach {
				r.Messages = append(r.Messages, &hawserv1.VoterMessage{Name: name, Fence: fences[name], Kind: &hawserv1.VoterMessage_Attach{Attach: &hawserv1.VoterAttach{}}})
			}
			resp, err := hawserv1.NewTransactionsClient(conn).ExchangeVotes(t.Context(), r)
			return resp.GetMessages(), err
		}

		answers, err := exchange(acme, 1, "acme/a", "globex/a", "globex")
		if err != nil || len(answers) != 3 {
			t.Fatalf("got %v (%v), want three answers", answers, err)
		}
		for _, m := range answers {
			isDenied := m.GetRefused().GetCode() == uint32(hawser.CodePermissionDenied)
			if isDenied == (m.GetName() == "acme/a") {
				t.Errorf("got %v", m)
			}
		}
		alone := client.Txn{Participants: []client.TxnTask{{Agent: "acme/a"}}, Timeout: time.Second}
		if _, err := as(t, c, follower, globex).Transact(t.Context(), alone); !errors.Is(err, hawser.ErrPermissionDenied) {
			t.Errorf("a transaction with another tenant's agent: %v", err)
		}
		both := client.Txn{Participants: []client.TxnTask{{Agent: "globex/a"}, {Agent: "acme/a"}}, Timeout: 2 * time.Second}
		aborted := make(chan error, 1)
		go func() { aborted <- second(admin.Transact(t.Context(), both)) }()
		time.Sleep(300 * time.Millisecond)
		if asks, err := exchange(globex, 2); err == nil {
			t.Errorf("another caller has got %v", asks)
		}
		if asks, err := exchange(acme, 2); err != nil || len(asks) != 1 || asks[0].GetName() != "acme/a" || asks[0].GetAsk() == nil {
			t.Errorf("got %v (%v), want only the ask of acme/a", asks, err)
		}
		if err := admin.Access().Revoke(t.Context(), ruleOf("acme")); err != nil {
			t.Fatal(err)
		}
		if asks, err := exchange(acme, 3); err == nil {
			t.Errorf("the session continues without its role, and has got %v", asks)
		}
		if err := <-aborted; !errors.Is(err, hawser.ErrTxnAborted) {
			t.Errorf("got %v, want an abort", err)
		}
	})
}
