// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// DefaultDelay is the time from a save to its verification. Versions that the agent saves during
// the delay are verified at the same time. The goal is to verify each new version within a minute,
// so the delay leaves 40 s for the work.
const DefaultDelay = 20 * time.Second

// View is the part of an *fsm.View that a Scrubber reads.
type View interface {
	GateView
	Info() fsm.Info
	Contents(limit int64) (*history.Contents, error)
	AgentsAfter(after hawser.AgentID, limit int) ([]hawser.AgentID, error)
	Sums(id hawser.AgentID, number uint64) (hawser.Version, []history.Sum, error)
	Version(id hawser.AgentID, number uint64) (hawser.Version, error)
	Impact(ctx context.Context, ref hawser.VersionRef, limit int) (affected []history.Affected, truncated bool, err error)
	Close() error
}

// Peers provides a Scrubber's calls to other nodes. Every call has a deadline.
type Peers interface {
	// Voters returns the IDs of the voters of the latest configuration. Leader returns the leader's
	// ID, or "" if it is unknown.
	Voters() []string
	Leader() string
	// Stored asks a node for a [Report] on its stored copy of a version.
	Stored(ctx context.Context, node string, version hawser.VersionRef) (Report, error)
	// Content fetches the keyframe or delta that a node stores at a position of a segment, and the
	// segment's change counter. Part fetches one part of a large keyframe or delta.
	Content(ctx context.Context, node string, segment uint64, position uint32) (record.Content, uint64, error)
	Part(ctx context.Context, node string, upload [16]byte, index uint32) ([]byte, error)
	// Suspect asks the leader to check a version.
	Suspect(ctx context.Context, leader string, version hawser.VersionRef) error
}

// Config configures a [Scrubber]. All fields except Delay, PositionFile and FS are required.
type Config struct {
	// Self is the node's id.
	Self string
	// View returns a view of the latest state.
	View func() (View, error)
	// Gate is the node's limit on concurrent rebuilds of large versions.
	Gate *Gate
	// Repair overwrites a stored keyframe or delta, and RepairPart overwrites one part of a large
	// one.
	Repair     func(history.Repair) error
	RepairPart func(r history.Repair, index uint32, data []byte) error
	Peers      Peers
	// Leads reports whether the node is the serving leader. Submit proposes a command.
	Leads  func() bool
	Submit func(context.Context, fsm.Command) (fsm.Result, error)
	// Halt stops the node when its data are damaged beyond repair.
	Halt   halt.Func
	Logger *slog.Logger
	// Delay overrides [DefaultDelay].
	Delay time.Duration
	// PositionFile is the file in FS that lets the verification of all versions resume after a restart.
	// If it is empty, each start begins with the first agent.
	PositionFile string
	FS           disk.FS
}

// Scrubber verifies a node's stored versions. Create one with [New].
type Scrubber struct {
	cfg      Config
	queue    *taskQueue
	suspects suspects
	stop     context.CancelFunc
	done     sync.WaitGroup
	counts   counts
	// saved is the time of the last applied save, in Unix nanoseconds.
	saved atomic.Int64
	// inspecting is a lock (capacity 1) that serialises Inspect calls.
	inspecting chan struct{}

	// Only the verification loop uses the following fields.

	recent walk
	pass   walk
	// stored is the position of pass in the file, as of the time storedAt.
	stored   position
	storedAt time.Time
}

type counts struct{ verified, bad, repaired atomic.Int64 }

// Stats holds a Scrubber's counters.
type Stats struct {
	// Verified counts the versions verified successfully since the node started.
	Verified int64
	// Bad counts the versions that this node marked as bad while it was the leader. Repaired counts
	// the keyframes and deltas that it replaced with another voter's copy.
	Bad, Repaired int64
	// Pending is the number of agents with new versions to verify. Behind is the time by which the
	// first of them is overdue.
	Pending int
	Behind  time.Duration
	// Suspects is the number of versions that failed verification and whose cause of failure is not
	// known yet.
	Suspects int
}

// New returns a Scrubber. Until Start is called, it only records applied entries.
func New(cfg Config) *Scrubber {
	cfg.Delay = cmp.Or(cfg.Delay, DefaultDelay)
	return &Scrubber{cfg: cfg, queue: newTaskQueue(cfg.Delay), inspecting: make(chan struct{}, 1)}
}

// Start starts the loops, which also verify the versions saved shortly before the start.
func (s *Scrubber) Start() {
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.recent.begin()
	s.pass.ended = time.Now().Add(firstPass - passInterval)
	s.done.Go(func() { s.run(ctx, s.step) })
	s.done.Go(func() { s.run(ctx, s.suspect) })
}

// Close stops the loops and waits for them. It may be called without Start.
func (s *Scrubber) Close() {
	if s.stop != nil {
		s.stop()
	}
	s.done.Wait()
}

// OnApplied queues the versions that the applied entries created. It never blocks. It includes
// rollbacks and forks, because they may copy a version that has not been verified yet.
func (s *Scrubber) OnApplied(applied []fsm.Applied) {
	now := time.Now()
	for _, a := range applied {
		for i := range a.Results {
			s.queueVersions(&a.Results[i], now)
		}
	}
}

// queueVersions queues the versions that one command created.
func (s *Scrubber) queueVersions(command *fsm.Result, now time.Time) {
	parts := command.Saves
	for _, e := range command.Events {
		if e.Kind != hawser.EventVersionSaved {
			continue
		}
		r := command
		if len(parts) > 0 { // the parts of a SaveAll have the order of its events
			r, parts = &parts[0], parts[1:]
		}
		s.saved.Store(now.UnixNano())
		switch {
		case r.Version.Agent != e.Name || r.Version.Number != e.Number || r.Place == (table.Place{}):
			s.queue.add(e.Name, e.Number, now)
		case !isVerifiedKeyframe(r) || s.queue.has(e.Name): // a task covers consecutive versions
			s.queue.addShort(e.Name, e.Number, shortOf(r), now)
		}
	}
}

// isVerifiedKeyframe reports whether the version that r created is an inline keyframe from a save. The
// node that received the save has checked its hash, and the log's checksums have covered it since.
//
// A keyframe in parts does not qualify. Its hash was checked on the bytes of the last attempt, but the
// stored parts may come from an earlier attempt, and the state machine compares only their CRCs.
func isVerifiedKeyframe(r *fsm.Result) bool {
	return r.Chain.Deltas == 0 && r.Version.Origin == (hawser.VersionRef{}) && r.Version.StoredSize <= record.MaxInline
}

// shortOf returns the location and hash of a version that the command with result r created, so
// that the scrubber need not look up the version's record (see [short]). It returns the zero value
// if the lookup is needed.
func shortOf(r *fsm.Result) short {
	v := &r.Version
	if r.Chain.Deltas != int(r.Place.Position) || v.Size > Large || max(r.Chain.Keyframe, v.StoredSize) > record.MaxInline {
		return short{}
	}
	return short{at: r.Place, sha: v.SHA256}
}

// Stats returns numbers about the Scrubber.
func (s *Scrubber) Stats() Stats {
	st := Stats{
		Verified: s.counts.verified.Load(), Bad: s.counts.bad.Load(), Repaired: s.counts.repaired.Load(),
		Suspects: s.suspects.len(),
	}
	st.Pending, st.Behind = s.queue.waiting(time.Now())
	return st
}

const (
	// idlePause is the pause of a loop that has nothing to do.
	idlePause = time.Second
	// newVersions is the max number of an agent's new versions that the scrubber verifies at once,
	// starting from the newest. If the agent has saved more since the last verification, the
	// periodic verification of all versions covers the rest.
	newVersions = 8
	// maxRate limits the bytes per second that the scrubber reads and rebuilds.
	maxRate = 64 << 20
	// stepTime and stepTasks limit the scrubber's work between two pauses, by time and by number of
	// agents. With a pause after each agent, a node could verify at most a thousand agents per
	// second.
	stepTime  = time.Millisecond
	stepTasks = 256
)

// run calls step repeatedly. It pauses for the duration that step returns, which bounds its CPU
// usage.
func (s *Scrubber) run(ctx context.Context, step func(context.Context) time.Duration) {
	for {
		timer := time.NewTimer(step(ctx))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		}
	}
}

// suspect investigates one version that failed verification, and returns the pause before the next
// investigation. It runs in its own loop, because it may wait for other nodes.
func (s *Scrubber) suspect(ctx context.Context) time.Duration {
	start := time.Now()
	version, ok := s.suspects.next(start)
	if !ok {
		s.pruneOversized()
		return min(idlePause, s.cfg.Delay)
	}
	s.investigate(ctx, version)
	return min(idlePause, time.Since(start))
}

// pruneOversized ends the reports about oversized versions that were removed.
func (s *Scrubber) pruneOversized() {
	if len(s.cfg.Gate.Oversized()) == 0 {
		return
	}
	s.handleError("check oversized versions", s.view(func(v View) error {
		s.cfg.Gate.forgetRemoved(v)
		return nil
	}))
}

// step does the most urgent verification and returns the pause before the next step.
func (s *Scrubber) step(ctx context.Context) time.Duration {
	start := time.Now()
	if t, ok := s.queue.next(start); ok {
		share, done := s.catchUpFactor(start, headPauseFactor(start.Sub(t.due))), work{}
		s.handleError("verify new versions", s.view(func(v View) error { return s.verifyDue(ctx, v, t, start, &done) }))
		return pauseAfter(time.Since(start), done, share)
	}
	if s.queue.takeMissed() {
		s.recent.begin()
	}
	if s.recent.running {
		s.queueRecent()
		return pauseAfter(time.Since(start), work{}, s.catchUpFactor(start, passPauseFactor))
	}
	if s.pass.running || start.Sub(s.pass.ended) >= passInterval {
		done := s.passStep(ctx, start)
		return pauseAfter(time.Since(start), done, passPauseFactor)
	}
	return min(idlePause, s.cfg.Delay)
}

// catchUpFactor returns the pause after work on new versions, as a multiple of the time taken. If a
// burst of saves has left a long backlog and has ended, the scrubber may use half a core. Otherwise
// catchUpFactor returns usual.
func (s *Scrubber) catchUpFactor(now time.Time, usual int) int {
	saved := s.saved.Load()
	if saved == 0 || now.Sub(time.Unix(0, saved)) < idlePause {
		return usual
	}
	if pending, _ := s.queue.waiting(now); s.recent.running || pending > maxQueuedTasks/4 {
		return 1
	}
	return usual
}

// headPauseFactor returns the pause after verifying new versions, as a multiple of the time taken. It
// allows a tenth of a core, or a third if the versions are long overdue.
func headPauseFactor(behind time.Duration) int {
	if behind > DefaultDelay/2 {
		return 2
	}
	return 9
}

// work is the cost of one step of verification: the bytes that the step processed, and the time
// that it waited for other rebuilds of large versions.
type work struct {
	bytes  int64
	waited time.Duration
}

// pauseAfter returns how long the scrubber pauses after one step of verification. took is the
// step's duration, including any wait for other rebuilds of large versions.
func pauseAfter(took time.Duration, done work, share int) time.Duration {
	took -= done.waited
	byRate := time.Duration(done.bytes)*time.Second/maxRate - took
	return max(time.Duration(share)*took, byRate, time.Millisecond)
}

// verifyDue verifies the agent versions in t, and then other queued versions that were due at the
// time start, until it has done enough work for one step of the scrubber. It adds the cost of that
// work to done.
func (s *Scrubber) verifyDue(ctx context.Context, v View, t task, start time.Time, done *work) error {
	var contents *history.Contents // opened when the first version is verified without its version record
	for n, ok := 1, true; ok; n++ {
		if contents == nil && len(t.shorts) > 0 {
			var err error
			if contents, err = v.Contents(Large); err != nil {
				return err
			}
		}
		if t.matches(contents, done) {
			s.counts.verified.Add(int64(len(t.shorts)))
		} else {
			s.verify(ctx, t, done) // verify opens its own view, because the queued versions may be newer than the view v
		}
		if n == stepTasks || time.Since(start) >= stepTime {
			break
		}
		t, ok = s.queue.next(start)
	}
	if contents == nil {
		return nil
	}
	return contents.Close()
}

// first returns the lowest version number that the task verifies.
func (t task) first() uint64 { return max(t.from, t.to-min(t.to, newVersions-1)) }

// matches reports whether every version in t matches its hash when it is rebuilt from the location
// that t recorded. It returns false if t has no location for some version (see [short]), because
// that version needs a lookup of its record. It adds the cost of the work to done.
func (t task) matches(contents *history.Contents, done *work) bool {
	if uint64(len(t.shorts)) != t.to-t.first()+1 {
		return false
	}
	for _, v := range t.shorts {
		bytes, ok := contents.Match(v.at, v.sha)
		if done.bytes += bytes; !ok {
			return false
		}
	}
	return true
}

// verify verifies the newest versions in t by looking up their version records, and adds the cost
// of the work to done. It queues the versions that fail for further investigation.
func (s *Scrubber) verify(ctx context.Context, t task, done *work) {
	err := s.view(func(v View) error {
		_, waited, err := s.cfg.Gate.Verify(ctx, v, t.agent, t.first(), t.to, func(found history.Verdict) bool {
			done.bytes += found.Bytes
			s.found(found)
			return true
		})
		done.waited += waited
		return err
	})
	s.handleError("verify new versions", err)
}

func (s *Scrubber) found(v history.Verdict) {
	if v.Err == nil {
		s.counts.verified.Add(1)
		return
	}
	if isMemoryError(v.Err) { // the gate has recorded the version
		return
	}
	version := hawser.VersionRef{Agent: v.Version.Agent, Number: v.Version.Number}
	if s.suspects.add(version, time.Now()) {
		s.cfg.Logger.Error("a stored version failed verification; comparing it with the other voters' copies", "version", version, "error", v.Err)
	}
}

// view opens a view, passes it to use, and closes it.
func (s *Scrubber) view(use func(View) error) error {
	v, err := s.cfg.View()
	if err != nil {
		return err
	}
	err = use(v)
	if closeErr := v.Close(); err == nil {
		err = closeErr
	}
	return err
}

// handleError handles an error of the store. It ignores errors for versions that were removed.
func (s *Scrubber) handleError(doing string, err error) {
	_, damaged := errors.AsType[*halt.Error](err)
	switch {
	case err == nil, errors.Is(err, hawser.ErrNotFound), errors.Is(err, hawser.ErrVersionGone), errors.Is(err, hawser.ErrUnavailable),
		errors.Is(err, context.Canceled): // canceled by Close
	case damaged:
		s.cfg.Halt(err)
	default:
		s.cfg.Logger.Warn("scrubbing failed", "doing", doing, "error", err)
	}
}
