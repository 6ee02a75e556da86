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
	// checkInterval is the time between two checks while there are writes.
	checkInterval = time.Second
	// askTimeout is the timeout for polling all voters.
	askTimeout = 2 * time.Second
	// retryDelay is the pause before voters are asked again.
	retryDelay = 100 * time.Millisecond
	// maxResends is the max number of retries to send the digest to a node that does not answer.
	maxResends = 60
)

// Peers provides a Checker's calls to other nodes.
type Peers interface {
	// Voters returns the ids of the voters of the latest configuration.
	Voters() []string
	// Compare sends this node's digest to another node, and returns that node's digest after the
	// same entry. known is false if that node does not have the digest, or does not have it yet.
	Compare(ctx context.Context, node string, own fsm.Mark) (digest uint64, known bool, err error)
}

// Config configures a [Checker]. All fields are required.
type Config struct {
	// Self is the node's id.
	Self string
	// Marks returns the state machine's digests.
	Marks func() (fsm.Marks, error)
	Peers Peers
	// Halt stops the node when its state differs from the majority's.
	Halt   halt.Func
	Logger *slog.Logger
}

// Checker compares a node's state with the states of the other nodes. Create one with [New]. It is
// safe for concurrent use.
type Checker struct {
	cfg   Config
	tasks async.Group
	// wake signals a mismatch to investigate. It has capacity 1.
	wake chan struct{}
	// held holds the reason for rejecting writes, or nil while writes are accepted.
	held atomic.Pointer[error]
	// resending holds the nodes for which a retry loop is running.
	resending sync.Map

	mu    sync.Mutex
	marks marks
	// suspect is the log index at which another node reported a different state digest, or 0 if no
	// such mismatch is unresolved. sound is the highest index at which a majority confirmed this
	// node's digest.
	suspect, sound uint64
	// adopted is the last log index of a state that this node copied from another replica and that
	// the voters have not confirmed yet, or 0 if there is no such state. confirmations counts the
	// consecutive polls in which no voter contradicted that state.
	adopted       uint64
	confirmations int
}

// New returns a Checker that records and compares digests immediately. It polls other nodes only
// after Start.
func New(cfg Config) (*Checker, error) {
	c := &Checker{cfg: cfg, wake: make(chan struct{}, 1)}
	return c, c.reset(false)
}

// Start starts the loops.
func (c *Checker) Start() {
	c.tasks.Go(c.resolveMismatches)
	c.tasks.Every(checkInterval, c.confirm)
}

// Close stops the loops and waits for them. It may be called without Start.
func (c *Checker) Close() { c.tasks.Close() }

// OnApplied processes the entries that the state machine has applied. It never blocks.
func (c *Checker) OnApplied(applied []fsm.Applied) {
	for i := range applied {
		for _, command := range applied[i].Commands {
			if said, ok := command.(*fsm.CheckDigest); ok {
				c.checked(said.Mark, fsm.Mark{Index: applied[i].Index, Digest: applied[i].Digest})
			}
		}
	}
}

// checked processes an applied log entry that compares the replicas' state digests. The parameter
// said is the leader's digest at an earlier such entry, and is compared with the local digest at
// the same index. The parameter own is the local digest at this entry, and is recorded for later
// comparisons.
func (c *Checker) checked(said, own fsm.Mark) {
	if _, _, differs := c.compare(said); differs {
		c.hold(said.Index)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks.add(own)
}

// Compare takes another node's digest after an entry, and returns this node's digest after the same
// entry. known is false if this node does not have that digest, or if its state was copied from
// another node and is not confirmed yet. On a mismatch, this node polls the other voters. A report
// from a single node does not make this node reject writes.
func (c *Checker) Compare(node string, other fsm.Mark) (digest uint64, known bool) {
	digest, known, differs := c.compare(other)
	if differs {
		c.cfg.Logger.Error("replica digest mismatch", "entry", other.Index, "node", node, "digest", hex(other.Digest), "own", hex(digest))
	}
	if !c.votes() {
		return 0, false
	}
	return digest, known
}

// votes reports whether this node's digest counts toward a majority. It does if the node computed
// its state itself, or if other nodes have confirmed the state.
func (c *Checker) votes() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.adopted == 0
}

// compare compares another node's state digest with the local digest at the same log index. It
// records a mismatch, unless a majority has already confirmed this node's state at that index.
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

// OnSwapped records that the state machine's state was replaced with a copy from another node. The
// copy includes that node's digest, so this node's digest is not independent evidence. It does not
// count toward a majority until other nodes have confirmed the state.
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

// Held returns an error if writes must be rejected, because replicas differ and this node does not
// know yet whether it is in the majority.
func (c *Checker) Held() error {
	if err := c.held.Load(); err != nil {
		return *err
	}
	return nil
}

// Doubt returns an error if this node's state must not be sent to another node, because it differs
// from another replica and the mismatch is unresolved.
func (c *Checker) Doubt() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.suspect == 0 {
		return nil
	}
	return hawser.Errorf(hawser.CodeUnavailable, "give the state", "", "replicas diverged at or before log entry %d, and this node's state may be wrong", c.suspect)
}

// hold makes the node reject writes until the replicas' digest mismatch at the log index is
// resolved.
func (c *Checker) hold(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.suspect != index {
		return
	}
	var err error = hawser.Errorf(hawser.CodeUnavailable, "write", "", "replicas diverged at or before log entry %d; writes are refused until a majority of the voters is known to agree", index)
	c.held.Store(&err)
}

// Propose is the [leader.Job] that periodically proposes a digest check, if one is due. The check
// carries the digest of the leader's state, which the other nodes compare with their own.
func (c *Checker) Propose(ctx context.Context, t leader.Term) {
	async.Every(ctx, checkInterval, func() {
		own, err := c.cfg.Marks()
		if err != nil || !c.due(own) {
			return // a state machine failure has already halted the node
		}
		if _, err := t.Submit(ctx, &fsm.CheckDigest{Mark: own.Checked}); err != nil && ctx.Err() == nil {
			t.Logger.Debug("failed to propose a digest check; the next check covers these entries", "error", err)
		}
	})
}

// due reports whether a check is needed. A check is needed if replicas are known to differ, or if
// an entry was applied since the last check. It is also needed if an entry was applied between the
// last two checks, because each check publishes the digest of the previous check.
func (c *Checker) due(own fsm.Marks) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.marks)
	quiet := n >= 2 && own.Applied.Index == c.marks[n-1].Index && c.marks[n-1].Index == c.marks[n-2].Index+1
	return own.Applied.Index != 0 && !quiet || c.suspect != 0
}

// resolveMismatches determines which replicas are correct whenever a mismatch is recorded.
func (c *Checker) resolveMismatches(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		for try := 0; c.pollVoters(ctx, try); try++ {
			if !async.Sleep(ctx, retryDelay) {
				return
			}
		}
	}
}

// pollVoters polls the voters and acts on the result. It reports whether to poll again.
func (c *Checker) pollVoters(ctx context.Context, try int) (undecidedYet bool) {
	own, suspect := c.digestToPoll(try)
	if suspect == 0 {
		return false
	}
	voters := c.cfg.Peers.Voters()
	what, answers := c.ask(voters, own)
	switch what {
	case consistent:
		c.clear(own.Index, suspect)
		return false
	case diverged:
		c.diverge(own)
		return false
	case undecided:
		c.hold(suspect)
	}
	if try == 0 && ctx.Err() == nil {
		c.cfg.Logger.Error("replicas have diverged, and no majority of the voters is known to agree; writes are refused",
			"entry", own.Index, "voters", len(voters), "answers", answers)
	}
	return true
}

// digestToPoll returns the digest of this node's state to compare with the voters, and the log
// index of an unresolved digest mismatch, or 0 if there is none. Successive tries alternate between
// the digest at that index and the newest digest, because a voter may have only one of them. Either
// reveals the mismatch, because diverged replicas never converge again.
func (c *Checker) digestToPoll(try int) (own fsm.Mark, suspect uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.suspect == 0 || len(c.marks) == 0 { // a checkpoint has replaced this node's state in the meantime
		return fsm.Mark{}, 0
	}
	own = c.marks[len(c.marks)-1]
	if digest, known := c.marks.at(c.suspect); known && try%2 == 0 {
		own = fsm.Mark{Index: c.suspect, Digest: digest}
	}
	return own, c.suspect
}

// clear records that a majority has confirmed this node's digest at index. It also resolves the
// digest mismatch that was found at the log index suspect.
func (c *Checker) clear(index, suspect uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sound = max(c.sound, index)
	if c.suspect == suspect {
		c.suspect = 0
		c.held.Store(nil)
	}
}

// diverge stops the node because its state differs from the majority's. It does nothing if the
// state was replaced while the voters were polled.
func (c *Checker) diverge(own fsm.Mark) {
	c.mu.Lock()
	digest, known := c.marks.at(own.Index)
	c.mu.Unlock()
	if !known || digest != own.Digest {
		return
	}
	c.cfg.Halt(&halt.Error{
		Reason: halt.Diverged, Where: fmt.Sprintf("state after log entry %d", own.Index),
		Err:  fmt.Errorf("this node's digest is %s, but a majority of the voters agrees on a different digest", hex(own.Digest)),
		Hint: "move the data directory away and keep it for a bug report, then start the node with an empty directory and --join",
	})
}

// ask polls the other voters concurrently until their answers decide the verdict, and returns the
// number of answers used. It ignores nodes that do not answer. The remaining voters still receive
// this node's digest afterwards. One of them may have diverged, and a leader that has diverged has
// no other way to find out.
func (c *Checker) ask(voters []string, own fsm.Mark) (what verdict, answers int) {
	answered := make(chan async.Answer[reply], len(voters))
	c.tasks.Go(func(ctx context.Context) {
		defer close(answered)
		for got := range c.exchange(ctx, async.Except(voters, c.cfg.Self), own) {
			if got.Value.known {
				c.logDifference(got, own)
				answered <- got
			} else {
				c.tasks.Go(func(ctx context.Context) { c.resend(ctx, got.Node, own) })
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

// reply is another node's digest after an entry. known is false if the node lacks the digest or was
// unreachable.
type reply struct {
	digest uint64
	known  bool
}

// exchange sends this node's digest to the given nodes, and yields their digests after the same entry.
func (c *Checker) exchange(ctx context.Context, nodes []string, own fsm.Mark) iter.Seq[async.Answer[reply]] {
	return async.PollEach(ctx, askTimeout, nodes, func(ctx context.Context, node string) (reply, error) {
		digest, known, err := c.cfg.Peers.Compare(ctx, node, own)
		return reply{digest, known && err == nil}, err
	})
}

func (c *Checker) logDifference(got async.Answer[reply], own fsm.Mark) {
	if got.Value.digest != own.Digest {
		c.cfg.Logger.Error("replica digest mismatch", "entry", own.Index, "node", got.Node, "digest", hex(got.Value.digest), "own", hex(own.Digest))
	}
}

// resend retries sending the digest to a node that did not answer, for a limited time. One retry
// loop per node is enough, because diverged replicas never converge again.
func (c *Checker) resend(ctx context.Context, node string, own fsm.Mark) {
	if _, busy := c.resending.LoadOrStore(node, true); busy {
		return
	}
	defer c.resending.Delete(node)
	for tries := 0; tries < maxResends && async.Sleep(ctx, askTimeout); tries++ {
		for got := range c.exchange(ctx, []string{node}, own) {
			if got.Value.known {
				c.logDifference(got, own)
				return
			}
		}
	}
}

// VerifyCheckpoint compares a state that this node is about to install with the digests of the given nodes, and
// returns an error if any differs. Installing a state also installs its digest, for which this node
// would later vote.
func (c *Checker) VerifyCheckpoint(ctx context.Context, nodes []string, state fsm.Marks) (err error) {
	for got := range c.exchange(ctx, nodes, state.Checked) {
		if got.Value.known && got.Value.digest != state.Checked.Digest {
			err = errors.Join(err, fmt.Errorf("the state after log entry %d differs from the state of node %s", state.Checked.Index, got.Node))
		}
	}
	return err
}

func hex(digest uint64) string { return fmt.Sprintf("%016x", digest) }
