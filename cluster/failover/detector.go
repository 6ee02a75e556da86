// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package failover

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// The detector checks the leader every checkInterval, and every retryInterval while it suspects
	// the leader. Once the suspicion has lasted for slowRetryAfter, it checks every
	// slowRetryInterval.
	checkInterval     = 50 * time.Millisecond
	retryInterval     = 20 * time.Millisecond
	slowRetryInterval = 200 * time.Millisecond
	slowRetryAfter    = time.Second
	// minRetryInterval is the delay after the first poll of the other voters. It doubles up to
	// retryInterval, because the voters notice a killed leader within milliseconds of each other.
	minRetryInterval = 2 * time.Millisecond
	// aloneInterval replaces checkInterval while the only node of a cluster (see Config.Alone) is
	// the leader.
	aloneInterval = 5 * time.Second
	// pingDelayWindow is the time for which the detector remembers that pings were delayed.
	pingDelayWindow = 4 * time.Second
	// askTimeout is the timeout for polling the other voters, in addition to two round trips.
	askTimeout = 100 * time.Millisecond
	// maxRoundTrip is the longest supported round trip. It applies until gossip has measured one.
	maxRoundTrip = 200 * time.Millisecond
)

// Config configures a [Detector]. All functions are required, and are called
// from several goroutines.
type Config struct {
	Self string
	// Alone means that the cluster has no other node. While this node is the leader, the detector
	// then runs its checks less often.
	Alone bool
	// Changed signals that Standing may return a new term, leader or role. The detector then need
	// not poll while the leader is healthy. If Changed is nil, the detector always polls.
	Changed <-chan struct{}
	// These functions return this node's Raft status, its last log entry, and the voters of its
	// latest configuration.
	Standing  func() consensus.ElectionState
	LastEntry func() (term, index uint64)
	Voters    func() []string
	// Fetching reports whether the node is fetching another node's state.
	Fetching func() bool
	// Liveness returns a node's state according to gossip.
	Liveness func(id string) policy.Liveness
	// Answered returns the fraction of recent gossip probes that a live node has answered.
	Answered func(id string) float64
	// Quiet returns the age of a node's last gossip packet, or 0 if none has arrived.
	Quiet func(id string) time.Duration
	// RoundTrip returns the longest round trip to a live voter, or 0 if it is unknown.
	RoundTrip func() time.Duration
	// Resumed returns the time at which this process last continued after a pause, or the zero time.
	Resumed func() time.Time
	// Dial opens a liveness connection to a node. Refused reports whether a Dial error means that
	// no process is listening.
	Dial    func(ctx context.Context, id string) (LivenessConn, error)
	Refused func(error) bool
	// Ping returns nil when the process of a node answers.
	Ping func(ctx context.Context, id string) error
	// Ask asks a voter about the leader of a term.
	Ask func(ctx context.Context, voter, leader string, term uint64) (policy.Answer, error)
	// Campaign starts a Raft election if this node is a follower in the given term.
	Campaign func(ctx context.Context, term uint64) error
	Logger   *slog.Logger
}

// Detector monitors the leader. It is safe for concurrent use.
type Detector struct {
	cfg   Config
	tasks async.Group
	// wake signals that the liveness connection's state has changed. It has capacity 1.
	wake chan struct{}

	// Only the loop uses the following fields.
	watched   target
	closeConn context.CancelFunc // stops maintaining the liveness connection
	since     time.Time          // when this node began to suspect the leader, or zero
	agreed    time.Time          // when a majority began to agree that the leader is dead, or zero
	jitter    float64
	stage     policy.Move // the last policy.Move that was logged

	mu             sync.Mutex
	connState      policy.ConnState // state of the connection to the current target
	of             target
	mute           time.Time // when the first of the currently unanswered pings was sent, or zero
	faltered       time.Time // when pings were last delayed too long, or zero
	pinging        bool
	attempted      time.Time
	notes          []string
	campaignReason string // reason for the last campaign
}

// target identifies the leader that the detector monitors, and that leader's term.
type target struct {
	leader string
	term   uint64
}

// New starts a Detector.
func New(cfg Config) *Detector {
	d := &Detector{cfg: cfg, wake: make(chan struct{}, 1)}
	d.tasks.Go(d.run)
	return d
}

// Close stops the Detector and waits for its goroutines. It may be called more than once.
func (d *Detector) Close() { d.tasks.Close() }

// Notes describes the problems observed with the leader, and why the node takes no further action.
func (d *Detector) Notes() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.notes
}

// CampaignReason returns the reason why this node campaigned in the last few seconds, or "" if it did not.
func (d *Detector) CampaignReason() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.attempted) > pingDelayWindow {
		return ""
	}
	return d.campaignReason
}

// Answer returns this node's reply to a node that suspects the given leader of the given term.
func (d *Detector) Answer(leader string, term uint64) policy.Answer {
	e := d.electorate(d.cfg.Standing())
	if e.Leader == leader && e.Term == term && e.Gossip == policy.Alive && e.Poor() && !e.Falters {
		d.shareSuspicion(target{leader, term})
		e.Falters = true
	}
	suspects, reason := e.Agrees(leader, term)
	return policy.Answer{
		Voter: d.cfg.Self, Term: e.Term, Suspects: suspects, Reason: reason, Log: d.log(), MayLead: e.MayLead(), Stands: e.Stands(),
	}
}

// shareSuspicion counts another voter's suspicion like a delayed ping. On a lossy network, this node's
// connection can work for seconds without a stall. It then has the longer log, so it must campaign itself.
func (d *Detector) shareSuspicion(of target) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.of == of {
		d.faltered = time.Now()
		d.signal()
	}
}

func (d *Detector) run(ctx context.Context) {
	defer func() { d.follow(ctx, target{}) }()
	for {
		timer := time.NewTimer(d.check(ctx))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-d.wake:
			timer.Stop()
		case <-d.cfg.Changed:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// check makes and executes one decision, and returns the delay before the next check.
func (d *Detector) check(ctx context.Context) time.Duration {
	standing := d.cfg.Standing()
	d.follow(ctx, target{standing.Leader, standing.Term})
	e := d.electorate(standing)
	d.pingIfDoubtful(ctx, e.LeaderView)
	election := policy.Elect(e)
	if election.Move == policy.Ask {
		e.Answers, e.RoundTrip = d.ask(ctx, e)
		e.Log, e.Asked = d.log(), true
		e.Agreed, e.Jitter = d.agreedFor(), d.jitter
		election = policy.Elect(e)
	}
	d.record(e, election)
	if election.Move == policy.Campaign {
		d.campaign(ctx, e)
	}
	if d.cfg.Alone && standing.Leader == d.cfg.Self {
		return aloneInterval
	}
	if calm := calmFor(e.LeaderView); calm > checkInterval && d.cfg.Changed != nil {
		return calm
	}
	return d.nextDelay(e.Asked, election)
}

// calmFor returns how long the detector can skip its checks, because none of them could find a
// reason to ping or suspect the leader. A change of the election state or of the liveness
// connection could give such a reason sooner, but both changes wake the detector.
func calmFor(s policy.LeaderView) time.Duration {
	switch {
	case s.Role == policy.Leader:
		return pingAfter
	case s.Role == policy.Follower && s.Heard && s.Line == policy.ConnUp && s.Gossip == policy.Alive && s.Answered >= policy.WellAnswered:
		return pingAfter - s.Silent
	}
	return 0
}

// electorate collects the inputs of the election decision that are available without polling other
// nodes.
func (d *Detector) electorate(s consensus.ElectionState) policy.ElectionInput {
	e := policy.ElectionInput{Voters: d.cfg.Voters(), Fetching: d.cfg.Fetching(), Appending: s.Appending}
	e.Self, e.Leader, e.Term = d.cfg.Self, s.Leader, s.Term
	switch {
	case s.Leads:
		e.Role = policy.Leader
	case s.Candidate:
		e.Role = policy.Candidate
	}
	if e.Heard = !s.Contact.IsZero(); e.Heard {
		e.Silent = time.Since(s.Contact)
	}
	faltersAfter := policy.FaltersAfter
	if e.Leader != "" && e.Leader != e.Self {
		faltersAfter += 2 * d.cfg.RoundTrip()
		e.Quiet = d.cfg.Quiet(e.Leader)
		switch e.Gossip = d.cfg.Liveness(e.Leader); e.Gossip {
		case policy.Alive:
			e.Answered, e.OthersAnswer = d.cfg.Answered(e.Leader), d.othersAnswer(e)
		case policy.Dead: // on a lossy network, some of its heartbeats may still arrive
			e.Answered, e.OthersAnswer = 0, d.othersAnswer(e)
		case policy.Left, policy.Suspect, policy.Unknown:
		}
	}
	running := time.Since(d.cfg.Resumed())
	e.WasPaused = running < pingDelayWindow
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.of == (target{s.Leader, s.Term}) {
		e.Line = d.connState
		if !d.mute.IsZero() {
			e.Mute = min(time.Since(d.mute), running) // the answer may have been waiting during the pause
		}
		if e.Mute > faltersAfter {
			d.faltered = time.Now()
		}
		e.Falters = !d.faltered.IsZero() && time.Since(d.faltered) < pingDelayWindow
	}
	if e.Attempted = !d.attempted.IsZero(); e.Attempted {
		e.SinceAttempt = time.Since(d.attempted)
	}
	return e
}

// othersAnswer reports whether a quorum is well connected without the leader. It counts this node
// and the voters that reliably answer its gossip probes.
func (d *Detector) othersAnswer(e policy.ElectionInput) bool {
	well := 1
	for _, v := range e.Voters {
		if v != e.Self && v != e.Leader && d.cfg.Liveness(v) == policy.Alive && d.cfg.Answered(v) >= policy.WellAnswered {
			well++
		}
	}
	return e.Majority(well)
}

func (d *Detector) log() policy.Log {
	term, index := d.cfg.LastEntry()
	return policy.Log{Term: term, Index: index}
}

func (d *Detector) agreedFor() time.Duration {
	if d.agreed.IsZero() {
		return 0
	}
	return time.Since(d.agreed)
}

// ask polls the other voters, except the leader. A voter that does not answer counts as
// disagreeing. slowest is the time that the last answer took.
func (d *Detector) ask(ctx context.Context, e policy.ElectionInput) (answers []policy.Answer, slowest time.Duration) {
	began := time.Now()
	timeout := askTimeout + 2*cmp.Or(d.cfg.RoundTrip(), maxRoundTrip)
	for a := range async.PollEach(ctx, timeout, async.Except(e.Voters, e.Self, e.Leader), func(ctx context.Context, voter string) (policy.Answer, error) {
		return d.cfg.Ask(ctx, voter, e.Leader, e.Term)
	}) {
		if a.Err == nil {
			a.Value.Voter = a.Node
			answers = append(answers, a.Value)
			slowest = time.Since(began)
		}
	}
	return answers, slowest
}

// record tracks how long this node has suspected the leader and how long a majority has agreed. It
// also logs each escalation and updates the notes.
func (d *Detector) record(e policy.ElectionInput, election policy.Election) {
	now := time.Now()
	if suspects, _ := e.Suspects(); !suspects {
		d.since, d.stage = time.Time{}, policy.Stay
	} else if d.since.IsZero() {
		d.since = now
	}
	switch {
	case !election.Agreed:
		d.agreed = time.Time{}
	case d.agreed.IsZero():
		d.agreed, d.jitter = now, rand.Float64()
	}
	if election.Move > d.stage {
		d.stage = election.Move
		d.cfg.Logger.Info("the leader is unknown or suspected to have failed", "leader", e.Leader, "term", e.Term, "notes", election.Notes)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.notes = election.Notes
}

func (d *Detector) campaign(ctx context.Context, e policy.ElectionInput) {
	d.mu.Lock()
	d.attempted, d.campaignReason = time.Now(), strings.Join(d.notes, "; ")
	d.mu.Unlock()
	if err := d.cfg.Campaign(ctx, e.Term); err != nil {
		d.cfg.Logger.Warn("failed to start an election", "term", e.Term, "error", err)
		return
	}
	d.cfg.Logger.Info("starting an election", "against", e.Leader, "term", e.Term)
}

func (d *Detector) nextDelay(asked bool, election policy.Election) time.Duration {
	switch {
	case election.Move == policy.Yield:
		return min(election.After, retryInterval)
	case !asked:
		return checkInterval
	case !d.since.IsZero() && time.Since(d.since) > slowRetryAfter:
		return slowRetryInterval
	case !d.since.IsZero():
		return min(max(time.Since(d.since), minRetryInterval), retryInterval)
	}
	return retryInterval
}
