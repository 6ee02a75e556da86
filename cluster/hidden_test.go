// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// connAs returns a connection to node i that sends token.
func connAs(t *testing.T, c *hawsertest.Cluster, i int, token string) *grpc.ClientConn {
	t.Helper()
	conn, err := simtest.Conn(c.Endpoint(i), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(bearer(token)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// begin begins a transaction that stays undecided.
func begin(t *testing.T, conn *grpc.ClientConn, id string, agents ...string) {
	t.Helper()
	r := &hawserv1.TransactRequest{Id: &hawserv1.TransactionID{Namespace: "default", Id: id}, Deadline: timestamppb.New(time.Now().Add(9 * time.Minute))}
	for _, name := range agents {
		r.Participants = append(r.Participants, &hawserv1.TransactionTask{Agent: &hawserv1.Agent{Namespace: "default", Name: name}})
	}
	stream, err := hawserv1.NewTransactionsClient(conn).Transact(t.Context(), r)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// saveEach gives each agent a version.
func saveEach(t *testing.T, c *client.Client, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := c.Agent(name).Save(t.Context(), []byte("state"), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
	}
}

// Claim: no call about a transaction names a participant that the caller may not read. If all
// participants are hidden from the caller, the transaction looks like one that does not exist.
// Method: make every such call of the service at a follower.
func TestAccess_TransactionsOfOthersAreLikeNone(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		root := guarded(t, c)
		admin := as(t, c, 0, root)
		conn := connAs(t, c, (c.Leader()+1)%3, identity(t, admin, client.AccessRule{Identity: "ci", Role: "operate", Namespace: "default", Prefix: "crew"}))
		saveEach(t, admin, "crew/a", "secret/a", "secret/b")
		begin(t, connAs(t, c, 0, root), "shared", "secret/a", "crew/a")
		begin(t, connAs(t, c, 0, root), "foreign", "secret/b")
		methods, tried := hawserv1.File_hawser_v1_transaction_proto.Services().Get(0).Methods(), 0
		for i := range methods.Len() {
			m := methods.Get(i)
			field := m.Input().Fields().ByName("id")
			if field == nil || m.IsStreamingServer() { // skip streams: beginning a transaction necessarily reveals that its ID is taken
				continue
			}
			tried++
			ask := func(id string) string {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				req, resp := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
				fill(req, 0)
				req.Set(field, protoreflect.ValueOfMessage((&hawserv1.TransactionID{Namespace: "default", Id: id}).ProtoReflect()))
				if reason := m.Input().Fields().ByName("reason"); reason != nil {
					req.Set(reason, protoreflect.ValueOfString("a test"))
				}
				err := wire.FromStatus(conn.Invoke(ctx, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()), req, resp))
				return strings.ReplaceAll(fmt.Sprint(resp, err), id, "ID")
			}
			if foreign, missing := ask("foreign"), ask("missing"); foreign != missing {
				t.Errorf("%s tells a hidden transaction from none:\n%s\n%s", m.Name(), foreign, missing)
			}
			if got := ask("shared"); strings.Contains(got, "secret") {
				t.Errorf("%s names a hidden participant: %s", m.Name(), got)
			}
		}
		if tried < 6 {
			t.Errorf("only %d calls were tried", tried)
		}
	})
}

// Claim: limit errors and the list of namespaces reveal a namespace's usage only to a caller that
// may read the whole namespace.
func TestAccess_LimitsRevealNothingOfOthers(t *testing.T) {
	aged.Exempt(t, "the test lists all namespaces")
	c := hawsertest.StartCluster(t, 1)
	admin := as(t, c, 0, guarded(t, c))
	part := as(t, c, 0, identity(t, admin, client.AccessRule{Identity: "part", Role: "write", Namespace: "default", Prefix: "crew"}))
	whole := as(t, c, 0, identity(t, admin, client.AccessRule{Identity: "whole", Role: "write", Namespace: "default"}))
	saveEach(t, admin, "secret/a", "crew/a")
	if err := admin.Cluster().LimitNamespace(t.Context(), "default", hawser.Limits{Versions: 1}); err != nil {
		t.Fatal(err)
	}
	save := func(c *client.Client) error {
		_, err := c.Agent("crew/a").Save(t.Context(), []byte("more"), client.Overwrite())
		return err
	}
	c.Eventually("the limit holds, and says how much there is", func() error {
		if err := save(whole); err == nil || !strings.Contains(err.Error(), "versions of the 1 ") {
			return fmt.Errorf("the save gets %v", err) //nolint:errorlint // err may be nil
		}
		return nil
	})
	for conn, agents := range map[*client.Client]uint64{admin: 2, whole: 2, part: 0} {
		listed := 0
		for size, err := range conn.NamespaceSizes(t.Context()) {
			if listed++; err != nil || size.Agents != agents || size.CountedAt.IsZero() != (agents == 0) {
				t.Errorf("the size is %+v, want %d agents: %v", size, agents, err)
			}
		}
		if listed != 1 {
			t.Errorf("%d namespaces are listed", listed)
		}
	}
	_, forked := part.Agent("crew/a").Fork(t.Context(), "crew/b")
	for _, err := range []error{save(part), forked} {
		if !errors.Is(err, hawser.ErrStorageFull) || strings.ContainsAny(err.Error(), "0123456789") || !strings.Contains(err.Error(), "limit of versions") {
			t.Errorf("a writer of a part gets: %v", err)
		}
	}
}
