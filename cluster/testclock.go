// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// testClockFile is the file in the data directory that holds a test clock's offset, as the text
	// of a time.Duration.
	testClockFile = "test-clock"
	// maxTestOffset limits the sum of all advances, so that the cluster's time cannot overflow.
	maxTestOffset = 50 * 365 * 24 * time.Hour
	opAdvance     = "advance clock"
)

var errNotReadyToAdvance error = &hawser.Error{Code: hawser.CodeUnavailable, Op: opAdvance, Msg: "the node is starting or stopping; retry"}

// testClock is a wall clock that runs ahead of the system's clock by an offset. The offset is
// stored, so the clock also runs while the node is down. It is safe for concurrent use.
type testClock struct {
	path   string
	offset atomic.Int64 // a time.Duration

	mu     sync.Mutex    // serializes changes of offset, and guards jumped
	jumped chan struct{} // closed and replaced after each advance
}

// Now returns the system's time plus the offset.
func (c *testClock) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

// nextJump returns a channel that the next advance closes. It returns nil if c is nil.
func (c *testClock) nextJump() <-chan struct{} {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jumped
}

// announceJump wakes the receivers of nextJump.
func (c *testClock) announceJump() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.jumped)
	c.jumped = make(chan struct{})
}

// TestClock returns a function that reads the node's test clock, or nil if the node has none.
func (n *Node) TestClock() func() time.Time {
	if n.testClock == nil {
		return nil
	}
	return n.testClock.Now
}

// openTestClock replaces the node's wall clock with a test clock, if the configuration asks for one.
func (n *Node) openTestClock() error {
	c := &testClock{path: filepath.Join(n.dir.Path(), testClockFile), jumped: make(chan struct{})}
	text, err := disk.ReadFile(n.dir.FS(), c.path)
	if !n.cfg.Tuning.TestClock {
		if err == nil {
			return fmt.Errorf("test clock: %s belongs to a node with a test clock, so its time may be far ahead; use another data directory", n.dir.Path())
		}
		return nil
	}
	n.testClock, n.cfg.Tuning.Wall = c, c
	if errors.Is(err, fs.ErrNotExist) {
		if !n.dir.Node().State().ClusterID.IsZero() {
			return fmt.Errorf("test clock: %s holds a cluster that was created without a test clock; use \"hawser dev --test-clock\"", n.dir.Path())
		}
		text = []byte(time.Duration(0).String())
		err = disk.WriteFile(n.dir.FS(), c.path, text)
	}
	if err != nil {
		return fmt.Errorf("test clock: %w", err)
	}
	offset, err := time.ParseDuration(string(text))
	if err != nil || offset < 0 || offset > maxTestOffset {
		return fmt.Errorf("test clock: %s is damaged; start a new node", c.path)
	}
	c.offset.Store(int64(offset))
	return nil
}

// checkAdvance returns an error unless the node can move its clock by the given duration.
func (n *Node) checkAdvance(by time.Duration) error {
	switch {
	case n.testClock == nil:
		return hawser.Errorf(hawser.CodeRefused, opAdvance, "", `this node has no test clock; start a temporary node with "hawser dev --test-clock"`)
	case !n.built.Load():
		return errNotReadyToAdvance
	case len(n.configuredMembers()) > 1:
		return hawser.Errorf(hawser.CodeRefused, opAdvance, "", "a test clock requires a single node, but other nodes have joined; remove them")
	case by < 0:
		return hawser.Errorf(hawser.CodeInvalid, opAdvance, "", "the duration %v is negative, but the cluster's time never goes back", by)
	case n.proposer.ReadyTerm() == 0:
		return errNotReadyToAdvance
	}
	return nil
}

// AdvanceClock moves a test clock forward at once, commits the new time, and wakes the leader's jobs. The
// error matches hawser.ErrRefused if the node has no test clock.
func (n *Node) AdvanceClock(ctx context.Context, by time.Duration) error {
	if err := n.checkAdvance(by); err != nil || by == 0 {
		return err
	}
	if err := n.raiseClock(by); err != nil {
		return err
	}
	defer n.testClock.announceJump()
	// Every entry carries the time. A RaiseLevel to level 0 changes nothing else.
	if _, err := n.proposer.Submit(ctx, &fsm.RaiseLevel{}); err != nil {
		return hawser.Errorf(hawser.CodeOutcomeUnknown, opAdvance, "", "the clock has advanced, but the new time may not be committed yet (%v); do not repeat the advance", err)
	}
	return nil
}

// raiseClock stores the new offset, and then moves the wall clock and the cluster's clock forward.
func (n *Node) raiseClock(by time.Duration) error {
	c := n.testClock
	c.mu.Lock()
	defer c.mu.Unlock()
	offset := time.Duration(c.offset.Load())
	if by > maxTestOffset-offset {
		return hawser.Errorf(hawser.CodeInvalid, opAdvance, "", "the duration is too long: all advances together may not exceed 50 years")
	}
	if err := disk.WriteFile(n.dir.FS(), c.path, []byte((offset + by).String())); err != nil {
		n.halt(&halt.Error{Reason: halt.Directory, Where: c.path, Err: err})
		return hawser.Errorf(hawser.CodeOutcomeUnknown, opAdvance, "", "failed to store the clock's offset, so the node stops: %v", err)
	}
	// The cluster's clock only slews toward the wall clock, and may be slightly ahead of it.
	n.clock.Raise(time.Unix(0, n.clock.Stamp()).Add(by))
	c.offset.Add(int64(by))
	n.clock.Raise(c.Now())
	return nil
}
