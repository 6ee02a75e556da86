// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// pathOf returns a client-port [Interceptor] for s. It stores each call's code in seen, unless seen is
// nil.
func pathOf(s *Service, seen *hawser.Code) *Interceptor {
	p := &Interceptor{Service: s, Guard: s.backend.Load().Access, Log: slog.New(slog.DiscardHandler)}
	if seen != nil {
		p.Observe = func(_ string, code hawser.Code, _ time.Duration) { *seen = code }
	}
	return p
}

// serve serves s as a node does, to clients or to other nodes.
func serve(t *testing.T, s *Service, forwarded bool) (*grpc.Server, *grpc.ClientConn) {
	t.Helper()
	path := pathOf(s, nil)
	path.Forwarded = forwarded
	server := grpc.NewServer(grpc.InTapHandle(Tap), grpc.UnaryInterceptor(path.Unary), grpc.StreamInterceptor(path.Stream))
	hawserv1.RegisterStateServer(server, s)
	hawserv1.RegisterArchiveServer(server, s)
	return server, dialTo(t, server)
}

// dialTo runs server and returns a connection to it.
func dialTo(t *testing.T, server *grpc.Server) *grpc.ClientConn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- server.Serve(l) }()
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.Close()
		server.Stop()
		<-done
	})
	return conn
}

// follow serves s as the leader and starts a follower that forwards to it. It returns a client of
// the follower.
func follow(t *testing.T, s *Service) (client hawserv1.StateClient, follower *Service, leads *grpc.Server) {
	t.Helper()
	server, toLeader := serve(t, s, true)
	b, err := s.ready()
	if err != nil {
		t.Fatal(err)
	}
	there := *b
	there.Self = "n2-00000000"
	there.Conn = func(string) (*grpc.ClientConn, error) { return toLeader, nil }
	follower = New(nil)
	follower.Start(&there)
	_, conn := serve(t, follower, false)
	return hawserv1.NewStateClient(conn), follower, server
}

// send streams the messages of a multi-part save, stops early if the server responds, and returns
// the response.
func send(t *testing.T, client hawserv1.StateClient, messages []*hawserv1.SavePartsRequest) (*hawserv1.SaveResponse, error) {
	t.Helper()
	stream, err := client.SaveParts(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		if stream.Send(m) != nil {
			break // the server has ended the stream, and its response has the cause
		}
	}
	resp, err := stream.CloseAndRecv()
	return resp, wire.FromStatus(err)
}

// A multi-part save reaches the leader through any node. The leader's response comes back with the
// name of the relaying node.
func TestRelay_SavePartsAtAnyNode(t *testing.T) {
	s, l := start(t)
	client, follower, _ := follow(t, s)
	state := noise(40*record.PartSize+7, 1)
	m := inParts("a", state, 0)
	saved, err := send(t, client, m)
	if err != nil || saved.GetVersion().GetNumber() != 1 || saved.GetHeader().GetNode() != "n2-00000000" {
		t.Fatalf("got %v, %v", saved, err)
	}
	got, err := restore(t.Context(), s, &hawserv1.RestoreRequest{Agent: &hawserv1.Agent{Name: "a"}})
	if err != nil || !bytes.Equal(rebuilt(t, got, nil), state) {
		t.Fatalf("restored something else: %v", err)
	}
	m[0].GetSave().GetRequest().Attempt = 1
	if saved, err = send(t, client, m); err != nil || !saved.GetRepeated() {
		t.Errorf("repeated: %v, %v", saved, err)
	}
	if _, err := send(t, client, inParts("a", state, 0)); !errors.Is(err, hawser.ErrConflict) {
		t.Errorf("a conflict: %v", err)
	}
	if _, err := send(t, client, inParts("a", state, 1)[:5]); !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("cut off: %v", err)
	}
	l.mu.Lock() // the leader may still be handling the interrupted stream
	l.fail = func(_ int, c fsm.Command) (bool, error) {
		if part, ok := c.(*history.Part); ok && part.Index == 3 {
			return false, hawser.ErrStorageFull
		}
		return false, nil
	}
	l.mu.Unlock()
	if _, err := send(t, client, inParts("b", state, 0)); !errors.Is(err, hawser.ErrStorageFull) {
		t.Errorf("no room: %v", err)
	}
	for end := time.Now().Add(30 * time.Second); uploading(s)+uploading(follower) > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d and %d streams are left", uploading(s), uploading(follower))
		}
	}
}

// If the leader dies before the end of the stream is sent, the caller learns that nothing was
// executed. After the end, it learns that the outcome is unknown.
func TestRelay_LeaderGoesAway(t *testing.T) {
	for _, tt := range []struct {
		name string
		stop func(fsm.Command) bool
		want error
	}{
		{"within the parts", func(c fsm.Command) bool { part, ok := c.(*history.Part); return ok && part.Index == 2 }, hawser.ErrUnavailable},
		{"at the save", func(c fsm.Command) bool { _, save := c.(*history.Save); return save }, hawser.ErrOutcomeUnknown},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, l := start(t)
			client, _, server := follow(t, s)
			l.fail = func(_ int, c fsm.Command) (bool, error) {
				if tt.stop(c) {
					go server.Stop()
					<-t.Context().Done() // blocks until the test body returns
				}
				return false, nil
			}
			stopped := make(chan error, 1)
			go func() {
				// Send many more parts than fit in flight and in the flow control windows, so that
				// the end of the stream is not sent while the leader is blocked on the third part.
				_, err := send(t, client, inParts("a", noise(80*record.PartSize, 1), 0))
				stopped <- err
			}()
			select {
			case err := <-stopped:
				if !errors.Is(err, tt.want) {
					t.Errorf("got %v", err)
				}
			case <-time.After(30 * time.Second):
				t.Fatal("no answer")
			}
		})
	}
}

// Claim: a node that relays a stream stops waiting for the old leader once a new leader is elected.
// A node that has no leader reports this before its caller times out.
func TestRelay_WaitsNoLongerThanItHelps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leader atomic.Value
		b := &Backend{Leader: func() wire.Leader { return wire.Leader{ID: leader.Load().(string)} }}
		leader.Store("n1")
		ctx, stop := b.withLeaderChange(t.Context())
		defer stop()
		leader.Store("")
		said, _ := metadata.FromOutgoingContext(wire.WithIdleTimeout(ctx, time.Second))
		began := time.Now()
		if _, err := b.awaitLeader(metadata.NewIncomingContext(ctx, said)); !errors.Is(err, hawser.ErrUnavailable) || time.Since(began) != time.Second-responseMargin {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		leader.Store("n2")
		if time.Sleep(2 * leaderPollInterval); ctx.Err() == nil {
			t.Error("the relay goes on")
		}
	})
}

// Claim: if the caller disconnects in the middle of a relayed stream, neither the follower nor the
// leader keeps any goroutine running for it.
func TestRelay_CallerGoesAway(t *testing.T) {
	s, _ := start(t)
	client, follower, _ := follow(t, s)
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := client.SaveParts(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range inParts("a", noise(4*record.PartSize, 1), 0)[:3] {
		if err := stream.Send(m); err != nil {
			t.Fatal(err)
		}
	}
	wait := func(n int) {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); uploading(s) != n || uploading(follower) != n; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%d and %d streams, want %d", uploading(s), uploading(follower), n)
			}
		}
	}
	wait(1)
	cancel()
	wait(0)
}

// Claim: a follower forwards a call unchanged to the same method. If the leader's response is lost,
// it retries with the next attempt number, and the call is executed once.
func TestForward_RepeatsWithTheNextAttempt(t *testing.T) {
	s, l := start(t)
	client, _, _ := follow(t, s)
	var attempts []uint32
	l.fail = func(_ int, c fsm.Command) (bool, error) {
		switch c := c.(type) {
		case *history.Save:
			attempts = append(attempts, c.Request.Attempt)
		case *history.SaveAll:
			attempts = append(attempts, c.Saves[1].Request.Attempt)
		case *history.Delete:
			attempts = append(attempts, c.Request.Attempt)
		}
		if len(attempts)%2 == 1 {
			return true, hawser.ErrOutcomeUnknown
		}
		return false, nil
	}
	saved, err := client.Save(t.Context(), saveOf("a", []byte("one"), 0))
	if err != nil || !saved.GetRepeated() || saved.GetVersion().GetNumber() != 1 {
		t.Errorf("%v, %v", saved, err)
	}
	all, err := client.SaveAll(t.Context(), &hawserv1.SaveAllRequest{Saves: []*hawserv1.SaveRequest{saveOf("b", []byte("two"), 0), saveOf("c", []byte("three"), 0)}})
	if err != nil || !all.GetRepeated() || len(all.GetSaves()) != 2 {
		t.Errorf("%v, %v", all, err)
	}
	nonce := hawser.NewNonce()
	deleted, err := client.Delete(t.Context(), &hawserv1.DeleteRequest{
		Agent: &hawserv1.Agent{Name: "a"}, Request: &hawserv1.RequestID{Nonce: nonce[:], Seen: 1},
	})
	if err != nil || !deleted.GetRepeated() {
		t.Errorf("%v, %v", deleted, err)
	}
	if want := []uint32{0, 1, 0, 1, 0, 1}; !slices.Equal(attempts, want) {
		t.Errorf("attempts %v, want %v", attempts, want)
	}
}

// Claim: a follower stops waiting for the result of a save when another node becomes the leader.
// Method: the old leader never responds, and the follower itself is elected.
func TestForward_FollowsTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		frozen, err := grpc.NewClient("passthrough:///n1", grpc.WithContextDialer(hang), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = frozen.Close() }()
		began := time.Now()
		b := &Backend{Self: "n2", leaderTimeouts: new(leaderTimeouts), Conn: func(string) (*grpc.ClientConn, error) { return frozen, nil }, Leader: func() wire.Leader {
			if time.Since(began) < leaderPollInterval/2 {
				return wire.Leader{ID: "n1"}
			}
			return wire.Leader{ID: "n2"}
		}}
		var retried uint32
		_, err = route(t.Context(), b, leaderCall[*hawserv1.SaveResponse]{
			request: saveOf("a", []byte("one"), 0), kind: hawser.RequestSave,
			local: func(_ context.Context, attempt uint32) (*hawserv1.SaveResponse, error) {
				retried = attempt
				return &hawserv1.SaveResponse{}, nil
			},
		})
		if took := time.Since(began); err != nil || retried != 1 || took > 2*leaderPollInterval {
			t.Errorf("attempt %d ended after %v with %v", retried, took, err)
		}
	})
}

// Claim: a response names the node that the client called, even if the leader produced it. Clients
// use that to find the leader. Otherwise all their calls would be forwarded.
func TestForward_NamesTheNodeThatAnswered(t *testing.T) {
	s, _ := start(t)
	client, follower, _ := follow(t, s)
	b, err := follower.ready()
	if err != nil {
		t.Fatal(err)
	}
	saved, err := client.Save(t.Context(), saveOf("a", []byte("one"), 0))
	if err != nil {
		t.Fatal(err)
	}
	if h := saved.GetHeader(); h.GetNode() != b.Self || h.GetLeader() != b.Leader().ID || h.GetLeader() == b.Self {
		t.Errorf("the answer is from %q and says that %q leads; %q gave it, and %q leads", h.GetNode(), h.GetLeader(), b.Self, b.Leader().ID)
	}
}

// Claim: a call that an older leader does not know is refused at once, and is not retried.
func TestFromLeader_UnknownMethod(t *testing.T) {
	err := fromLeader(status.Error(codes.Unimplemented, "unknown method ObserveMetrics"))
	if retry, mayHaveRun := mayRetry(err); retry || mayHaveRun || !errors.Is(err, hawser.ErrUnimplemented) {
		t.Errorf("%v: retried %t, may have run %t", err, retry, mayHaveRun)
	}
}
