// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// voter begins transactions and votes without the client library, so it can send invalid votes.
type voter struct {
	t    *testing.T
	conn *grpc.ClientConn
}

func newVoter(t *testing.T, c *hawsertest.Cluster) *voter {
	t.Helper()
	conn, err := simtest.Conn(c.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &voter{t, conn}
}

func txnOf(id string) *hawserv1.TransactionID {
	return &hawserv1.TransactionID{Namespace: hawser.DefaultNamespace, Id: id}
}

func agentOf(name string) *hawserv1.Agent {
	return &hawserv1.Agent{Namespace: hawser.DefaultNamespace, Name: name}
}

// begin begins a transaction and does not wait for the decision.
func (v *voter) begin(id string, deadline time.Time, names ...string) {
	v.t.Helper()
	if err := v.tryBegin(id, deadline, names...); err != nil {
		v.t.Fatalf("%s: %v", id, err)
	}
}

func (v *voter) tryBegin(id string, deadline time.Time, names ...string) error {
	r := &hawserv1.TransactRequest{Id: txnOf(id), Deadline: timestamppb.New(deadline)}
	for _, name := range names {
		r.Participants = append(r.Participants, &hawserv1.TransactionTask{Agent: agentOf(name)})
	}
	ctx, cancel := context.WithCancel(v.t.Context())
	defer cancel()
	stream, err := hawserv1.NewTransactionsClient(v.conn).Transact(ctx, r)
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

// vote casts the vote of the agent name in transaction id. It votes yes if yes is set, and no
// otherwise. The vote carries no new state for the agent.
func (v *voter) vote(id, name string, yes bool, fence uint64) error {
	_, err := hawserv1.NewTransactionsClient(v.conn).Vote(v.t.Context(), &hawserv1.VoteRequest{Id: txnOf(id), Agent: agentOf(name), Yes: yes, Fence: fence})
	return wire.FromStatus(err)
}

// stage votes yes with a new state that is based on version 1.
func (v *voter) stage(id, name, state string, fence uint64) error {
	nonce, sum, head := hawser.NewNonce(), sha256.Sum256([]byte(state)), aged.Version(1)
	_, err := hawserv1.NewStateClient(v.conn).Save(v.t.Context(), &hawserv1.SaveRequest{
		Agent: agentOf(name), Request: &hawserv1.RequestID{Nonce: nonce[:], Seen: head}, Sha256: sum[:], StateSize: uint64(len(state)),
		Payload: wire.ContentToProto(record.EncodeKeyframe([]byte(state))), ExpectVersion: &head, Fence: fence, Vote: &hawserv1.StagedVote{Txn: id},
	})
	return wire.FromStatus(err)
}

// Claim: an invalid transaction does not begin, and an invalid vote changes nothing. Both fail with
// an error that names the problem. Method: transactions use the client, and votes are built by
// hand, as a confused participant would send them.
func TestTransact_BadInput(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	c, v := cluster.Client(), newVoter(t, cluster)
	for _, name := range []string{"a", "b", "stranger", "large"} {
		if _, err := c.Agent(name).Save(t.Context(), []byte("1")); err != nil {
			t.Fatal(err)
		}
	}
	now, err := c.Now(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]struct {
		txn  client.Txn
		want error
	}{
		"no participants":     {client.Txn{}, hawser.ErrInvalid},
		"duplicates":          {client.Txn{Participants: tasks("a", "b", "a")}, hawser.ErrInvalid},
		"an unknown agent":    {client.Txn{Participants: tasks("a", "nobody")}, hawser.ErrNotFound},
		"an expired deadline": {client.Txn{Participants: tasks("a"), Deadline: now.Add(-time.Second)}, hawser.ErrRequestExpired},
	} {
		if _, err := c.Transact(t.Context(), s.txn); !errors.Is(err, s.want) || errors.Is(err, hawser.ErrOutcomeUnknown) {
			t.Errorf("%s: %v, want %v", name, err, s.want)
		}
	}
	for info, err := range c.Txns(t.Context()) {
		t.Errorf("was begun: %+v %v", info, err)
	}

	before, err := c.Agent("a").Claim(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := before.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	own, err := c.Agent("a").Claim(t.Context(), client.TTL(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	old, fence := before.Fence().Token, own.Fence().Token
	if now, err = c.Now(t.Context()); err != nil {
		t.Fatal(err)
	}
	later := now.Add(time.Minute)
	v.begin("first", later, "a", "b")
	v.begin("second", later, "a")
	for _, s := range []struct {
		what string
		vote func() error
		want error // nil if the vote is accepted
	}{
		{"of somebody who is no participant", func() error { return v.vote("first", "stranger", true, 0) }, hawser.ErrInvalid},
		{"from an old epoch", func() error { return v.vote("first", "a", true, old) }, hawser.ErrFenced},
		{"not at the head of the queue", func() error { return v.vote("second", "a", true, fence) }, hawser.ErrTxnLocked},
		{"a yes with a state", func() error { return v.stage("first", "a", "2", fence) }, nil},
		{"the same again", func() error { return v.stage("first", "a", "2", fence) }, nil},
		{"again with another state", func() error { return v.stage("first", "a", "3", fence) }, hawser.ErrRefused},
		{"again without a state", func() error { return v.vote("first", "a", true, fence) }, hawser.ErrRefused},
		{"a no after the yes", func() error { return v.vote("first", "a", false, fence) }, hawser.ErrRefused},
		{"the last yes", func() error { return v.vote("first", "b", true, 0) }, nil},
		{"after the decision", func() error { return v.vote("first", "b", false, 0) }, hawser.ErrRefused},
		{"an abort after the commit", func() error { _, err := c.AbortTxn(t.Context(), "first", "too late"); return err }, hawser.ErrRefused},
	} {
		if err := s.vote(); s.want == nil && err != nil || !errors.Is(err, s.want) {
			t.Errorf("%s: %v, want %v", s.what, err, s.want)
		}
	}
	var short string
	for limit := time.Second; ; limit *= 2 { // a busy machine needs a later deadline
		if now, err = c.Now(t.Context()); err != nil {
			t.Fatal(err)
		}
		short = "within-" + limit.String()
		if err = v.tryBegin(short, now.Add(limit), "b", "stranger"); err == nil {
			err = v.vote(short, "stranger", true, 0)
		}
		if err == nil {
			break
		}
		if limit > time.Minute {
			t.Fatalf("one of two before the deadline: %v", err)
		}
	}
	waitFor(t, "the deadline is past", func() bool {
		info, err := c.Txn(t.Context(), short)
		return err == nil && info.State == hawser.TxnAborted
	})
	if err := v.vote(short, "b", true, 0); !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("past the deadline: %v", err)
	}

	v.begin("large", later, "large")
	err = c.Agent("large").Participate(t.Context(), client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) {
		return make([]byte, hawser.MaxStateSize+1), nil
	}})
	if !errors.Is(err, hawser.ErrTooLarge) {
		t.Errorf("a state over the limit: %v", err)
	}
	for name, want := range map[string]string{"a": "2", "b": "1", "stranger": "1", "large": "1"} {
		if cp, err := c.Agent(name).Restore(t.Context()); err != nil || string(cp.State) != want {
			t.Errorf("%s is %q, want %q: %v", name, cp.State, want, err)
		}
	}
}
