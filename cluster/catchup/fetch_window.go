// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// maxWindow is the max number of files that are fetched at once.
	maxWindow = 32
	// slowWait is the wait for a chunk above which fewer files are fetched at once. On a thin link,
	// more files would only delay each other.
	slowWait = stallTimeout / 10
)

// transfer is the fetch of one file.
type transfer struct {
	manifest *Manifest
	file     *File
	stall    *sharedStall
	// chunks counts the chunks received, and longestWait is the longest time between two of them.
	chunks      int
	longestWait time.Duration
	err         error
}

// nextWindow returns the number of files to fetch at once after t has finished.
func (t *transfer) nextWindow(window int) int {
	switch {
	case t.chunks == 0: // the file was on disk, which shows nothing about the link
		return window
	case t.longestWait > slowWait:
		return max(window/2, 1)
	}
	return min(window+1, maxWindow)
}

// fetchFiles fetches all files of m. It begins with one file, and doubles the number of files in
// flight with each round trip. After the first error, it cancels and waits for the other files.
func (f *fetcher) fetchFiles(ctx context.Context, m *Manifest) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := newSharedStall(cancel)
	f.setProgress(Progress{Source: m.Source, Index: m.Meta.Index, Total: m.Bytes()})
	finished := make(chan *transfer)
	var failure error
	for next, inFlight, window := 0, 0, 1; ; {
		for failure == nil && next < len(m.Files) && inFlight < window {
			t := &transfer{manifest: m, file: &m.Files[next], stall: stall}
			next++
			inFlight++
			go func() {
				t.err = f.fetchFile(ctx, t)
				finished <- t
			}()
		}
		if inFlight == 0 {
			return failure
		}
		t := <-finished
		inFlight--
		window = t.nextWindow(window)
		if t.err != nil && failure == nil {
			failure = fmt.Errorf("fetch %s of checkpoint at %d from %s: %w", t.file.Name, m.Meta.Index, m.Source, t.err)
			cancel(nil)
		}
	}
}

// sharedStall ends a fetch if none of its transfers receives data for stallTimeout. One transfer may
// wait longer, because the transfers share the link. The timer runs only while a transfer reads from
// the source, so the time to verify files on disk does not count.
type sharedStall struct {
	mu      sync.Mutex
	timer   *time.Timer
	readers int
}

func newSharedStall(cancel context.CancelCauseFunc) *sharedStall {
	timer := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no data received for %v", stallTimeout)) })
	timer.Stop()
	return &sharedStall{timer: timer}
}

// beginRead starts the timer, unless it is running. The caller must call endRead.
func (s *sharedStall) beginRead() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers++
	if s.readers == 1 {
		s.timer.Reset(stallTimeout)
	}
}

// received restarts the timer. It is called between beginRead and endRead.
func (s *sharedStall) received() { s.timer.Reset(stallTimeout) }

func (s *sharedStall) endRead() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers--
	if s.readers == 0 {
		s.timer.Stop()
	}
}
