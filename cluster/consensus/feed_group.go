// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// feedGroup runs at most one feed per member. Raft's goroutines start the feeds, and may still do so
// while the transport stops. It is safe for concurrent use, and the zero value is ready to use.
type feedGroup struct {
	running sync.WaitGroup

	mu        sync.Mutex // guards the fields below; acquired before feed.mu
	byMember  map[string]*feed
	announced entryID
	isStopped bool
}

// start runs f in place of its member's previous feed, unless the group has stopped.
func (g *feedGroup) start(f *feed) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isStopped {
		return
	}
	if g.byMember == nil {
		g.byMember = map[string]*feed{}
	}
	if old := g.byMember[f.id]; old != nil {
		old.end(errNoFeed)
	}
	g.byMember[f.id] = f
	f.announce(g.announced)
	g.running.Go(func() {
		f.run()
		f.t.logger.Debug("stream of entries ended", "peer", f.id, "term", f.term, "err", f.err)
		g.remove(f)
	})
}

func (g *feedGroup) remove(f *feed) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byMember[f.id] == f {
		delete(g.byMember, f.id)
	}
}

// get returns the running feed of term to a member, or nil.
func (g *feedGroup) get(id string, term uint64) *feed {
	g.mu.Lock()
	defer g.mu.Unlock()
	f := g.byMember[id]
	if f == nil || f.term != term {
		return nil
	}
	select {
	case <-f.ended:
		return nil
	default:
		return f
	}
}

// stop ends and joins the feeds. The transport's connections must be closed first.
func (g *feedGroup) stop() {
	g.mu.Lock()
	g.isStopped = true
	for _, f := range g.byMember {
		f.end(errNoFeed)
	}
	g.mu.Unlock()
	g.running.Wait()
}

// replicateEarly sends commands that this leader is about to write to the other voters. Raft replicates
// an entry only after StoreLogs has returned, so a save would otherwise wait for two fsyncs in sequence.
// It runs on raft's main goroutine, and does not block.
func (r *Replica) replicateEarly(entries []*raft.Log) {
	for _, id := range r.Voters() {
		if f := r.trans.feeds.get(id, entries[0].Term); f != nil {
			f.offer(entries, r.CommitIndex())
		}
	}
}

// Announce makes the followers apply a committed entry without delay. Raft itself sends the commit index
// with the next entries, or after [Timeouts].Commit. Announce does not block, and does nothing unless
// this replica is the leader of the entry's term.
func (r *Replica) Announce(index, term uint64) {
	r.trans.feeds.announce(entryID{index, term})
}

// announce passes a committed entry to the feeds of its term, also to those that start later.
func (g *feedGroup) announce(committed entryID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.announced = committed
	for _, f := range g.byMember {
		f.announce(committed)
	}
}
