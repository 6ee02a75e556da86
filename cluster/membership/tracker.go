// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// pollInterval is the interval at which the leader polls each member. pollTimeout is the timeout of
	// one poll.
	pollInterval = 500 * time.Millisecond
	pollTimeout  = time.Second
)

// TrackerConfig configures a [Tracker].
type TrackerConfig struct {
	Self string
	Raft Raft
	// Ask calls Peer.Term on the given node.
	Ask    func(ctx context.Context, id string, req *peerpb.TermRequest) (*peerpb.TermResponse, error)
	Logger *slog.Logger
}

// Tracker polls all members for their progress while its node leads. It implements [Progress]. A
// response counts as contact only if it carries the leader's own term, which shows that the member
// follows this leader.
type Tracker struct {
	cfg   TrackerConfig
	tasks async.Group

	mu       sync.Mutex
	term     uint64 // the Raft term in which the following maps were filled
	known    map[string]Follower
	inFlight map[string]bool
	commits  commitTimes
}

// NewTracker starts a tracker.
func NewTracker(cfg TrackerConfig) *Tracker {
	cfg.Logger = orDiscard(cfg.Logger)
	t := &Tracker{cfg: cfg, known: map[string]Follower{}, inFlight: map[string]bool{}}
	t.tasks.Every(pollInterval, func(context.Context) {
		for _, id := range t.due() {
			t.tasks.Go(func(ctx context.Context) { t.poll(ctx, id) })
		}
	})
	return t
}

// Follower implements [Progress].
func (t *Tracker) Follower(id string) (Follower, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f, ok := t.known[id]
	return f, ok
}

// Close stops the tracker and waits for its polls. It may be called more than once.
func (t *Tracker) Close() { t.tasks.Close() }

// due returns the members to poll now, and drops stale entries. Each member has at most one poll in
// flight.
func (t *Tracker) due() []string {
	isLeader, term, conf := t.cfg.Raft.IsLeader(), t.cfg.Raft.Term(), t.cfg.Raft.Configuration()
	commit := t.cfg.Raft.CommitIndex()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !isLeader || term != t.term {
		clear(t.known)
		t.commits = nil
		t.term = term
	}
	for id := range t.known {
		if _, member := conf.Find(id); !member {
			delete(t.known, id)
		}
	}
	if !isLeader {
		return nil
	}
	t.commits = t.commits.add(commit, time.Now())
	var ids []string
	for _, s := range conf.Servers {
		if s.ID != t.cfg.Self && !t.inFlight[s.ID] {
			t.inFlight[s.ID] = true
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func (t *Tracker) poll(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	term, last, commit := t.cfg.Raft.Term(), t.cfg.Raft.LastIndex(), t.cfg.Raft.CommitIndex()
	asked := time.Now()
	resp, err := t.cfg.Ask(ctx, id, &peerpb.TermRequest{Leader: t.cfg.Self, Term: term})
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.inFlight, id)
	switch {
	case err != nil:
		t.cfg.Logger.Debug("failed to poll member", "member", id, "error", err)
		return
	case resp.GetNode() != id || resp.GetTerm() != term || term != t.term:
		return
	}
	t.known[id] = Follower{
		Contact: time.Now(), Lag: max(behind(last, resp.GetLastIndex()), behind(commit, resp.GetAppliedIndex())),
		AppliedIndex: resp.GetAppliedIndex(), LastIndex: resp.GetLastIndex(), Wall: resp.GetWall(),
		FreeBytes: resp.GetFreeBytes(), TotalBytes: resp.GetTotalBytes(), FeatureLevel: resp.GetFeatureLevel(),
		MinFreeBytes: resp.MinFreeBytes, Hold: time.Duration(resp.GetHoldNanos()),
		Append:    time.Duration(min(resp.GetAppendMicros(), maxAppendMicros)) * time.Microsecond,
		Placement: PlacementOf(resp),
		Delay:     t.commits.delay(resp.GetAppliedIndex(), asked),
	}
}

// PlacementOf returns the placement that a member has reported.
func PlacementOf(resp *peerpb.TermResponse) policy.Placement {
	return policy.Placement{Zone: resp.GetZone(), NeverVote: resp.GetNeverVote()}
}

// maxAppendMicros caps the append latency that a member may report at one hour.
const maxAppendMicros = 3600e6

func behind(leader, follower uint64) uint64 { return leader - min(leader, follower) }
