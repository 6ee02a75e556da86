// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/halt"
)

// grantEnv is the fixture for tests of Grant. It has a bootstrapping node at b:1, and fakes that
// node's Raft replica and its coordinator at a:1.
type grantEnv struct {
	store  *memStore
	f      *Bootstrapper
	raft   bool // the node has Raft state
	quiets int
	late   bool // if true, Raft state appears during Quiesce
	back   *peerpb.PromiseResponse
}

func (e *grantEnv) HasState() bool { return e.raft }

func (e *grantEnv) Quiesce(context.Context) (func(), error) {
	e.quiets++
	e.raft = e.raft || e.late
	return func() { e.quiets += 10 }, nil
}

func (e *grantEnv) Bootstrap([]string) error { return errors.New("not me") }

func (e *grantEnv) Promise(context.Context, string, *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	if e.back == nil {
		return nil, errors.New("connection refused")
	}
	return e.back, nil
}

func (e *grantEnv) Join(context.Context, string, *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return nil, errors.New("not here")
}

func testID(order byte) datadir.ClusterID { return datadir.ClusterID{0: order, 15: order} }

func testRequest(id datadir.ClusterID, coordinator string) *peerpb.PromiseRequest {
	a := &peerpb.Node{Id: coordinator, PeerAddress: "a:1", Voter: true}
	return &peerpb.PromiseRequest{
		ClusterId: id[:], Generation: 7, StartLine: []string{"a:1", "b:1"}, Coordinator: a,
		Members: []*peerpb.Node{a, {Id: n2, PeerAddress: "b:1", Voter: true}},
	}
}

// Grant accepts a valid bootstrap request, and rejects each kind of invalid request with a specific
// reason.
func TestGrant(t *testing.T) {
	const other = "n1-0000000f"
	for _, tc := range []struct {
		name   string
		before *peerpb.PromiseRequest // a request that the node has already granted
		set    func(*grantEnv, *peerpb.PromiseRequest)
		order  byte // sort order of the requested cluster ID; 0 means 5
		from   string
		caller string
		says   string // expected reason for the rejection, or "" if the request is granted
	}{
		{name: "first promise"},
		{name: "again", before: testRequest(testID(5), n1), set: func(e *grantEnv, _ *peerpb.PromiseRequest) { e.back = nil }},
		{name: "newer from a coordinator with another id", before: testRequest(testID(4), other)},
		{name: "newer from the same coordinator", before: testRequest(testID(4), n1)},
		{name: "older", before: testRequest(testID(6), other), says: "has agreed to bootstrap the newer cluster"},
		{name: "refused before", set: func(e *grantEnv, _ *peerpb.PromiseRequest) { e.store.state.Refused = []datadir.ClusterID{testID(5)} }, says: "rejects cluster 05000000"},
		{name: "the old coordinator still answers", before: testRequest(testID(4), other), set: func(e *grantEnv, _ *peerpb.PromiseRequest) { e.back.Node = other }, says: "the node at a:1 is n1-0000000f"},
		{name: "nobody answers", set: func(e *grantEnv, _ *peerpb.PromiseRequest) { e.back = nil }, says: "cannot reach the coordinator at a:1: connection refused"},
		{name: "delayed request", set: func(e *grantEnv, _ *peerpb.PromiseRequest) { id := testID(9); e.back.ClusterId = id[:] }, says: "is not bootstrapping cluster"},
		{name: "founded without us", set: func(e *grantEnv, _ *peerpb.PromiseRequest) { e.back.HasState = true }, says: "bootstrapped the cluster without this node"},
		{name: "raft state", set: func(e *grantEnv, _ *peerpb.PromiseRequest) { e.raft = true }, says: "already belongs to a cluster"},
		{name: "raft state at the last moment", before: testRequest(testID(4), other), set: func(e *grantEnv, _ *peerpb.PromiseRequest) { e.late = true }, says: "already has Raft state from an earlier bootstrap"},
		{name: "taken in", set: func(e *grantEnv, _ *peerpb.PromiseRequest) {
			e.store.state.ClusterID, e.store.state.Generation = testID(1), 1
		}, says: "already belongs to a cluster"},
		{name: "in another's name", caller: other, says: "came from n1-0000000f, not from the coordinator"},
		{name: "other start line", set: func(e *grantEnv, r *peerpb.PromiseRequest) { e.f.cfg.InitialPeers = InitialPeers{"b:1", "c:1"} }, says: "was started with different peer addresses: b:1,c:1"},
		{name: "no start line", set: func(e *grantEnv, r *peerpb.PromiseRequest) { e.f.cfg.InitialPeers = nil }, says: "without --bootstrap-expect"},
		{name: "not a member", set: func(e *grantEnv, r *peerpb.PromiseRequest) { r.Members[1].Id = n3 }, says: "the initial members do not include n2-00000002 at b:1"},
		{name: "coordinator at another address", set: func(e *grantEnv, r *peerpb.PromiseRequest) { r.Coordinator = r.Members[1] }, says: "malformed"},
		{name: "short cluster id", set: func(e *grantEnv, r *peerpb.PromiseRequest) { r.ClusterId = r.ClusterId[:8] }, says: "malformed"},
		{name: "no generation", set: func(e *grantEnv, r *peerpb.PromiseRequest) { r.Generation = 0 }, says: "malformed"},
		{name: "one member too few", set: func(e *grantEnv, r *peerpb.PromiseRequest) { r.Members = r.Members[:1] }, says: "malformed"},
		{name: "too many", set: func(e *grantEnv, r *peerpb.PromiseRequest) { r.Members = make([]*peerpb.Node, 1000) }, says: "more than 15"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			e := newGrantEnv(t)
			if tc.before != nil {
				p, err := promiseFrom(tc.before)
				must(t, err)
				e.store.state.Promise = p
			}
			if tc.order == 0 {
				tc.order = 5
			}
			id := testID(tc.order)
			req := testRequest(id, n1)
			e.back = &peerpb.PromiseResponse{Node: n1, ClusterId: id[:]}
			if tc.set != nil {
				tc.set(e, req)
			}
			if tc.caller == "" {
				tc.caller = n1
			}
			before := e.store.State()
			resp, err := e.f.Grant(t.Context(), req, tc.caller)
			if err != nil || resp.GetGranted() != (tc.says == "") || !strings.Contains(resp.GetReason(), tc.says) {
				t.Fatalf("granted %v (%q), %v; want %q", resp.GetGranted(), resp.GetReason(), err, tc.says)
			}
			after := e.store.State()
			if !resp.GetGranted() {
				if x, _ := before.Identity(); after.Promise != nil && after.Promise.ClusterID != x && after.ClusterID.IsZero() {
					t.Errorf("refused, and changed its promise to %+v", after.Promise)
				}
				return
			}
			if got, _ := after.Identity(); got != id || !after.IsInitialMember(n1) || !after.IsInitialMember(n2) || after.IsInitialMember(n3) || resp.GetNode() != n2 {
				t.Errorf("granted, and holds %+v", after)
			}
			if tc.before != nil && before.Promise.ClusterID != id && (!after.Refuses(before.Promise.ClusterID) || e.quiets != 11) {
				t.Errorf("replaced a promise: refuses %v, raft stopped and started %d", after.Refused, e.quiets)
			}
		})
	}
}

func newGrantEnv(t *testing.T) *grantEnv {
	t.Helper()
	e := &grantEnv{store: newMemStore(n2)}
	f, err := NewBootstrapper(BootstrapConfig{Self: datadir.Address{ID: n2, Peer: "b:1"}, InitialPeers: InitialPeers{"a:1", "b:1"}, Store: e.store, Dialer: e, Replica: e})
	must(t, err)
	e.f = f
	return e
}

// If a node cannot store a promise, Grant returns an error that stops the node. A request that only
// asks for the node's identity changes nothing.
func TestGrant_StoreFailsAndProbe(t *testing.T) {
	e := newGrantEnv(t)
	id := testID(5)
	e.back = &peerpb.PromiseResponse{Node: n1, ClusterId: id[:]}
	e.store.fail = &halt.Error{Reason: halt.Directory, Err: errors.New("disk")}
	if resp, err := e.f.Grant(t.Context(), testRequest(id, n1), n1); !errors.Is(err, e.store.fail) || resp.GetGranted() {
		t.Fatal(resp, err)
	}
	e.store.fail = nil
	resp, err := e.f.Grant(t.Context(), &peerpb.PromiseRequest{}, n3)
	if err != nil || resp.GetNode() != n2 || resp.GetGranted() || resp.GetHasState() || len(resp.GetClusterId()) > 0 || len(resp.GetStartLine()) != 2 || e.store.writes != 0 {
		t.Fatal(resp, err)
	}
	e.store.state.ClusterID, e.store.state.Generation = id, 1
	if resp, err = e.f.Grant(t.Context(), &peerpb.PromiseRequest{}, n3); err != nil || !resp.GetHasState() || datadir.ClusterID(resp.GetClusterId()) != id {
		t.Fatal(resp, err)
	}
}

func FuzzPromiseFrom(f *testing.F) {
	f.Add("a:1", "b:1", n1, n2, []byte("0123456789abcdef"), uint64(7))
	f.Add("", "", "", "", []byte{}, uint64(0))
	f.Fuzz(func(t *testing.T, addr1, addr2, id1, id2 string, cluster []byte, generation uint64) {
		a := &peerpb.Node{Id: id1, PeerAddress: addr1}
		p, err := promiseFrom(&peerpb.PromiseRequest{
			ClusterId: cluster, Generation: generation, StartLine: []string{addr1, addr2}, Coordinator: a, Members: []*peerpb.Node{a, {Id: id2, PeerAddress: addr2}},
		})
		if err != nil {
			return
		}
		s := datadir.NewState(n1)
		s.Promise = p
		data, err := json.Marshal(s)
		if err := errors.Join(err, s.Validate()); err != nil {
			t.Fatalf("a promise that cannot be stored: %+v: %v", p, err)
		}
		var decoded datadir.State
		if err := errors.Join(json.Unmarshal(data, &decoded), decoded.Validate()); err != nil {
			t.Fatalf("a promise that cannot be read back: %+v: %v", p, err)
		}
	})
}

// runNet connects nodes that bootstrap concurrently, on real data directories.
type runNet struct{ nodes sync.Map } // maps addresses to bootstrappers

func (n *runNet) at(addr string) *Bootstrapper {
	f, _ := n.nodes.Load(addr)
	founder, _ := f.(*Bootstrapper)
	return founder
}

type runNode struct {
	net  *runNet
	self string
	raft *atomic.Bool
}

func (n runNode) Promise(ctx context.Context, addr string, req *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	to := n.net.at(addr)
	if to == nil {
		return nil, errors.New("connection refused")
	}
	return to.Grant(ctx, req, n.self)
}

func (n runNode) Join(context.Context, string, *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return nil, errors.New("no leader is known here")
}

func (n runNode) HasState() bool                          { return n.raft.Load() }
func (n runNode) Quiesce(context.Context) (func(), error) { return func() {}, nil }
func (n runNode) Bootstrap(voters []string) error         { n.raft.Store(true); return nil }

// Concurrent nodes on real directories bootstrap one cluster, but only after the last node has
// started. Run returns when its context is done.
func TestBootstrapper_Run(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, done := &runNet{}, make(chan error, 3)
		peers, err := NewInitialPeers(3, "a:1", []string{"b:1", "c:1"})
		must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		states := map[string]*atomic.Bool{}
		dirs := map[string]*datadir.Directory{}
		start := func(addr string) {
			d, err := datadir.Open(t.TempDir(), addr[:1], datadir.Options{})
			must(t, err)
			t.Cleanup(func() { _ = d.Close() })
			id := d.Node().State().Node
			states[addr], dirs[addr] = new(atomic.Bool), d
			n := runNode{net, id, states[addr]}
			f, err := NewBootstrapper(BootstrapConfig{Self: datadir.Address{ID: id, Peer: addr}, InitialPeers: peers, Store: d.Node(), Dialer: n, Replica: n})
			must(t, err)
			net.nodes.Store(addr, f)
			go func() { done <- f.Run(ctx) }()
		}
		start("a:1")
		start("b:1")
		time.Sleep(10 * time.Second)
		if w := net.at("a:1").Waiting(); w != "c:1 does not answer: connection refused" {
			t.Errorf("the coordinator waits for %q", w)
		}
		if w := net.at("b:1").Waiting(); !strings.Contains(w, "(the lowest address) to start the bootstrap") || len(done) > 0 {
			t.Errorf("b waits for %q", w)
		}
		start("c:1")
		must(t, <-done) // the coordinator finishes first
		if !states["a:1"].Load() {
			t.Fatal("somebody else came first")
		}
		time.Sleep(time.Second)
		states["b:1"].Store(true) // simulate replication from the leader
		must(t, <-done)
		id, _ := dirs["a:1"].Node().State().Identity()
		for addr, d := range dirs {
			if got, _ := d.Node().State().Identity(); got != id || id.IsZero() {
				t.Errorf("%s is of cluster %s, a of %s", addr, got, id)
			}
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("c ends with %v", err)
		}
	})
}
