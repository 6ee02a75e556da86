// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package digest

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
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

const (
	// checkEvery is the time between two checks while there are writes.
	checkEvery = time.Second
	// askTime bounds the questions to all voters.
	askTime = 2 * time.Second
	// again is the pause before voters are asked again.
	again = 100 * time.Millisecond
	// insistences is how often a node that does not answer is told.
	insistences = 60
)

// Peers is how a Checker asks the other nodes.
type Peers interface {
	// Voters returns the ids of the voters of the latest configuration.
	Voters() []string
	// Compare tells a node what this one has, and returns what the node has
	// after the same entry; known is false if it cannot tell, or not yet.
	Compare(ctx context.Context, node string, own fsm.Mark) (digest uint64, known bool, err error)
}

// Config configures a [Checker]. All fields are required.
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

// Checker compares the state of a node with that of the others. Make one with
// [New]. Safe for concurrent use.
type Checker struct {
	cfg   Config
	tasks async.Group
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

// New returns a Checker that notes what is applied, and compares, from now on;
// it asks others once it is started.
func New(cfg Config) (*Checker, error) {
	c := &Checker{cfg: cfg, wake: make(chan struct{}, 1)}
	return c, c.reset(false)
}

// Start starts the loops.
func (c *Checker) Start() {
	c.tasks.Go(c.inquire)
	c.tasks.Every(checkEvery, c.confirm)
}

// Close ends the loops and joins them. It may be called without Start.
func (c *Checker) Close() { c.tasks.Close() }

// OnApplied takes in what the machine has applied. It never waits.
func (c *Checker) OnApplied(applied []fsm.Applied) {
	for i := range applied {
		for _, command := range applied[i].Commands {
			if said, ok := command.(*fsm.CheckDigest); ok {
				c.checked(said.Mark, fsm.Mark{Index: applied[i].Index, Digest: applied[i].Digest})
			}
		}
	}
}

// checked compares what the leader said of an earlier check, and notes what
// this node has at this one.
func (c *Checker) checked(said, own fsm.Mark) {
	if _, _, differs := c.compare(said); differs {
		c.hold(said.Index)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks.add(own)
}

// Compare takes what another node has after an entry, and returns what this one
// has; known is false if it cannot tell, not yet, or has it from another one. If the
// two differ this node asks the others too. One node alone does not keep it from taking
// writes.
func (c *Checker) Compare(node string, other fsm.Mark) (digest uint64, known bool) {
	digest, known, differs := c.compare(other)
	if differs {
		c.cfg.Logger.Error("a replica differs", "entry", other.Index, "node", node, "digest", hex(other.Digest), "own", hex(digest))
	}
	if !c.votes() {
		return 0, false
	}
	return digest, known
}

// votes reports whether what this node has is its own doing, or was confirmed.
func (c *Checker) votes() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.adopted == 0
}

// compare notes a difference, unless this node was found to be right there.
func (c *Checker) compare(other fsm.Mark) (digest uint64, known, differs bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	digest, known = c.marks.at(other.Index)
	if !known || digest == other.Digest || other.Index <= c.sound || other.Index == c.suspect {
		return digest, known, false
	}
	c.suspect = other.Index
	select {
	case c.wake <- struct{}{}:
	default:
	}
	return digest, known, true
}

// OnSwapped takes in that the machine's state was replaced: what it is now has
// the past of whoever it came from, so that this node would only repeat what that one
// says. It has no vote until others have confirmed the state.
func (c *Checker) OnSwapped() error { return c.reset(true) }

func (c *Checker) reset(adopted bool) error {
	own, err := c.cfg.Marks()
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks, c.suspect, c.sound = nil, 0, 0
	c.held.Store(nil)
	c.adopted, c.confirmations = 0, 0
	if adopted {
		c.adopted = own.Applied.Index
	}
	if own.Checked.Index != 0 {
		c.marks.add(own.Checked)
	}
	return nil
}

// Held returns why writes are to be refused: replicas differ, and this node
// does not know yet whether it is one of the majority. It is nil otherwise.
func (c *Checker) Held() error {
	if err := c.held.Load(); err != nil {
		return *err
	}
	return nil
}

// Doubt returns why this node's state is not to be given to another one: it
// differs from some other's, and it is not known yet which is right.
func (c *Checker) Doubt() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.suspect == 0 {
		return nil
	}
	return &hawser.Error{
		Code: hawser.CodeUnavailable, Op: "give the state",
		Msg: fmt.Sprintf("replicas differ since log entry %d or before, and this node's may be wrong", c.suspect),
	}
}

// hold refuses writes while there is a difference after an entry.
func (c *Checker) hold(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.suspect != index {
		return
	}
	var err error = &hawser.Error{
		Code: hawser.CodeUnavailable, Op: "write",
		Msg: fmt.Sprintf("replicas differ since log entry %d or before, and no majority of the voters is known to agree; writes are refused until one is", index),
	}
	c.held.Store(&err)
}

// Propose is the [leader.Job] that says what the leader has, at every interval in which there
// is something to say.
func (c *Checker) Propose(ctx context.Context, t leader.Term) {
	async.Every(ctx, checkEvery, func() {
		own, err := c.cfg.Marks()
		if err != nil || !c.due(own) {
			return // a machine that failed has stopped the node
		}
		if _, err := t.Submit(ctx, &fsm.CheckDigest{Mark: own.Checked}); err != nil && ctx.Err() == nil {
			t.Logger.Debug("a check was not proposed; the next one covers it", "error", err)
		}
	})
}

// due reports whether there is something to say: something was applied since the
// last check, or between that and the one before, which only the next one tells
// the others; or replicas are known to differ.
func (c *Checker) due(own fsm.Marks) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.marks)
	quiet := n >= 2 && own.Applied.Index == c.marks[n-1].Index && c.marks[n-1].Index == c.marks[n-2].Index+1
	return own.Applied.Index != 0 && !quiet || c.suspect != 0
}

// inquire finds out which replicas are right when some differ.
func (c *Checker) inquire(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		for try := 0; c.look(ctx, try); try++ {
			if !async.Sleep(ctx, again) {
				return
			}
		}
	}
}

// look asks the voters and acts on what they answer. It returns whether to ask
// again.
func (c *Checker) look(ctx context.Context, try int) (undecidedYet bool) {
	own, suspect := c.question(try)
	if suspect == 0 {
		return false
	}
	voters := c.cfg.Peers.Voters()
	what, answers := c.ask(voters, own)
	switch what {
	case sound:
		c.clear(own.Index, suspect)
		return false
	case diverged:
		c.diverge(own)
		return false
	case undecided:
		c.hold(suspect)
	}
	if try == 0 && ctx.Err() == nil {
		c.cfg.Logger.Error("replicas differ and no majority of the voters is known to agree; writes are refused",
			"entry", own.Index, "voters", len(voters), "answers", answers)
	}
	return true
}

// question returns the mark to ask about, and the entry after which somebody
// differed, 0 for none. Every second time it is the newest check instead of that
// one: replicas that differed do so for ever, and a voter may have forgotten the
// older one, or not have come to the newer.
func (c *Checker) question(try int) (own fsm.Mark, suspect uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.suspect == 0 || len(c.marks) == 0 { // the state was replaced
		return fsm.Mark{}, 0
	}
	own = c.marks[len(c.marks)-1]
	if digest, known := c.marks.at(c.suspect); known && try%2 == 0 {
		own = fsm.Mark{Index: c.suspect, Digest: digest}
	}
	return own, c.suspect
}

// clear ends the suspicion: a majority has what this node has at an entry.
func (c *Checker) clear(index, suspect uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sound = max(c.sound, index)
	if c.suspect == suspect {
		c.suspect = 0
		c.held.Store(nil)
	}
}

// diverge stops the node, unless its state was replaced while it asked.
func (c *Checker) diverge(own fsm.Mark) {
	c.mu.Lock()
	digest, known := c.marks.at(own.Index)
	c.mu.Unlock()
	if !known || digest != own.Digest {
		return
	}
	c.cfg.Halt(&halt.Error{
		Reason: halt.Diverged, Where: fmt.Sprintf("state after log entry %d", own.Index),
		Err:  fmt.Errorf("its digest is %s, and a majority of the voters agrees on another one", hex(own.Digest)),
		Hint: "move the data directory away, keep it for a report, and start empty with --join",
	})
}

// ask asks the other voters, all at once, until their answers decide, and returns
// how many answers that took. Nodes without an answer are left out.
// Those that have not answered by then are still told: the one that differs may
// be among them, and a leader learns of it only thereby.
func (c *Checker) ask(voters []string, own fsm.Mark) (what verdict, answers int) {
	answered := make(chan async.Answer[reply], len(voters))
	c.tasks.Go(func(ctx context.Context) {
		defer close(answered)
		for got := range c.tell(ctx, async.Except(voters, c.cfg.Self), own) {
			if got.Value.known {
				c.logDifference(got, own)
				answered <- got
			} else {
				c.tasks.Go(func(ctx context.Context) { c.insist(ctx, got.Node, own) })
			}
		}
	})
	others := map[string]uint64{}
	voting := slices.Contains(voters, c.cfg.Self) && c.votes()
	for {
		if what = byMajority(own.Digest, others, len(voters), voting); what != undecided {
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
func (c *Checker) tell(ctx context.Context, nodes []string, own fsm.Mark) iter.Seq[async.Answer[reply]] {
	return async.PollEach(ctx, askTime, nodes, func(ctx context.Context, node string) (reply, error) {
		digest, known, err := c.cfg.Peers.Compare(ctx, node, own)
		return reply{digest, known && err == nil}, err
	})
}

func (c *Checker) logDifference(got async.Answer[reply], own fsm.Mark) {
	if got.Value.digest != own.Digest {
		c.cfg.Logger.Error("a replica differs", "entry", own.Index, "node", got.Node, "digest", hex(got.Value.digest), "own", hex(own.Digest))
	}
}

// insist tells a node that did not answer, for some time. One call for each node
// is enough, for replicas that differed do so for ever.
func (c *Checker) insist(ctx context.Context, node string, own fsm.Mark) {
	if _, busy := c.insisting.LoadOrStore(node, true); busy {
		return
	}
	defer c.insisting.Delete(node)
	for tries := 0; tries < insistences && async.Sleep(ctx, askTime); tries++ {
		for got := range c.tell(ctx, []string{node}, own) {
			if got.Value.known {
				c.logDifference(got, own)
				return
			}
		}
	}
}

// Vet asks nodes whether a state that this node is about to take over is one that
// they have had too. A node that takes over a state takes over its digest, and would
// vote for it.
func (c *Checker) Vet(ctx context.Context, nodes []string, state fsm.Marks) (err error) {
	for got := range c.tell(ctx, nodes, state.Checked) {
		if got.Value.known && got.Value.digest != state.Checked.Digest {
			err = errors.Join(err, fmt.Errorf("after log entry %d it is not what node %s has", state.Checked.Index, got.Node))
		}
	}
	return err
}

func hex(digest uint64) string { return fmt.Sprintf("%016x", digest) }
