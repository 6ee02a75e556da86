// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

// fakeReceiver is a receiver that the test controls.
type fakeReceiver struct {
	term, applied uint64
	holds         entryID
	adopted       bool
	leads, behind bool
	// appended and entry are the results of Appended and Entry.
	appended chan struct{}
	entry    *raft.Log
}

func (f *fakeReceiver) Appended(uint64) <-chan struct{} { return f.appended }
func (f *fakeReceiver) Entry(uint64) *raft.Log          { return f.entry }

func (f *fakeReceiver) Term() uint64          { return f.term }
func (f *fakeReceiver) Holds(id entryID) bool { return id == f.holds }
func (f *fakeReceiver) Emptied() entryID      { return entryID{} }
func (f *fakeReceiver) Applied() uint64       { return f.applied }
func (f *fakeReceiver) Offered() bool         { return f.adopted }

func (f *fakeReceiver) Candidate(id []byte) []byte  { return id }
func (f *fakeReceiver) SendsTo(string, uint64) bool { return f.leads }
func (f *fakeReceiver) Behind() bool                { return f.behind }

func transportConfig(t testing.TB, h *hub, id string) Config {
	t.Helper()
	c := Config{ID: id, Dir: t.TempDir(), Streams: h.listen(t, id), Logger: testLogger(t), Timeouts: fast}
	return c.withDefaults()
}

// newTestTransport returns this package's transport, with its workarounds.
func newTestTransport(t testing.TB, h *hub, id string, r receiver) *transport {
	t.Helper()
	c := transportConfig(t, h, id)
	tr := newTransport(c, newFailStop(disk.OS, c.Dir, time.Minute, c.Logger, func(error) {}), r)
	t.Cleanup(func() { _ = tr.stop() })
	return tr
}

// newPlainTransport returns raft's own transport, unchanged except for MaxRPCsInFlight.
func newPlainTransport(t testing.TB, h *hub, id string) *raft.NetworkTransport {
	t.Helper()
	c := transportConfig(t, h, id)
	tr := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: newStreams(c.Streams, id, time.Minute), MaxPool: maxPool, Timeout: c.Timeouts.RPC, MaxRPCsInFlight: 1,
		Logger: logging.HCLog(c.Logger.Handler()),
	})
	t.Cleanup(func() { _ = tr.Close(); tr.CloseStreams() })
	return tr
}

// answer simulates a member that grants every vote and stores nothing.
func answer(t testing.TB, tr raft.Transport) {
	t.Helper()
	stop := make(chan struct{})
	t.Cleanup(func() { close(stop) })
	head := raft.RPCHeader{ProtocolVersion: 3}
	go func() {
		for {
			var rpc raft.RPC
			select {
			case rpc = <-tr.Consumer():
			case <-stop:
				return
			}
			switch c := rpc.Command.(type) {
			case *raft.RequestPreVoteRequest:
				rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: head, Term: c.Term, Granted: true}, nil)
			case *raft.RequestVoteRequest:
				rpc.Respond(&raft.RequestVoteResponse{RPCHeader: head, Term: c.Term, Granted: true}, nil)
			case *raft.AppendEntriesRequest:
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: head, Term: c.Term}, nil)
			default:
				rpc.Respond(nil, errors.New("no"))
			}
		}
	}()
}

// listFSM records what raft applies.
type listFSM struct {
	mu   sync.Mutex
	logs []*raft.Log
}

func (f *listFSM) Apply(l *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs = append(f.logs, l)
	return nil
}

func (f *listFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("no") }

func (f *listFSM) Restore(rc io.ReadCloser) error {
	_, err := io.Copy(io.Discard, rc)
	return err
}

func (f *listFSM) has(index uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.logs, func(l *raft.Log) bool { return l.Index == index })
}

// marks returns the state digests of a real state machine that has applied the entries recorded in
// f.
func (f *listFSM) marks(t *testing.T) fsm.Marks {
	t.Helper()
	m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.logs {
		if _, err := m.Apply([]fsm.Entry{{Index: l.Index, Term: l.Term, Kind: fsm.EntryCommand, Data: l.Data}}); err != nil {
			t.Fatal(err)
		}
	}
	marks, err := m.Marks()
	if err != nil {
		t.Fatal(err)
	}
	return marks
}

// gate is a slog handler that blocks the goroutine that logs a given message.
type gate struct {
	slog.Handler
	message         string
	once            sync.Once
	reached, resume chan struct{}
}

func (g *gate) Handle(_ context.Context, r slog.Record) error {
	if r.Message == g.message {
		g.once.Do(func() { close(g.reached); <-g.resume })
	}
	return nil
}
func (g *gate) Enabled(context.Context, slog.Level) bool { return true }
func (g *gate) WithAttrs([]slog.Attr) slog.Handler       { return g }

func sealed(l raft.Log) *raft.Log {
	l.Extensions = appendExtension(nil, entryChecksum(&l))
	return &l
}

// A replication RPC to an unavailable peer succeeds once the peer returns. An error would make raft
// back off for up to ten seconds.
func TestTransport_CallWaitsForUnavailablePeer(t *testing.T) {
	h := newHub()
	a := newTestTransport(t, h, "a", &fakeReceiver{leads: true})
	answer(t, newTestTransport(t, h, "b", &fakeReceiver{}))
	call := func(args raft.AppendEntriesRequest) error {
		args.RPCHeader, args.Term = raft.RPCHeader{ProtocolVersion: 3, Addr: []byte("a")}, 1
		return a.AppendEntries("b", "b", &args, &raft.AppendEntriesResponse{})
	}
	h.isolate("b", true)
	replicated := make(chan error, 1)
	go func() { replicated <- call(raft.AppendEntriesRequest{PrevLogEntry: 7, PrevLogTerm: 1}) }()
	if err := call(raft.AppendEntriesRequest{}); err == nil {
		t.Fatal("a heartbeat reached a peer that is away")
	}
	select {
	case err := <-replicated:
		t.Fatalf("the call ended while the peer was away: %v", err)
	case <-time.After(2 * peerPollInterval):
	}
	h.isolate("b", false)
	eventually(t, "a heartbeat arrives", func() bool { return call(raft.AppendEntriesRequest{}) == nil })
	select {
	case err := <-replicated:
		if err != nil {
			t.Errorf("the call failed though the peer is back: %v", err)
		}
	case <-time.After(30 * time.Second):
		t.Error("the call does not end though the peer is back")
	}
}

// While entries are delayed for a lagging state machine, heartbeats still reach raft, because the
// leader may need this member for its quorum.
func TestTransport_HeartbeatsPassEntriesThatWait(t *testing.T) {
	h := newHub()
	a, b := newTestTransport(t, h, "a", &fakeReceiver{leads: true}), newTestTransport(t, h, "b", &fakeReceiver{behind: true})
	head := raft.RPCHeader{ProtocolVersion: 3, Addr: []byte("a")}
	call := func(args raft.AppendEntriesRequest) error {
		args.RPCHeader, args.Term = head, 1
		return a.AppendEntries("b", "b", &args, &raft.AppendEntriesResponse{})
	}
	arrived := make(chan bool, 2) // for each request that reaches raft, in order: whether it has entries
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for {
			select {
			case rpc := <-b.Consumer():
				request, _ := rpc.Command.(*raft.AppendEntriesRequest)
				arrived <- len(request.Entries) > 0
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: head, Term: 1}, nil)
			case <-stop:
				return
			}
		}
	}()
	eventually(t, "a heartbeat arrives before the entry that was sent first", func() bool {
		replicated := make(chan error, 1)
		go func() {
			replicated <- call(raft.AppendEntriesRequest{PrevLogEntry: 7, PrevLogTerm: 1, Entries: []*raft.Log{sealed(raft.Log{Index: 8, Term: 1})}})
		}()
		time.Sleep(maxBacklogWait / 2) // give the entry time to reach the transport
		if err := errors.Join(call(raft.AppendEntriesRequest{}), <-replicated); err != nil {
			t.Fatal(err)
		}
		entryFirst := <-arrived
		<-arrived
		return !entryFirst
	})
}

// This reproduces raft#695. A is elected in term T, and blocked just as it becomes the leader. C is
// elected in T+1 and sends a heartbeat. With raft's fast path, the heartbeat raises A's term
// immediately, and A continues as a leader of T+1. A stores its own no-op in T+1, mistakes it for
// C's entry with the same index and term, and never applies the entry that C committed. Without the
// fast path, A applies it. The next digest check exposes a replica that diverged in this way.
func TestTransport_HeartbeatsDoNotRaceWithElections(t *testing.T) {
	for _, c := range []struct {
		name string
		make func(*hub) raft.Transport
		want bool
	}{
		{"with the cure", func(h *hub) raft.Transport { return newTestTransport(t, h, "A", &fakeReceiver{}) }, true},
		{"without the cure", func(h *hub) raft.Transport { return newPlainTransport(t, h, "A") }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHub()
			applied, committed := heartbeatRace(t, h, c.make(h))
			if got := applied.has(2); got != c.want {
				t.Errorf("A applied the committed entry: %v, want %v", got, c.want)
			}
			a, others := applied.marks(t), committed.marks(t)
			if a.Checked.Index != 3 || others.Checked.Index != 3 {
				t.Fatalf("the check was not applied: %+v, %+v", a, others)
			}
			if same := a.Checked == others.Checked; same != c.want {
				t.Errorf("A and the others agree: %v, want %v", same, c.want)
			}
		})
	}
}

// heartbeatRace returns the entries that A applied and the entries that were committed.
func heartbeatRace(t *testing.T, h *hub, a raft.Transport) (applied, committed *listFSM) {
	t.Helper()
	b, c := newPlainTransport(t, h, "B"), newPlainTransport(t, h, "C")
	answer(t, b)
	answer(t, c)
	g := &gate{message: "entering leader state", reached: make(chan struct{}), resume: make(chan struct{})}
	conf := raft.DefaultConfig()
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = 200*time.Millisecond, 200*time.Millisecond, 200*time.Millisecond
	conf.LocalID, conf.Logger = "A", logging.HCLog(g)
	store, snaps, f := raft.NewInmemStore(), raft.NewInmemSnapshotStore(), &listFSM{}
	members := raft.Configuration{Servers: []raft.Server{{ID: "A", Address: "A"}, {ID: "B", Address: "B"}, {ID: "C", Address: "C"}}}
	if err := raft.BootstrapCluster(conf, store, store, snaps, a, members); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(conf, f, store, store, snaps, a)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Shutdown()
	<-g.reached
	term := r.CurrentTerm() + 1
	head := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("C"), Addr: []byte("C")}
	heartbeat := make(chan error, 1)
	go func() {
		heartbeat <- c.AppendEntries("A", "A", &raft.AppendEntriesRequest{RPCHeader: head, Term: term}, &raft.AppendEntriesResponse{})
	}()
	// With raft's heartbeat fast path, node A answers the heartbeat now. Without the fast path, A
	// answers only after it resumes.
	select {
	case <-heartbeat:
		heartbeat <- nil
	case <-time.After(200 * time.Millisecond):
	}
	close(g.resume)
	if err := <-heartbeat; err != nil {
		t.Fatal(err)
	}
	committed = &listFSM{}
	for i, command := range []fsm.Command{&fsm.LeaderStart{Term: term, Node: "C", ClusterID: [16]byte{1}}, &fsm.CheckDigest{}} {
		index := uint64(2 + i)
		data := fsm.AppendBatch(nil, fsm.BatchID{byte(index)}, 1, [][]byte{fsm.AppendCommand(nil, command)})
		entry := sealed(raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: data})
		committed.Apply(entry)
		request := &raft.AppendEntriesRequest{
			RPCHeader: head, Term: term, PrevLogEntry: index - 1, PrevLogTerm: []uint64{1, term}[i],
			Entries: []*raft.Log{entry}, LeaderCommitIndex: index,
		}
		eventually(t, "A takes C's entry", func() bool {
			var resp raft.AppendEntriesResponse
			return c.AppendEntries("A", "A", request, &resp) == nil && resp.Success
		})
	}
	eventually(t, "A applies the last entry", func() bool { return f.has(3) })
	return f, committed
}

// A vote request is retried if a restarted peer has closed the pooled connections. Raft's own
// transport returns an error, which costs the candidate a whole election timeout.
func TestTransport_VotesSurviveStaleConnections(t *testing.T) {
	vote := func(tr raft.Transport) error {
		req := &raft.RequestVoteRequest{ProtocolVersion: 3, Term: 2}
		return tr.RequestVote("B", "B", req, &raft.RequestVoteResponse{})
	}
	for _, c := range []struct {
		name string
		make func(*hub) raft.Transport
		ok   bool
	}{
		{"with the cure", func(h *hub) raft.Transport { return newTestTransport(t, h, "A", &fakeReceiver{}) }, true},
		{"without the cure", func(h *hub) raft.Transport { return newPlainTransport(t, h, "A") }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHub()
			from := c.make(h)
			fillPool(t, h, from, vote)
			second := newPlainTransport(t, h, "B") // B restarted
			answer(t, second)
			if err := vote(from); (err == nil) != c.ok {
				t.Errorf("vote: %v", err)
			}
		})
	}
}

// A pooled connection to an address that has disappeared fails with the error of its keep-alive probes.
func TestIsStale_AfterKeepAlive(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH} {
		if err := (&net.OpError{Op: "write", Err: os.NewSyscallError("write", errno)}); !isStale(err) {
			t.Errorf("not retried: %v", err)
		}
		if err := (&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", errno)}); isStale(err) {
			t.Errorf("retried: %v", err)
		}
	}
	if err := (&net.OpError{Op: "write", Err: os.ErrDeadlineExceeded}); isStale(err) {
		t.Errorf("retried: %v", err)
	}
}

// resetStreams dials connections that accept a request, and are then reset.
type resetStreams struct{ raft.StreamLayer }

func (resetStreams) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	c, _ := net.Pipe()
	return resetConn{c}, nil
}

type resetConn struct{ net.Conn }

func (resetConn) Write(b []byte) (int, error) { return len(b), nil }
func (resetConn) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "read", Err: syscall.ECONNRESET}
}

// The decoder of a response hides the connection's error from errors.Is.
func TestIsStale_ThroughTheDecoder(t *testing.T) {
	tr := raft.NewNetworkTransport(resetStreams{newHub().listen(t, "A")}, 1, time.Minute, io.Discard)
	defer func() { _ = tr.Close() }()
	if err := tr.RequestVote("B", "B", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); !isStale(err) {
		t.Errorf("not retried: %v", err)
	}
}

// fillPool fills the connection pool of the transport from with maxPool stale connections. They
// lead to node B, which has closed them.
func fillPool(t *testing.T, h *hub, from raft.Transport, vote func(raft.Transport) error) {
	t.Helper()
	first := newPlainTransport(t, h, "B")
	var wg sync.WaitGroup
	for range maxPool {
		wg.Go(func() {
			if err := vote(from); err != nil {
				t.Errorf("filling the pool: %v", err)
			}
		})
	}
	var held []raft.RPC
	for range maxPool {
		held = append(held, <-first.Consumer())
	}
	for _, rpc := range held { // respond only now, so that all requests were in flight at once
		rpc.Respond(&raft.RequestVoteResponse{ProtocolVersion: 3, Granted: true}, nil)
	}
	wg.Wait()
	_ = first.Close()
}

// A pipeline to a follower deadlocks permanently after one rejected append (raft#612). The
// transport offers no pipeline, so raft sends one request at a time.
func TestTransport_DoesNotPipeline(t *testing.T) {
	h := newHub()
	tr := newTestTransport(t, h, "A", &fakeReceiver{})
	if _, err := tr.AppendEntriesPipeline("B", "B"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("%v", err)
	}
}

// The transport rejects a damaged entry before raft sees it. It neither sends nor accepts an entry
// without a checksum.
func TestTransport_RefusesDamagedEntries(t *testing.T) {
	h := newHub()
	newTestTransport(t, h, "A", &fakeReceiver{}) // no raft runs behind this transport, so the transport itself must answer
	raw, tr := newPlainTransport(t, h, "B"), newTestTransport(t, h, "C", &fakeReceiver{})
	head := raft.RPCHeader{ProtocolVersion: 3}
	good := sealed(raft.Log{Index: 1, Term: 1, Data: []byte("x")})
	bad, none := *good, *good
	bad.Data, none.Extensions = []byte("y"), nil
	for name, e := range map[string]*raft.Log{"damaged": &bad, "without checksum": &none} {
		req := &raft.AppendEntriesRequest{RPCHeader: head, Term: 1, Entries: []*raft.Log{good, e}}
		if err := raw.AppendEntries("A", "A", req, &raft.AppendEntriesResponse{}); err == nil || !bytes.Contains([]byte(err.Error()), []byte("refused damaged")) {
			t.Errorf("%s: %v", name, err)
		}
	}
	req := &raft.AppendEntriesRequest{RPCHeader: head, Term: 1, Entries: []*raft.Log{&none}}
	if err := tr.AppendEntries("A", "A", req, &raft.AppendEntriesResponse{}); !errors.Is(err, errNoChecksum) {
		t.Errorf("sent: %v", err)
	}
}

// The transport handles a leader's snapshot offer itself: no snapshot reaches raft, and no response
// asks the leader for the snapshot's data. Data that arrives anyway is read and discarded.
func TestTransport_AnswersOffers(t *testing.T) {
	const fetches = "this node fetches a checkpoint itself"
	for name, c := range map[string]struct {
		term, index uint64
		size        int
		adopted     bool
		success     bool
		err         string
	}{
		"held by the log":     {term: 3, index: 5, success: true},
		"held, with data":     {term: 3, index: 5, size: 500_000, success: true},
		"behind the machine":  {term: 3, index: 7, err: "the snapshot at index 7 is behind the state machine at index 8"},
		"needed":              {term: 3, index: 9, err: fetches},
		"needed, with data":   {term: 3, index: 9, size: 500_000, err: fetches},
		"fetched":             {term: 3, index: 9, adopted: true, success: true},
		"fetched, with data":  {term: 3, index: 9, size: 500_000, adopted: true, err: fetches},
		"of a deposed leader": {term: 2, index: 9, adopted: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHub()
			newTestTransport(t, h, "A", &fakeReceiver{term: 3, applied: 8, holds: entryID{5, 3}, adopted: c.adopted}) // no raft runs behind this transport, so the transport itself must answer
			req := &raft.InstallSnapshotRequest{
				ProtocolVersion: 3, SnapshotVersion: 1, Term: c.term,
				LastLogIndex: c.index, LastLogTerm: 3, Size: int64(c.size),
			}
			var resp raft.InstallSnapshotResponse
			got := ""
			if err := newPlainTransport(t, h, "B").InstallSnapshot("A", "A", req, &resp, bytes.NewReader(make([]byte, c.size))); err != nil {
				got = err.Error()
			}
			if resp.Success != c.success || resp.Term != 3 || got != c.err {
				t.Errorf("success %v in term %d, error %q", resp.Success, resp.Term, got)
			}
		})
	}
}

// After the replica fails, the transport neither sends nor receives.
func TestTransport_IsSilentAfterAFailure(t *testing.T) {
	h := newHub()
	tr, other := newTestTransport(t, h, "A", &fakeReceiver{}), newPlainTransport(t, h, "B")
	answer(t, other)
	_ = tr.failStop.fail(errors.New("disk"))
	head := raft.RPCHeader{ProtocolVersion: 3}
	for name, err := range map[string]error{
		"vote out":   tr.RequestVote("B", "B", &raft.RequestVoteRequest{RPCHeader: head}, &raft.RequestVoteResponse{}),
		"append out": tr.AppendEntries("B", "B", &raft.AppendEntriesRequest{RPCHeader: head}, &raft.AppendEntriesResponse{}),
		"vote in":    other.RequestVote("A", "A", &raft.RequestVoteRequest{RPCHeader: head}, &raft.RequestVoteResponse{}),
		"append in":  other.AppendEntries("A", "A", &raft.AppendEntriesRequest{RPCHeader: head}, &raft.AppendEntriesResponse{}),
	} {
		if err == nil {
			t.Errorf("%s was answered", name)
		}
	}
}

// A peer that stalls in the middle of a request is disconnected. Raft sets no deadline when it
// receives.
func TestStreams_GiveUpAStalledPeer(t *testing.T) {
	h := newHub()
	c := transportConfig(t, h, "A")
	c.Timeouts.Stall = 50 * time.Millisecond
	tr := newTransport(c, newFailStop(disk.OS, c.Dir, time.Minute, c.Logger, func(error) {}), &fakeReceiver{})
	defer func() { _ = tr.stop() }()
	// This peer never closes its connection, so the connection ends only if the transport under
	// test closes it.
	peer := h.listen(t, "B")
	defer func() { _ = peer.Close() }()
	conn, err := peer.Dial("A", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	const installSnapshot = 2 // the first byte of raft's InstallSnapshot request
	if _, err := conn.Write([]byte{installSnapshot}); err != nil {
		t.Fatal(err)
	}
	_ = conn.SetReadDeadline(time.Now().Add(30 * time.Second))
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("still waiting for a stalled peer")
	}
}
