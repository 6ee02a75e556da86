// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

const (
	feedTerm   = 3
	feedStart  = 7 // the member has the entries up to this index
	feedMember = "127.0.0.1:2"
)

// endlessLog is the leader of feedTerm, whose log has an entry at every index except dropped.
type endlessLog struct {
	fakeReceiver

	entryBytes int
	dropped    uint64
	// The leader is deposed while it reads the entry deposedAt.
	deposedAt uint64
	isDeposed atomic.Bool
}

func (l *endlessLog) SendsTo(string, uint64) bool { return !l.isDeposed.Load() }

func (l *endlessLog) Entry(index uint64) *raft.Log {
	if index == l.deposedAt {
		l.isDeposed.Store(true)
	}
	if index == l.dropped {
		return nil
	}
	return &raft.Log{Index: index, Term: feedTerm, Data: make([]byte, l.entryBytes)}
}

// simulatedStreams is a raft.StreamLayer in virtual time.
type simulatedStreams struct {
	net.Listener

	host *simnet.Host
}

func (s simulatedStreams) Dial(to raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	return s.host.DialContext(context.Background(), "tcp", string(to))
}

// feedRig is a running feed to a member. The test plays raft and the member.
type feedRig struct {
	*feed

	requests <-chan raft.RPC
}

// withFeed runs test with a feed to a distant member.
func withFeed(t *testing.T, log *endlessLog, test func(*testing.T, feedRig)) {
	t.Helper()
	withFeedAt(t, flowcontrol.MinDistance, log, test)
}

func withFeedAt(t *testing.T, roundTrip time.Duration, log *endlessLog, test func(*testing.T, feedRig)) {
	t.Helper()
	simnet.Test(t, func(t *testing.T, host *simnet.Host) {
		t.Helper()
		listen := func(address string) raft.StreamLayer {
			l, err := host.Listen(t.Context(), "tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			return simulatedStreams{l, host}
		}
		c := Config{ID: "leader", Dir: t.TempDir(), Streams: listen("127.0.0.1:1"), Logger: testLogger(t)}.withDefaults()
		leader := newTransport(c, newFailStop(disk.OS, c.Dir, time.Minute, c.Logger, func(error) {}), log)
		member := raft.NewNetworkTransport(listen(feedMember), 1, time.Minute, t.Output())
		leader.streams.links.get(feedMember).observe(0, roundTrip, false)
		f := newFeed(leader, feedMember, &raft.AppendEntriesRequest{Term: feedTerm, PrevLogEntry: feedStart, PrevLogTerm: feedTerm})
		leader.feeds.start(f)
		defer func() {
			_ = errors.Join(leader.stop(), member.Close())
			settle()
		}()
		test(t, feedRig{f, member.Consumer()})
	})
}

// settle lets all messages arrive, in virtual time.
func settle() {
	time.Sleep(10 * time.Millisecond)
	synctest.Wait()
}

// feedAnswer is the result of one of raft's calls.
type feedAnswer struct {
	entries int
	err     error
}

// ask makes raft's call for the entries after previous, up to last.
func (r feedRig) ask(previous, last, commit uint64) chan feedAnswer {
	args := &raft.AppendEntriesRequest{Term: feedTerm, PrevLogEntry: previous, LeaderCommitIndex: commit}
	for index := previous + 1; index <= last; index++ {
		args.Entries = append(args.Entries, &raft.Log{Index: index, Term: feedTerm})
	}
	result := make(chan feedAnswer, 1)
	go func() {
		err := r.answer(args, &raft.AppendEntriesResponse{})
		result <- feedAnswer{len(args.Entries), err}
	}()
	settle()
	return result
}

// accept confirms the next request, and returns it.
func (r feedRig) accept() *raft.AppendEntriesRequest {
	rpc := <-r.requests
	rpc.Respond(&raft.AppendEntriesResponse{Term: feedTerm, Success: true}, nil)
	settle()
	return rpc.Command.(*raft.AppendEntriesRequest)
}

// Claim: raft learns only of confirmed entries, and an old response counts as no new contact.
func TestFeed_AnswersOnlyWhatWasConfirmed(t *testing.T) {
	withFeed(t, &endlessLog{}, func(t *testing.T, r feedRig) {
		t.Helper()
		r.offer([]*raft.Log{{Index: 8, Term: feedTerm}}, 6)
		if req := r.accept(); len(req.Entries) != 1 || req.LeaderCommitIndex != 6 {
			t.Errorf("the member got %+v, want entry 8 and the commit index 6", req)
		}
		contact := r.t.peers.all()[feedMember].Contact
		if got := <-r.ask(7, 9, 6); got != (feedAnswer{entries: 1}) {
			t.Errorf("raft got %+v, want one entry", got)
		}
		if got := r.t.peers.all()[feedMember].Contact; !got.Equal(contact) {
			t.Errorf("the contact moved by %v without a response", got.Sub(contact))
		}
		for _, previous := range []uint64{8, 9} {
			answer := r.ask(previous, 9, 8)
			if len(answer) > 0 {
				t.Fatalf("the call after entry %d was answered without a response", previous)
			}
			r.accept()
			if got := <-answer; got.err != nil {
				t.Errorf("the call after entry %d: %v", previous, got.err)
			}
		}
	})
}

// Claim: a feed sends nothing that it may have read under a later leader.
func TestFeed_SendsNothingOfALaterTerm(t *testing.T) {
	withFeed(t, &endlessLog{deposedAt: 8}, func(t *testing.T, r feedRig) {
		t.Helper()
		if got := <-r.ask(7, 8, 8); !errors.Is(got.err, errNoFeed) {
			t.Errorf("raft got %+v, want errNoFeed", got)
		}
		select {
		case rpc := <-r.requests:
			t.Errorf("a deposed leader sent %+v", rpc.Command)
		default:
		}
	})
}

// failedResponses returns each kind of response that confirms nothing.
func failedResponses() map[string]raft.RPCResponse {
	return map[string]raft.RPCResponse{
		"rejection":  {Response: &raft.AppendEntriesResponse{Term: feedTerm}},
		"other term": {Response: &raft.AppendEntriesResponse{Term: feedTerm + 1, Success: true}},
		"error":      {Response: &raft.AppendEntriesResponse{Term: feedTerm, Success: true}, Error: errors.New("injected")},
	}
}

// Claim: anything except success ends a feed and its goroutines, although the sender is blocked (raft#612).
func TestFeed_EndsAtARejection(t *testing.T) {
	for name, response := range failedResponses() {
		withFeed(t, &endlessLog{entryBytes: maxBatchBytes}, func(t *testing.T, r feedRig) {
			t.Helper()
			r.ask(7, 8, 1000)
			r.accept() // the window grows beyond the connection's buffers
			answer := r.ask(8, 9, 1000)
			(<-r.requests).RespChan <- response
			if got := <-answer; !errors.Is(got.err, errNoFeed) {
				t.Errorf("%s: raft got %+v, want errNoFeed", name, got)
			}
			settle()
			if len(r.t.feeds.byMember) > 0 {
				t.Errorf("%s: the feed still runs", name)
			}
		})
	}
}

// Claim: a feed to a near member, which uses no pipeline, also confirms nothing after a failure, and ends.
func TestFeed_EndsAtANearRejection(t *testing.T) {
	for name, response := range failedResponses() {
		withFeedAt(t, time.Millisecond, &endlessLog{}, func(t *testing.T, r feedRig) {
			t.Helper()
			if r.isDistant {
				t.Fatal("the feed uses a pipeline")
			}
			answer := r.ask(7, 8, 7)
			for len(answer) == 0 { // the transport repeats a failed call on a new connection
				(<-r.requests).RespChan <- response
				settle()
			}
			if got := <-answer; got.err == nil {
				t.Errorf("%s: raft got %+v, want an error", name, got)
			}
			if len(r.t.feeds.byMember) > 0 {
				t.Errorf("%s: the feed still runs", name)
			}
		})
	}
}

// Claim: raft takes over if the log has dropped an entry, or if raft has skipped entries with a snapshot.
func TestFeed_LeavesGapsToRaft(t *testing.T) {
	for _, previous := range []uint64{feedStart, 100} {
		withFeed(t, &endlessLog{dropped: 8}, func(t *testing.T, r feedRig) {
			t.Helper()
			if got := <-r.ask(previous, previous+1, 200); !errors.Is(got.err, errNoFeed) {
				t.Errorf("after entry %d, raft got %+v, want errNoFeed", previous, got)
			}
		})
	}
}

// Claim: an idle feed ends when its member is removed or the term ends.
func TestFeed_EndsWithTheMembership(t *testing.T) {
	log := &endlessLog{}
	withFeed(t, log, func(t *testing.T, r feedRig) {
		t.Helper()
		log.isDeposed.Store(true)
		time.Sleep(time.Second)
		if r.t.feeds.get(feedMember, feedTerm) != nil {
			t.Error("the feed still runs")
		}
	})
}

// Claim: at 64 kbit/s, a silent member costs the RPC timeout and the transfer time of the real request.
func TestFeed_TimesOutByTheRequestsSize(t *testing.T) {
	const rate = 8 << 10
	for _, c := range []struct {
		last     uint64
		want     time.Duration
		wantRate int
	}{{feedStart, 5 * time.Second, rate}, {feedStart + 1, 15 * time.Second, rate / 2}} {
		withFeed(t, &endlessLog{entryBytes: 10 * rate}, func(t *testing.T, r feedRig) {
			t.Helper()
			link := r.t.streams.links.get(feedMember)
			link.rate = rate
			began := time.Now()
			if got := <-r.ask(feedStart, c.last, 0); !errors.Is(got.err, errFeedTimeout) {
				t.Errorf("raft got %+v, want errFeedTimeout", got)
			}
			if took := time.Since(began).Truncate(time.Second); took != c.want {
				t.Errorf("the timeout took %v, want %v", took, c.want)
			}
			if got := link.bytesIn(time.Second); got != c.wantRate {
				t.Errorf("the link's rate is %d, want %d", got, c.wantRate)
			}
		})
	}
}
