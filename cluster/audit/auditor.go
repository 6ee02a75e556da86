// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/lead"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/loop"
	"github.com/hawserdb/hawser/internal/poll"
	"github.com/hawserdb/hawser/internal/sleep"
)

const (
	// auditEvery is the time between two audits while there are writes.
	auditEvery = time.Second
	// askTime bounds the questions to all voters.
	askTime = 2 * time.Second
	// again is the pause before voters are asked again.
	again = 100 * time.Millisecond
	// insistences is how often a node that does not answer is told.
	insistences = 60
)

// Peers is how an Auditor asks the other nodes.
type Peers interface {
	// Voters returns the ids of the voters of the latest configuration.
	Voters() []string
	// Compare tells a node what this one has, and returns what the node has
	// after the same entry; known is false if it cannot tell, or not yet.
	Compare(ctx context.Context, node string, own fsm.Mark) (digest uint64, known bool, err error)
}

// Config configures an [Auditor]. All fields but Every are required.
type Config struct {
	// Self is the node's id.
	Self string
	// Marks are those of the machine.
	Marks func() (fsm.Marks, error)
	Peers Peers
	// Halt stops the node when its state is not what a majority has.
	Halt   halt.Func
	Logger *slog.Logger
}

// Auditor compares the state of a node with that of the others. Make one with
// [New]. Safe for concurrent use.
type Auditor struct {
	cfg   Config
	tasks loop.Group
	// wake has capacity 1: there is something to inquire into.
	wake chan struct{}
	// held has the reason for refusing writes, nil while they are taken.
	held atomic.Pointer[error]
	// insisting holds the nodes that somebody insists on telling.
	insisting sync.Map

	mu    sync.Mutex
	marks marks
	// suspect is the entry after which somebody had another digest, 0 for none.
	// After the entry sound a majority had what this node has.
	suspect, sound uint64
	// adopted is the last entry of a state that was taken over from another replica, and
	// that nobody else has confirmed since; 0 for none. Confirmations counts the times in
	// a row that nobody could contradict it.
	adopted       uint64
	confirmations int
}

// New returns an Auditor that notes what is applied, and compares, from now on;
// it asks others once it is started.
func New(cfg Config) (*Auditor, error) {
	a := &Auditor{cfg: cfg, wake: make(chan struct{}, 1)}
	return a, a.reset(false)
}

// Start starts the loops.
func (a *Auditor) Start() {
	a.tasks.Go(a.inquire)
	a.tasks.Every(auditEvery, a.confirm)
}

// Close ends the loops and joins them. It may be called without Start.
func (a *Auditor) Close() { a.tasks.Close() }

// OnApplied takes in what the machine has applied. It never waits.
func (a *Auditor) OnApplied(applied []fsm.Applied) {
	for i := range applied {
		for _, c := range applied[i].Commands {
			if said, ok := c.(*fsm.Audit); ok {
				a.audited(said.Mark, fsm.Mark{Index: applied[i].Index, Digest: applied[i].Digest})
			}
		}
	}
}

// audited compares what the leader said of an earlier audit, and notes what
// this node has at this one.
func (a *Auditor) audited(said, own fsm.Mark) {
	if _, _, differs := a.compare(said); differs {
		a.hold(said.Index)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.marks.add(own)
}

// Compare takes what another node has after an entry, and returns what this one
// has; known is false if it cannot tell, not yet, or has it from another one. If the
// two differ this node asks the others too. One node alone does not keep it from taking
// writes.
func (a *Auditor) Compare(node string, other fsm.Mark) (digest uint64, known bool) {
	digest, known, differs := a.compare(other)
	if differs {
		a.cfg.Logger.Error("a replica differs", "entry", other.Index, "node", node, "digest", hex(other.Digest), "own", hex(digest))
	}
	if !a.votes() {
		return 0, false
	}
	return digest, known
}

// votes reports whether what this node has is its own doing, or was confirmed.
func (a *Auditor) votes() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.adopted == 0
}

// compare notes a difference, unless this node was found to be right there.
func (a *Auditor) compare(other fsm.Mark) (digest uint64, known, differs bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	digest, known = a.marks.at(other.Index)
	if !known || digest == other.Digest || other.Index <= a.sound || other.Index == a.suspect {
		return digest, known, false
	}
	a.suspect = other.Index
	select {
	case a.wake <- struct{}{}:
	default:
	}
	return digest, known, true
}

// OnSwapped takes in that the machine's state was replaced: what it is now has
// the past of whoever it came from, so that this node would only repeat what that one
// says. It has no vote until others have confirmed the state.
func (a *Auditor) OnSwapped() error { return a.reset(true) }

func (a *Auditor) reset(adopted bool) error {
	own, err := a.cfg.Marks()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.marks, a.suspect, a.sound = nil, 0, 0
	a.held.Store(nil)
	a.adopted, a.confirmations = 0, 0
	if adopted {
		a.adopted = own.Applied.Index
	}
	if own.Audited.Index != 0 {
		a.marks.add(own.Audited)
	}
	return nil
}

// Held returns why writes are to be refused: replicas differ, and this node
// does not know yet whether it is one of the majority. It is nil otherwise.
func (a *Auditor) Held() error {
	if err := a.held.Load(); err != nil {
		return *err
	}
	return nil
}

// Doubt returns why this node's state is not to be given to another one: it
// differs from some other's, and it is not known yet which is right.
func (a *Auditor) Doubt() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.suspect == 0 {
		return nil
	}
	return &hawser.Error{
		Code: hawser.CodeUnavailable, Op: "give the state",
		Msg: fmt.Sprintf("replicas differ since log entry %d or before, and this node's may be wrong", a.suspect),
	}
}

// hold refuses writes while there is a difference after an entry.
func (a *Auditor) hold(index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.suspect != index {
		return
	}
	var err error = &hawser.Error{
		Code: hawser.CodeUnavailable, Op: "write",
		Msg: fmt.Sprintf("replicas differ since log entry %d or before, and no majority of the voters is known to agree; writes are refused until one is", index),
	}
	a.held.Store(&err)
}

// Propose is the [lead.Job] that says what the leader has, at every interval in which there
// is something to say.
func (a *Auditor) Propose(ctx context.Context, t lead.Term) {
	loop.Every(ctx, auditEvery, func() {
		own, err := a.cfg.Marks()
		if err != nil || !a.due(own) {
			return // a machine that failed has stopped the node
		}
		if _, err := t.Submit(ctx, &fsm.Audit{Mark: own.Audited}); err != nil && ctx.Err() == nil {
			t.Logger.Debug("an audit was not proposed; the next one covers it", "error", err)
		}
	})
}

// due reports whether there is something to say: something was applied since the
// last audit, or between that and the one before, which only the next one tells
// the others; or replicas are known to differ.
func (a *Auditor) due(own fsm.Marks) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := len(a.marks)
	quiet := n >= 2 && own.Applied.Index == a.marks[n-1].Index && a.marks[n-1].Index == a.marks[n-2].Index+1
	return own.Applied.Index != 0 && !quiet || a.suspect != 0
}

// inquire finds out which replicas are right when some differ.
func (a *Auditor) inquire(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		}
		for try := 0; a.look(ctx, try); try++ {
			if !sleep.For(ctx, again) {
				return
			}
		}
	}
}

// look asks the voters and acts on what they answer. It returns whether to ask
// again.
func (a *Auditor) look(ctx context.Context, try int) (undecidedYet bool) {
	own, suspect := a.question(try)
	if suspect == 0 {
		return false
	}
	voters := a.cfg.Peers.Voters()
	what, answers := a.ask(voters, own)
	switch what {
	case sound:
		a.clear(own.Index, suspect)
		return false
	case diverged:
		a.diverge(own)
		return false
	case undecided:
		a.hold(suspect)
	}
	if try == 0 && ctx.Err() == nil {
		a.cfg.Logger.Error("replicas differ and no majority of the voters is known to agree; writes are refused",
			"entry", own.Index, "voters", len(voters), "answers", answers)
	}
	return true
}

// question returns the mark to ask about, and the entry after which somebody
// differed, 0 for none. Every second time it is the newest audit instead of that
// one: replicas that differed do so for ever, and a voter may have forgotten the
// older one, or not have come to the newer.
func (a *Auditor) question(try int) (own fsm.Mark, suspect uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.suspect == 0 || len(a.marks) == 0 { // the state was replaced
		return fsm.Mark{}, 0
	}
	own = a.marks[len(a.marks)-1]
	if digest, known := a.marks.at(a.suspect); known && try%2 == 0 {
		own = fsm.Mark{Index: a.suspect, Digest: digest}
	}
	return own, a.suspect
}

// clear ends the suspicion: a majority has what this node has at an entry.
func (a *Auditor) clear(index, suspect uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sound = max(a.sound, index)
	if a.suspect == suspect {
		a.suspect = 0
		a.held.Store(nil)
	}
}

// diverge stops the node, unless its state was replaced while it asked.
func (a *Auditor) diverge(own fsm.Mark) {
	a.mu.Lock()
	digest, known := a.marks.at(own.Index)
	a.mu.Unlock()
	if !known || digest != own.Digest {
		return
	}
	a.cfg.Halt(&halt.Error{
		Reason: halt.Diverged, Where: fmt.Sprintf("state after log entry %d", own.Index),
		Err:  fmt.Errorf("its digest is %s, and a majority of the voters agrees on another one", hex(own.Digest)),
		Hint: "move the data directory away, keep it for a report, and start empty with --join",
	})
}

// ask asks the other voters, all at once, until their answers decide, and returns
// how many answers that took. Nodes without an answer are left out.
// Those that have not answered by then are still told: the one that differs may
// be among them, and a leader learns of it only thereby.
func (a *Auditor) ask(voters []string, own fsm.Mark) (what verdict, answers int) {
	answered := make(chan poll.Answer[reply], len(voters))
	a.tasks.Go(func(ctx context.Context) {
		defer close(answered)
		for got := range a.tell(ctx, poll.Except(voters, a.cfg.Self), own) {
			if got.Value.known {
				a.logDifference(got, own)
				answered <- got
			} else {
				a.tasks.Go(func(ctx context.Context) { a.insist(ctx, got.Node, own) })
			}
		}
	})
	others := map[string]uint64{}
	voting := slices.Contains(voters, a.cfg.Self) && a.votes()
	for {
		if what = judge(own.Digest, others, len(voters), voting); what != undecided {
			return what, len(others)
		}
		got, more := <-answered
		if !more {
			return undecided, len(others)
		}
		others[got.Node] = got.Value.digest
	}
}

// reply is another node's digest after an entry. It is not known if the node cannot tell, or was not reached.
type reply struct {
	digest uint64
	known  bool
}

// tell tells nodes what this node has after an entry, and yields what they have.
func (a *Auditor) tell(ctx context.Context, nodes []string, own fsm.Mark) iter.Seq[poll.Answer[reply]] {
	return poll.Each(ctx, askTime, nodes, func(ctx context.Context, node string) (reply, error) {
		digest, known, err := a.cfg.Peers.Compare(ctx, node, own)
		return reply{digest, known && err == nil}, err
	})
}

func (a *Auditor) logDifference(got poll.Answer[reply], own fsm.Mark) {
	if got.Value.digest != own.Digest {
		a.cfg.Logger.Error("a replica differs", "entry", own.Index, "node", got.Node, "digest", hex(got.Value.digest), "own", hex(own.Digest))
	}
}

// insist tells a node that did not answer, for some time. One call for each node
// is enough, for replicas that differed do so for ever.
func (a *Auditor) insist(ctx context.Context, node string, own fsm.Mark) {
	if _, busy := a.insisting.LoadOrStore(node, true); busy {
		return
	}
	defer a.insisting.Delete(node)
	for tries := 0; tries < insistences && sleep.For(ctx, askTime); tries++ {
		for got := range a.tell(ctx, []string{node}, own) {
			if got.Value.known {
				a.logDifference(got, own)
				return
			}
		}
	}
}

// Vet asks nodes whether a state that this node is about to take over is one that
// they have had too. A node that takes over a state takes over its digest, and would
// vote for it.
func (a *Auditor) Vet(ctx context.Context, nodes []string, state fsm.Marks) (err error) {
	for got := range a.tell(ctx, nodes, state.Audited) {
		if got.Value.known && got.Value.digest != state.Audited.Digest {
			err = errors.Join(err, fmt.Errorf("after log entry %d it is not what node %s has", state.Audited.Index, got.Node))
		}
	}
	return err
}

func hex(digest uint64) string { return fmt.Sprintf("%016x", digest) }
