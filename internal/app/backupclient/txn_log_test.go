// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// exportStream limits an export request to the formats without fences.
type exportStream struct {
	grpc.ClientStream
	knowsLog bool
}

func (s exportStream) SendMsg(m any) error {
	if r, ok := m.(*hawserv1.ExportRequest); ok {
		r.TransactionLog, r.Fences = s.knowsLog, false
	}
	return s.ClientStream.SendMsg(m)
}

// dialExporter returns a client whose exports have no fences, and the transaction log only if knowsLog is set.
func dialExporter(t *testing.T, endpoint string, knowsLog bool) *client.Client {
	t.Helper()
	wrap := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		stream, err := open(ctx, desc, cc, method, opts...)
		return exportStream{stream, knowsLog}, err
	}
	conn, err := simtest.Client(client.Config{Endpoints: []string{endpoint}, DialOptions: []grpc.DialOption{grpc.WithChainStreamInterceptor(wrap)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// onceWith returns a transaction that is named after its only participant.
func onceWith(agent string) client.Txn {
	return client.Txn{ID: agent, Once: true, Participants: []client.TxnTask{{Agent: agent}}, Timeout: 5 * time.Second}
}

// fillLog commits the transactions "paid" and "undone", and rolls the second one back.
func fillLog(t *testing.T, conn *client.Client) {
	t.Helper()
	for _, name := range []string{"paid", "undone"} {
		_, saveErr := conn.Agent(name).Save(t.Context(), []byte("old"))
		var voter sync.WaitGroup
		var voteErr error
		voter.Go(func() {
			time.Sleep(time.Second)
			voteErr = conn.Agent(name).VoteYes(t.Context(), name, []byte("new"), true, client.ExpectVersion(aged.Version(1)))
		})
		_, err := conn.Transact(t.Context(), onceWith(name))
		voter.Wait()
		if err := errors.Join(saveErr, voteErr, err); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := conn.Agent("undone").Rollback(t.Context(), aged.Version(1), client.ExpectVersion(aged.Version(2))); err != nil {
		t.Fatal(err)
	}
}

func saveArchive(t *testing.T, conn *client.Client, reads ...client.ReadOption) *snapshot.Archive {
	t.Helper()
	var file bytes.Buffer
	if _, err := Save(t.Context(), conn, &file, SaveOptions{Reads: reads}); err != nil {
		t.Fatal(err)
	}
	return openArchive(t, file.Bytes())
}

// Claim: a restore compares every item of the log. Afterwards a repeat gets the first commit or txn_undone.
func TestRestore_TxnLog(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		source := simtest.Start(t)
		fillLog(t, source)
		time.Sleep(15 * time.Second)
		aged.Exempt(t, "a full restore needs a new cluster")
		a, conn := saveArchive(t, source), simtest.Start(t)
		if s := a.Summary(); s.Transactions != 0 || s.Decisions != 2 || s.TxnRollbacks != 1 {
			t.Fatalf("only the log must contain the commits: %+v", s)
		}
		dropEachItem(t, conn, a, snapshot.Access{})
		if got, err := Restore(t.Context(), conn, a, RestoreOptions{}); err != nil || !got.IsCompared {
			t.Fatalf("%+v, %v", got, err)
		}
		if got, err := conn.Transact(t.Context(), onceWith("paid")); err != nil || !got.Repeated || got.Participants[0].Version != aged.Version(2) {
			t.Errorf("a repeat: %+v, %v", got, err)
		}
		if _, err := conn.Transact(t.Context(), onceWith("undone")); hawser.CodeOf(err) != hawser.CodeTxnUndone {
			t.Errorf("a repeat of an undone commit: %v", err)
		}
	})
}

// Claim: a client that does not ask for the log gets an archive in a format without it, even if it requests an
// increment. That archive lacks the log, so no chain can begin with it.
func TestSave_WithoutTheLog(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 1, simtest.InMemory)
		fillLog(t, nodes.Client())
		since := saveArchive(t, nodes.Client()).Header().Position
		a := saveArchive(t, dialExporter(t, nodes.Endpoint(0), false), client.ChangesSince(since.Bytes()))
		if h := a.Header(); since.Offset == 0 || h.Format() != 2 || h.Position.Offset != 0 || a.Summary().Transactions != 2 {
			t.Errorf("after %+v: %+v, %+v", since, h, a.Summary())
		}
		aged.Exempt(t, "a full restore needs a new cluster")
		if _, err := Restore(t.Context(), simtest.Start(t), a, RestoreOptions{}); err != nil {
			t.Error(err)
		}
	})
}
