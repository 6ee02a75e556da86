// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/halt"
)

const (
	n1 = "n1-00000001"
	n2 = "n2-00000002"
	n3 = "n3-00000003"
	n4 = "n4-00000004"
)

// joinDialer is a fake Dialer that maps each address to a handler for Join calls.
type joinDialer map[string]func(*peerpb.JoinRequest) (*peerpb.JoinResponse, error)

func (d joinDialer) Join(_ context.Context, addr string, req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	if answer := d[addr]; answer != nil {
		return answer(req)
	}
	return nil, errors.New("connection refused")
}

func (d joinDialer) Promise(context.Context, string, *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	return nil, errors.New("not here")
}

func acceptsJoin(id datadir.ClusterID) func(*peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return func(req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
		return &peerpb.JoinResponse{ClusterId: id[:], Generation: 7, Members: []*peerpb.Node{
			{Id: n1, PeerAddress: "a:1", Voter: true}, req.GetNode(), {Id: "nonsense", PeerAddress: "c:1"}, {Id: n3, PeerAddress: "0.0.0.0:1"},
		}}, nil
	}
}

func redirectsTo(addr string) func(*peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return func(*peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
		return &peerpb.JoinResponse{LeaderAddress: addr}, nil
	}
}

func newTestJoiner(t *testing.T, store datadir.Store, d Dialer, addrs ...string) *Joiner {
	t.Helper()
	j, err := NewJoiner(JoinConfig{Self: datadir.Address{ID: n4, Peer: "d:1"}, FeatureLevel: 1, Addresses: addrs, Dialer: d, Store: store})
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// A joining node tries the addresses in order, follows redirects to the leader, and retries until
// it is added. The cluster ID is stored before Run returns.
func TestJoiner_FollowsHintsAndRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, id, start := newMemStore(n4), datadir.ClusterID{1}, time.Now()
		d := joinDialer{"b:1": redirectsTo("c:1"), "c:1": redirectsTo("b:1")} // there is no leader, so the nodes redirect to each other
		d["a:1"] = func(req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
			if time.Since(start) < 20*time.Second {
				return nil, errors.New("no leader is known here")
			}
			return acceptsJoin(id)(req)
		}
		d["e:1"] = func(*peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
			return &peerpb.JoinResponse{ClusterId: []byte("short")}, nil
		}
		j := newTestJoiner(t, store, d, "e:1", "f:1", "B:01", "a:1", "d:1")
		if err := j.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took < 20*time.Second || took > 30*time.Second {
			t.Errorf("took %v", took)
		}
		for _, want := range []string{"e:1: malformed response", "f:1: connection refused", "b:1 redirects to the leader at c:1", "a:1: no leader"} {
			if !strings.Contains(j.Waiting(), want) {
				t.Errorf("waited for %q, without %q", j.Waiting(), want)
			}
		}
		s := store.State()
		if s.ClusterID != id || s.Generation != 7 || s.Started || !slices.Equal(s.Book, []datadir.Address{{n1, "a:1"}, {n4, "d:1"}}) { //nolint:govet // an id and an address
			t.Errorf("stored %+v", s)
		}
		if err := newTestJoiner(t, store, joinDialer{}, "a:1").Run(t.Context()); err != nil {
			t.Errorf("a node that belongs asks again: %v", err)
		}
	})
}

// Run returns when its context is done or its store fails. A node does not join a cluster that it
// has refused, or a cluster other than its own.
func TestJoiner_Ends(t *testing.T) {
	id, other := datadir.ClusterID{1}, datadir.ClusterID{2}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := newTestJoiner(t, newMemStore(n4), joinDialer{}, "a:1").Run(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("ends with %v", err)
	}
	broken := newMemStore(n4)
	broken.fail = &halt.Error{Reason: halt.Directory, Err: errors.New("disk")}
	if err := newTestJoiner(t, broken, joinDialer{"a:1": acceptsJoin(id)}, "a:1").Run(t.Context()); !errors.Is(err, broken.fail) {
		t.Errorf("a store that fails: %v", err)
	}
	refusing := newMemStore(n4)
	refusing.state.Refused = []datadir.ClusterID{id}
	promised := newMemStore(n4)
	self := datadir.Address{ID: n4, Peer: "d:1"}
	promised.state.Promise = &datadir.Promise{ClusterID: other, Generation: 1, StartLine: []string{"d:1"}, Members: []datadir.Address{self}, Coordinator: self}
	for name, tc := range map[string]struct {
		store *memStore
		says  string
	}{
		"refusing": {refusing, "start the node with an empty data directory"},
		"promised": {promised, ""},
	} {
		j := newTestJoiner(t, tc.store, joinDialer{"a:1": acceptsJoin(id)}, "a:1")
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		err := j.Run(ctx)
		cancel()
		if (err == nil) != (tc.says == "") || !strings.Contains(j.Waiting(), tc.says) {
			t.Errorf("%s: %v, waits %q", name, err, j.Waiting())
		}
	}
	if s := promised.State(); s.Promise != nil || !s.Refuses(other) || s.ClusterID != id {
		t.Errorf("a node that was told to join kept its promise: %+v", s)
	}
}

func TestNewJoiner_Invalid(t *testing.T) {
	for _, addrs := range [][]string{nil, {"d:1"}, {"a"}, {"0.0.0.0:1"}} {
		if _, err := NewJoiner(JoinConfig{Self: datadir.Address{ID: n4, Peer: "d:1"}, Addresses: addrs}); !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("%q: %v", addrs, err)
		}
	}
}

type joinHandlerEnv struct {
	raft    *fakeRaft
	members *fakeMembers
	store   *memStore
	taker   *JoinHandler
}

func newJoinHandlerEnv() *joinHandlerEnv {
	e := &joinHandlerEnv{raft: newFakeRaft(n1, n2, n3), members: newFakeMembers(n2, n3), store: newMemStore(n1)}
	e.store.state.ClusterID, e.store.state.Generation = datadir.ClusterID{5}, 6
	e.store.state.Learn(datadir.Address{ID: n1, Peer: "a:1"}, datadir.Address{ID: n2, Peer: "b:1"}, datadir.Address{ID: n3, Peer: "c:1"})
	e.taker = NewJoinHandler(JoinHandlerConfig{
		Self: n1, Raft: e.raft, Store: e.store, Book: datadir.NewAddressBook(e.store), Progress: e.members, Gossip: e.members.liveness,
		Generation: func() uint64 { return 9 }, Level: func() uint32 { return 2 },
	})
	return e
}

// The join handler adds valid nodes as standbys, and rejects the others with a specific code and
// message.
func TestJoinHandler(t *testing.T) {
	for _, tc := range []struct {
		name     string
		set      func(*joinHandlerEnv)
		id, addr string
		caller   string // the authenticated node ID; "" means id
		level    uint32 // the node's feature level; 0 means 2
		code     hawser.Code
		says     string
		calls    string
		leader   string
	}{
		{name: "new node", id: n4, addr: "d:1", calls: "add " + n4},
		{name: "member again", id: n3, addr: "c:2"},
		{name: "two nodes with one name", id: "n3-0000000f", addr: "d:1", code: hawser.CodeRefused, says: `a running node already has the name "n3"`},
		{name: "one name, dead by raft only", set: func(e *joinHandlerEnv) { e.members.stop(n3, policy.Alive); e.members.last[n3] = time.Time{} }, id: "n3-0000000f", addr: "c:1", code: hawser.CodeRefused, says: "a running node already has the name"},
		{name: "wiped node", set: func(e *joinHandlerEnv) { e.members.stop(n3, policy.Dead); e.members.last[n3] = time.Time{} }, id: "n3-0000000f", addr: "c:1", calls: "add n3-0000000f"},
		{name: "address of a live member", id: n4, addr: "c:1", code: hawser.CodeRefused, says: "is in use by the running node n3-00000003"},
		{name: "the leader's own name", id: "n1-0000000f", addr: "d:1", code: hawser.CodeRefused, says: "a running node already has the name"},
		{name: "binary too old", id: n4, addr: "d:1", level: 1, code: hawser.CodeRefused, says: "feature level 1 is below the cluster's level 2"},
		{name: "in another's name", id: n4, addr: "d:1", caller: n2, code: hawser.CodeInvalid, says: "on behalf of"},
		{name: "bad id", id: "n4", addr: "d:1", code: hawser.CodeInvalid, says: "8 hex digits"},
		{name: "bad address", id: n4, addr: "0.0.0.0:1", code: hawser.CodeInvalid, says: "is a wildcard address"},
		{name: "not the leader", set: func(e *joinHandlerEnv) { e.raft.leader = n2 }, id: n4, addr: "d:1", leader: "b:1"},
		{name: "no leader", set: func(e *joinHandlerEnv) { e.raft.leader = "" }, id: n4, addr: "d:1", code: hawser.CodeUnavailable, says: "no leader"},
		{name: "full", set: func(e *joinHandlerEnv) {
			for i := range datadir.MaxMembers {
				e.raft.conf.Servers = append(e.raft.conf.Servers, Server{ID: fmt.Sprintf("x-%08x", i)})
			}
		}, id: n4, addr: "d:1", code: hawser.CodeRefused, says: "the cluster is full"},
		{name: "change fails", set: func(e *joinHandlerEnv) { e.raft.fail = hawser.ErrUnavailable }, id: n4, addr: "d:1", code: hawser.CodeUnavailable, calls: "add " + n4},
	} {
		t.Run(tc.name, func(t *testing.T) {
			e := newJoinHandlerEnv()
			if tc.set != nil {
				tc.set(e)
			}
			if tc.level == 0 {
				tc.level = 2
			}
			if tc.caller == "" {
				tc.caller = tc.id
			}
			resp, err := e.taker.Handle(t.Context(), &peerpb.JoinRequest{Node: &peerpb.Node{Id: tc.id, PeerAddress: tc.addr}, FeatureLevel: tc.level}, tc.caller)
			if hawser.CodeOf(err) != tc.code || err != nil && !strings.Contains(err.Error(), tc.says) {
				t.Fatalf("%v, want %s with %q", err, tc.code, tc.says)
			}
			if got := strings.Join(e.raft.did(), ","); got != tc.calls {
				t.Errorf("did %q, want %q", got, tc.calls)
			}
			if resp.GetLeaderAddress() != tc.leader {
				t.Errorf("names leader %q, want %q", resp.GetLeaderAddress(), tc.leader)
			}
			if err != nil || tc.leader != "" {
				return
			}
			at := slices.IndexFunc(resp.GetMembers(), func(n *peerpb.Node) bool { return n.GetId() == tc.id })
			if datadir.ClusterID(resp.GetClusterId()) != (datadir.ClusterID{5}) || resp.GetGeneration() != 9 || at < 0 || resp.GetMembers()[at].GetPeerAddress() != tc.addr {
				t.Errorf("answers %v", resp)
			}
		})
	}
}

// If two new nodes with the same name join at once, only one is added.
func TestJoinHandler_TwoNewNodesWithOneName(t *testing.T) {
	e := newJoinHandlerEnv()
	e.taker.cfg.Gossip = func(string) policy.Liveness { return policy.Unknown }
	refused := 0
	for i, id := range []string{"n4-0000000a", "n4-0000000b"} {
		_, err := e.taker.Handle(t.Context(), &peerpb.JoinRequest{Node: &peerpb.Node{Id: id, PeerAddress: fmt.Sprintf("d:%d", i+1)}, FeatureLevel: 2}, id)
		if errors.Is(err, hawser.ErrRefused) || hawser.CodeOf(err) == hawser.CodeRefused {
			refused++
		}
	}
	if refused != 1 {
		t.Fatalf("%d were refused", refused)
	}
}
