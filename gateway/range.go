// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// A state is stored compressed, as deltas, and with a single hash, so a node can rebuild it only as
// a whole. stateCache keeps a state that a client reads with Range requests, so that the node
// rebuilds it once for all ranges.

const (
	// minCachedSize is the smallest state that is cached.
	minCachedSize = 64 << 10
	// A state is evicted after cacheTTL without a reader, or after minCacheIdle if another state
	// needs the space.
	cacheTTL, minCacheIdle = 30 * time.Second, 2 * time.Second
)

// cacheKey identifies a version and the caller that reads it. Callers do not share cache entries.
// Each caller therefore restores the version from the node once, and appears in the audit log and
// the traffic limits.
type cacheKey struct {
	agent         hawser.AgentID
	number        uint64
	state, reader hawser.Hash
}

// stateCache holds states that are being read in ranges. Its zero value is empty. It is safe for
// concurrent use.
type stateCache struct {
	// limit is the max total size of the states, in bytes.
	limit int64

	mu     sync.Mutex // guards the fields below, and the fields release, used and served of each entry
	states map[cacheKey]*cacheEntry
	bytes  int64
}

type cacheEntry struct {
	// ready is closed when cp or err is set.
	ready chan struct{}
	cp    client.Checkpoint
	err   error
	// release returns the node's memory that the state holds. It may be nil.
	release func()

	size, served int64
	used         time.Time
	expiry       *time.Timer
}

// read returns a state of size bytes, from the cache or by calling restore. n is the number of
// bytes that the caller will send to its client. An entry is evicted once the bytes sent from it
// add up to the size of the state. A new entry takes over the node's memory from held.
func (s *stateCache) read(
	ctx context.Context, key cacheKey, size, n int64, held *reservation, restore func() (client.Checkpoint, error),
) (client.Checkpoint, error) {
	state, isNew := s.find(key, size, n)
	switch {
	case state == nil:
		return restore()
	case isNew:
		defer close(state.ready)
		if state.cp, state.err = restore(); state.err != nil {
			s.remove(key, state)
		}
		s.adopt(key, state, held)
		return state.cp, state.err
	}
	select {
	case <-ctx.Done():
		return client.Checkpoint{}, &hawser.Error{Code: hawser.CodeCanceled, Op: "restore", Key: key.agent.String(), Err: ctx.Err()}
	case <-state.ready:
	}
	if state.err != nil || state.cp.State == nil { // the concurrent request that was filling this entry has failed
		return restore()
	}
	return state.cp, nil
}

// adopt makes an entry hold the node's memory for its state, unless the entry was removed meanwhile.
func (s *stateCache) adopt(key cacheKey, state *cacheEntry, held *reservation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.states[key] == state && held != nil {
		state.release = held.detach()
	}
}

// find returns or creates the entry for a state. It returns nil if the cache is full.
func (s *stateCache) find(key cacheKey, size, n int64) (state *cacheEntry, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state = s.states[key]; state == nil {
		if !s.evictLocked(size) {
			return nil, false
		}
		state, isNew = &cacheEntry{ready: make(chan struct{}), size: size}, true
		state.expiry = time.AfterFunc(cacheTTL, func() { s.remove(key, state) })
		if s.states == nil {
			s.states = map[cacheKey]*cacheEntry{}
		}
		s.states[key] = state
		s.bytes += size
	}
	state.used = time.Now()
	state.expiry.Reset(cacheTTL)
	if state.served += n; state.served >= size {
		s.removeLocked(key, state)
	}
	return state, isNew
}

// evictLocked evicts idle entries and reports whether size bytes fit. It keeps entries in use,
// because readers that evict each other would need a full restore for every range.
func (s *stateCache) evictLocked(size int64) bool {
	for key, state := range s.states {
		if s.fitsLocked(size) {
			break
		}
		select {
		case <-state.ready:
			if time.Since(state.used) > minCacheIdle {
				s.removeLocked(key, state)
			}
		default:
		}
	}
	return s.fitsLocked(size)
}

// evictIdle evicts all idle entries.
func (s *stateCache) evictIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.evictLocked(s.limit)
}

// fitsLocked reports whether a state fits into the cache. Every state fits into an empty cache.
func (s *stateCache) fitsLocked(size int64) bool { return s.bytes == 0 || s.bytes+size <= s.limit }

func (s *stateCache) remove(key cacheKey, state *cacheEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeLocked(key, state)
}

func (s *stateCache) removeLocked(key cacheKey, state *cacheEntry) {
	if s.states[key] == state {
		state.expiry.Stop()
		delete(s.states, key)
		s.bytes -= state.size
		if state.release != nil {
			state.release()
		}
	}
}

// clear empties the cache.
func (s *stateCache) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, state := range s.states {
		s.removeLocked(key, state)
	}
}

// restoreRange serves a Range request from the cache of restored states. It asks the node for the
// version's metadata every time, so that the node authorizes the caller and checks that the version
// still exists. It returns nil if the cache does not apply.
func (s *Server) restoreRange(ctx context.Context, in *restoreRequest) (*stateAnswer, error) {
	a := in.agent()
	v, err := s.find(ctx, a, in)
	n := min(in.Range.end, v.Size) - in.Range.first
	if err != nil || v.State != hawser.VersionLive || v.Size < minCachedSize || n == v.Size || !keepsRange(in.IfRange, v.Number) {
		return nil, nil //nolint:nilerr,nilnil // the caller falls back to a normal restore, which reports the error
	}
	out, err := s.answerState(a, v, in)
	if err != nil || out.unchanged || n <= 0 {
		return out, err
	}
	caller := sha256.Sum256(fmt.Append(nil, ctx.Value(credentialsKey{})))
	cp, err := s.rangeCache.read(ctx, cacheKey{a.ID(), v.Number, v.SHA256, caller}, v.Size, n, in.reservation, func() (client.Checkpoint, error) {
		whole := &restoreRequest{named: in.named, reading: in.reading, carrying: in.carrying, Version: v.Number}
		found, err := s.restoreFrom(ctx, whole, client.Checkpoint{}, false)
		if err != nil {
			return client.Checkpoint{}, err
		}
		return client.Checkpoint{State: found.state, Version: found.found, Revision: hawser.Revision(found.Revision)}, nil
	})
	if err != nil {
		return nil, err
	}
	if cp.Version.SHA256 != v.SHA256 {
		return nil, nil //nolint:nilnil // the version has other content now, because the cluster was restored from a backup
	}
	out.state, out.Revision = cp.State, uint64(cp.Revision)
	return out, nil
}
