// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/auth"
)

// maxBehind is for how long a node decides by rules that may be old, and how long it looks for a leader
// before it goes on with them.
const maxBehind = 2 * time.Second

// refusalTimeout is how long a refusal may wait for newer rules.
const refusalTimeout = time.Second

// Config configures a [Guard]. All fields are required.
type Config struct {
	// View returns the newest moment of the machine.
	View func() (*fsm.View, error)
	// Newest returns when the machine has all that the cluster had when it was called.
	Newest func(context.Context) error
	// HasLeader reports whether the node knows a leader. It must be quick.
	HasLeader func() bool
	// Now returns the cluster's clock as far as the node knows it.
	Now func() time.Time
	// Logger gets what keeps the rules from being read.
	Logger *slog.Logger
}

// Guard decides about the calls that a node gets. Make one with [New].
type Guard struct {
	cfg     Config
	current atomic.Pointer[policy]
	contact contact
	known   strangers
	// required says that the node needs access control to serve.
	required atomic.Bool

	learning sync.Mutex
	learned  time.Time // when the newest reading of the rules began; guarded by learning

	mu sync.Mutex
	// streams are those that are open and were allowed. Guarded by mu.
	streams map[*guarded]struct{}
}

// New returns a Guard with the rules that the machine has.
func New(cfg Config) (*Guard, error) {
	g := &Guard{cfg: cfg, contact: contact{hasLeader: cfg.HasLeader}, streams: map[*guarded]struct{}{}}
	g.current.Store(newPolicy(&access.Record{}))
	return g, g.Reload()
}

// Reload reads the rules again, after the machine's state was replaced.
func (g *Guard) Reload() error {
	if err := g.learn(time.Now()); err != nil {
		return err
	}
	g.endForbiddenStreams(false)
	return nil
}

// learn reads the rules that the machine had at a time, or newer ones. One reading serves all who waited for it.
func (g *Guard) learn(at time.Time) error {
	g.learning.Lock()
	defer g.learning.Unlock()
	if g.learned.After(at) {
		return nil
	}
	begun := time.Now()
	view, err := g.cfg.View()
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }() // reads only
	record, err := view.Access()
	if err != nil {
		return err
	}
	g.current.Store(newPolicy(record))
	g.learned = begun
	return nil
}

// OnApplied takes what the own machine has applied, before anybody learns of the results.
func (g *Guard) OnApplied(applied []fsm.Applied) {
	for i := range applied {
		for _, c := range applied[i].Commands {
			if fsm.TraitsOf(c).SetsAccess {
				if err := g.Reload(); err != nil {
					g.cfg.Logger.Error("the rules of access cannot be read, and stay as they were", "error", err)
				}
				return // it has read all that was applied
			}
		}
	}
}

// CaughtUp is told at least every second of a time of which the node has all that the leader had then,
// zero for none.
func (g *Guard) CaughtUp(at time.Time) {
	g.contact.catchUp(at)
	g.endForbiddenStreams(g.contact.look()) // tokens expire, too
}

// Require has the node serve nobody but administrators while access control is off, or no longer.
func (g *Guard) Require(isRequired bool) { g.required.Store(isRequired) }

// CheckOn returns why the node does not serve, nil if it does: access control is off, and required.
func (g *Guard) CheckOn() error {
	if !g.required.Load() || g.Enforced() {
		return nil
	}
	return errOff
}

var errOff = &hawser.Error{
	Code: hawser.CodeUnavailable, Op: "call", Msg: "access control is off, and this node needs it, because other machines reach it: " +
		"give \"hawser access enable\" at a node that only its own machine reaches, or start this one with --insecure until then",
}

// CheckMayEnd returns why access control cannot be switched off, nil if it can.
func (g *Guard) CheckMayEnd() error {
	if !g.required.Load() {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeRefused, Op: "disable access control", Msg: "this node would serve nobody without it, because other machines reach it; " +
		"first start all nodes with --insecure"}
}

// checkOff judges a request by rules that are not enforced. They may be enforced since.
func (g *Guard) checkOff(p *policy, c *caller, row *Row) error {
	if !g.required.Load() || !c.isDirect || row != nil && row.isOpen() {
		return nil
	}
	if _, isAdmin := p.rules.Decide(c.Identity, auth.Admin, "", ""); isAdmin && p.checkProof(c, g.cfg.Now()) == nil { // who switches it on
		return nil
	}
	return errOff
}

// Enforced reports whether callers need rules.
func (g *Guard) Enforced() bool { return g.current.Load().enforced }

// admit judges one request of a call.
func (g *Guard) admit(ctx context.Context, c *caller, method string, req any) (*policy, error) {
	p, row := g.current.Load(), rows[method]
	if !p.enforced && row != nil && row.Role == auth.Read && g.contact.isNew() {
		var isNewest bool
		if p, isNewest = g.newest(ctx); !isNewest {
			return p, unsure(row, nil)
		}
	}
	if c.policy == nil { // the first of a stream
		c.policy, c.row, c.request = p, row, req
	}
	switch {
	case !p.enforced:
		if row != nil {
			g.known.note(p, c, row, req)
		}
		return p, g.checkOff(p, c, row)
	case row == nil:
		return p, &hawser.Error{Code: hawser.CodePermissionDenied, Op: "call", Key: method, Msg: "no rule is about this call"}
	}
	err, isNewest := p.decide(c, row, req, g.cfg.Now()), !c.isUnsure
	if err != nil && c.Proof != auth.Nothing || err == nil && row.Role == auth.Read && g.contact.isBehind() {
		p, isNewest = g.newest(ctx)
		err = p.decide(c, row, req, g.cfg.Now())
	}
	if !isNewest {
		err = unsure(row, err)
	}
	return p, err
}

// newest returns the rules that the cluster had when it was called: whoever got a token or a role a moment
// ago may come to a node that has not heard of it. If the cluster does not answer, it returns those that are
// known, and false.
func (g *Guard) newest(ctx context.Context) (*policy, bool) {
	ctx, cancel := context.WithTimeout(ctx, refusalTimeout)
	defer cancel()
	begun := time.Now()
	if g.cfg.Newest(ctx) != nil || g.learn(time.Now()) != nil { // the machine tells others before the guard
		return g.current.Load(), false
	}
	g.contact.catchUp(begun)
	return g.current.Load(), true
}

// unsure returns what a node says that has decided by rules which may be old: others know who may read, and
// who is refused. What changes something is judged by the leader too.
func unsure(row *Row, decided error) error {
	msg := "this node cannot ask the others who may do that now; ask another one"
	switch {
	case decided == nil && row.Role != auth.Read:
		return nil
	case errors.Is(decided, hawser.ErrUnauthenticated), errors.Is(decided, hawser.ErrPermissionDenied):
		msg += ". As far as it knows: " + decided.Error()
	case decided != nil:
		return decided
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: row.Action, Msg: msg}
}

// Admit decides about a call, after [Guard.Identify]. The answer of a call that it admits must
// pass [Guard.Answer].
func (g *Guard) Admit(ctx context.Context, method string, req any) (Admitted, error) {
	c := callerOf(ctx)
	if c == nil {
		return Admitted{}, nil
	}
	p, err := g.admit(ctx, c, method, req)
	return Admitted{c, p}, err
}

// Admitted is a caller, and the rules that have admitted its call.
type Admitted struct {
	caller *caller
	policy *policy
}

// Answer returns what the caller may see of the answer to its call.
func (g *Guard) Answer(a Admitted, resp any, err error) (any, error) {
	c := a.caller
	if c == nil || !a.policy.enforced {
		return resp, err
	}
	if now := g.current.Load(); now != a.policy && c.row.Role == auth.Read { // a read may have waited for the newest state
		if err := now.decide(c, c.row, c.request, g.cfg.Now()); err != nil {
			return nil, err
		}
	}
	return a.policy.answer(c, resp, err)
}

// Submit judges a command before the leader proposes it: by the newest rules, and by what only the
// state tells. What no client asks for is allowed.
func (g *Guard) Submit(ctx context.Context, command fsm.Command) error {
	c, p := callerOf(ctx), g.current.Load()
	if c == nil || c.row == nil || !p.enforced {
		return nil
	}
	if p != c.policy {
		if err := p.decide(c, c.row, c.request, g.cfg.Now()); err != nil {
			return err
		}
	}
	return g.checkState(p, c, command)
}
