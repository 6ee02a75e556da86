// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// send passes requests to transmit, and returns the reason to end the feed.
func (f *feed) send(transmit func(*raft.AppendEntriesRequest) error) error {
	var next feedBatch
	for f.awaitWork(&next) {
		req, err := f.prepare(&next)
		if err != nil {
			return errNoFeed
		}
		// This check must follow prepare. It proves that the entries and the commit index are those of
		// this term's leader. A later leader's commit index would commit entries that it has replaced.
		if !f.t.receiver.SendsTo(f.id, f.term) {
			return errNoFeed
		}
		if req == nil {
			continue
		}
		if err := transmit(req); err != nil {
			return err
		}
	}
	return errNoFeed
}

// feedBatch holds the entries that the sender has read but not sent. They follow feed.sent.
type feedBatch struct {
	entries []*raft.Log
	bytes   int
}

func (b *feedBatch) isFull() bool {
	return len(b.entries) >= maxBatchEntries || b.bytes >= maxBatchBytes
}

func (b *feedBatch) canGrow(maxBytes int) bool { return !b.isFull() && b.bytes < maxBytes }

// isDueLocked reports whether the member lacks something that the feed must send.
func (f *feed) isDueLocked() bool {
	return f.last > f.sent.index || f.announced > f.sentCommit || f.isProbeDue
}

func (f *feed) wakeLocked() {
	if f.isDueLocked() {
		f.due.Signal()
	}
}

// awaitWork waits until next can grow or leave. It returns false if the feed has ended.
func (f *feed) awaitWork(next *feedBatch) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.err == nil {
		canGrow := f.last > f.sent.index+uint64(len(next.entries)) && next.canGrow(f.flow.freeBytes())
		if canGrow || (f.isDueLocked() && f.flow.admits(next)) {
			return true
		}
		f.due.Wait()
	}
	return false
}

// prepare adds entries to next. If they may leave, it moves them into a request, and otherwise it
// returns nil.
func (f *feed) prepare(next *feedBatch) (*raft.AppendEntriesRequest, error) {
	if err := f.fill(next); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.flow.admits(next) {
		return nil, nil
	}
	req := new(f.t.requestAfter(f.sent, f.term, f.commit))
	req.Entries = next.entries
	limitCommitIndex(req)
	f.sent = lastOf(req)
	f.sentCommit = req.LeaderCommitIndex
	f.isProbeDue = false
	f.flow.add(next.bytes, time.Now())
	*next = feedBatch{}
	return req, nil
}

// requestAfter returns a request of the leader of term, without entries.
func (t *transport) requestAfter(previous entryID, term, committed uint64) raft.AppendEntriesRequest {
	return raft.AppendEntriesRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: t.EncodePeer(t.id, t.LocalAddr()),
		Term: term, PrevLogEntry: previous.index, PrevLogTerm: previous.term, LeaderCommitIndex: committed,
	}
}

// fill adds the following entries to next. It reads the log without holding the feed's mutex, which
// raft's main goroutine needs.
func (f *feed) fill(next *feedBatch) error {
	f.mu.Lock()
	first := f.sent.index + uint64(len(next.entries)) + 1
	last, unstored, freeBytes := f.last, f.unstored, f.flow.freeBytes()
	f.mu.Unlock()
	for index := first; index <= last && next.canGrow(freeBytes); index++ {
		entry := f.entryAt(index, unstored)
		if entry == nil {
			return raft.ErrLogNotFound
		}
		next.entries = append(next.entries, entry)
		next.bytes += int(entryBytes(entry))
	}
	return nil
}

// entryAt returns the entry at index, or nil if the log has dropped it.
func (f *feed) entryAt(index uint64, unstored []*raft.Log) *raft.Log {
	if n := len(unstored); n > 0 && unstored[0].Index <= index && index <= unstored[n-1].Index {
		return unstored[index-unstored[0].Index]
	}
	return f.t.receiver.Entry(index)
}
