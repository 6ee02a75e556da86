// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// plainConn returns a gRPC connection to node i that bypasses the client library.
func plainConn(tb testing.TB, c *hawsertest.Cluster, i int, options ...grpc.DialOption) *grpc.ClientConn {
	tb.Helper()
	conn, err := grpc.NewClient(c.Endpoint(i), append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = conn.Close() })
	return conn
}

// saveRequest returns the request that overwrites the state of an agent.
func saveRequest(agent string, state []byte, seen uint64) *hawserv1.SaveRequest {
	nonce, sum := make([]byte, 16), sha256.Sum256(state)
	_, _ = rand.Read(nonce) // documented never to fail
	return &hawserv1.SaveRequest{
		Agent: &hawserv1.Agent{Namespace: "default", Name: agent}, Request: &hawserv1.RequestID{Nonce: nonce, Seen: seen},
		Sha256: sum[:], Payload: wire.ContentToProto(record.EncodeKeyframe(state)),
	}
}

// openStream is one multiplexing stream that stays open.
type openStream struct {
	t *testing.T
	grpc.BidiStreamingClient[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]
}

func openAs(t *testing.T, conn *grpc.ClientConn, token string) openStream {
	t.Helper()
	stream, err := hawserv1.NewCallsClient(conn).Exchange(t.Context(), grpc.PerRPCCredentials(bearer(token)))
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	return openStream{t, stream}
}

// call makes a call on the stream and returns its status code.
func (s openStream) call(method string, req proto.Message) codes.Code {
	s.t.Helper()
	encoded, err := proto.Marshal(req)
	if err == nil {
		err = s.Send(&hawserv1.ExchangeRequest{Calls: []*hawserv1.ExchangeCall{{Number: 1, Method: method, Request: encoded}}})
	}
	m, recvErr := s.Recv()
	if err = errors.Join(err, recvErr); err != nil || len(m.GetAnswers()) != 1 {
		s.t.Fatalf("the stream answers %v, %v", m, err)
	}
	return codes.Code(m.GetAnswers()[0].GetStatus())
}

// both saves an agent and then restores it, and returns the status codes of the two calls.
func (s openStream) both(agent string) [2]codes.Code {
	s.t.Helper()
	save := saveRequest(agent, []byte("state"), 0)
	return [2]codes.Code{
		s.call(hawserv1.State_Save_FullMethodName, save),
		s.call(hawserv1.State_Restore_FullMethodName, &hawserv1.RestoreRequest{Agent: save.GetAgent()}),
	}
}

// Claim: each call on a long-lived stream is authorized with the token and rules that are valid at
// the time of the call. Callers that share a connection are authorized by the token of their own
// stream.
func TestPath_OpenStreamFollowsTokensAndRules(t *testing.T) {
	testutil.Medium(t)
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	admin := as(t, c, 0, guarded(t, c))
	conn, access := plainConn(t, c, 0), admin.Access()
	rule := client.AccessRule{Identity: "ci", Role: "write", Namespace: "default", Prefix: "crew"}
	reading := rule
	reading.Role = "read"
	ci := openAs(t, conn, identity(t, admin, rule))
	desk := openAs(t, conn, identity(t, admin, client.AccessRule{Identity: "desk", Role: "write", Namespace: "default", Prefix: "desk"}))
	allowed, denied := [2]codes.Code{}, [2]codes.Code{codes.PermissionDenied, codes.PermissionDenied}
	unknown := [2]codes.Code{codes.Unauthenticated, codes.Unauthenticated}
	for _, step := range []struct {
		name   string
		change func() error
		want   [2]codes.Code
	}{
		{"at first", func() error { return nil }, allowed},
		{"with a lower role", func() error { return access.Grant(t.Context(), reading) }, [2]codes.Code{codes.PermissionDenied, codes.OK}},
		{"without a rule", func() error { return access.Revoke(t.Context(), reading) }, denied},
		{"with the rule again", func() error { return access.Grant(t.Context(), rule) }, allowed},
		{"with a revoked token", func() error { return access.RevokeTokens(t.Context(), "ci") }, unknown},
	} {
		if err := step.change(); err != nil {
			t.Fatal(err)
		}
		if got := ci.both("crew/a"); got != step.want {
			t.Errorf("%s: save and restore end with %v, want %v", step.name, got, step.want)
		}
		if own, other := desk.both("desk/a"), desk.both("crew/a"); own != allowed || other != denied {
			t.Errorf("%s: the other caller gets %v for its own agent and %v for another", step.name, own, other)
		}
	}

	for ttl, got := time.Second, unknown; got != allowed; ttl *= 2 { // a busy machine may miss a short TTL
		token, _, err := access.CreateToken(t.Context(), "ci", ttl)
		if err != nil || ttl > time.Minute {
			t.Fatalf("a token for %v gets %v: %v", ttl, got, err)
		}
		ci = openAs(t, conn, token)
		got = ci.both("crew/a")
	}
	c.Eventually("the token has expired", func() error {
		if got := ci.both("crew/a"); got != unknown {
			return fmt.Errorf("save and restore end with %v", got)
		}
		return nil
	})
}

// Claim: rate limits count each call once. The stream that multiplexes calls is not counted itself.
// If a restore is too large to be multiplexed, the client retries it as a separate call, and only
// that retry is counted.
func TestPath_LimitsCountACallOnce(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	admin := as(t, c, 0, guarded(t, c))
	token := identity(t, admin, client.AccessRule{Identity: "ci", Role: "read", Namespace: "default"})
	state := make([]byte, 64<<10)
	_, _ = rand.Read(state) // documented never to fail
	_, err := admin.Agent("long").Save(t.Context(), state)
	if err = errors.Join(err, admin.Cluster().LimitIdentity(t.Context(), "ci", hawser.Limits{Requests: 1, Streams: 1})); err != nil {
		t.Fatal(err)
	}
	conn, req := plainConn(t, c, 0), &hawserv1.RestoreRequest{Agent: &hawserv1.Agent{Namespace: "default", Name: "long"}}
	stream := openAs(t, conn, token)
	if got := stream.call(hawserv1.State_Restore_FullMethodName, req); got != codes.OutOfRange {
		t.Fatalf("a long restore in the stream ends with %v", got)
	}
	alone, err := hawserv1.NewStateClient(conn).Restore(t.Context(), req, grpc.PerRPCCredentials(bearer(token)))
	if err == nil {
		_, err = alone.Recv()
	}
	if err != nil {
		t.Errorf("the restore alone: %v", err)
	}
	c.Eventually("the limit refuses a call in the stream", func() error {
		show := &hawserv1.ShowRequest{Agent: req.GetAgent()}
		stream.call(hawserv1.State_Show_FullMethodName, show)
		if got := stream.call(hawserv1.State_Show_FullMethodName, show); got != codes.ResourceExhausted {
			return fmt.Errorf("the second call ends with %v", got)
		}
		return nil
	})
}
