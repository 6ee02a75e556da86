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
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/auth"
)

// maxBehind is the max time for which a node uses its rules without confirming that they are
// current. A node that has found no leader for this long uses its rules without confirmation.
const maxBehind = 2 * time.Second

// refreshTimeout limits the wait for the latest rules.
const refreshTimeout = time.Second

// Config configures a [Guard]. All fields are required.
type Config struct {
	// View returns a current snapshot of the state machine.
	View func() (*fsm.View, error)
	// Newest waits until the state machine has applied everything that the cluster had committed at
	// the time of the call.
	Newest func(context.Context) error
	// HasLeader reports whether the node knows a leader. It must return quickly.
	HasLeader func() bool
	// Now returns the node's view of the cluster time.
	Now func() time.Time
	// Logger receives errors from loading the rules.
	Logger *slog.Logger
	// Private hides the node's status from callers without an identity. It is optional.
	Private bool
}

// Guard authorizes the calls that a node receives. Create one with [New].
type Guard struct {
	cfg       Config
	current   atomic.Pointer[policy]
	freshness freshness
	denied    deniedCallers
	// changes counts the calls of Reload.
	changes atomic.Uint64
	// required is set if the node must not serve without access control.
	required atomic.Bool

	loadMu   sync.Mutex
	loadedAt time.Time // start of the latest load; guarded by loadMu

	mu sync.Mutex
	// streams holds the open, authorized streams. It is guarded by mu.
	streams map[*guardedStream]struct{}
}

// New returns a Guard with the state machine's current rules.
func New(cfg Config) (*Guard, error) {
	g := &Guard{cfg: cfg, freshness: freshness{hasLeader: cfg.HasLeader}, streams: map[*guardedStream]struct{}{}}
	g.current.Store(newPolicy(&access.Record{}))
	return g, g.Reload()
}

// Reload reloads the rules. Call it after the state was replaced.
func (g *Guard) Reload() error {
	if err := g.load(time.Now()); err != nil {
		return err
	}
	g.changes.Add(1)
	g.endForbiddenStreams(false)
	return nil
}

// load ensures that the guard's rules are no older than the given time. Concurrent callers share
// one load.
func (g *Guard) load(at time.Time) error {
	g.loadMu.Lock()
	defer g.loadMu.Unlock()
	if g.loadedAt.After(at) {
		return nil
	}
	begun := time.Now()
	view, err := g.cfg.View()
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }() // closing a read-only view cannot lose data
	record, err := view.Access()
	if err != nil {
		return err
	}
	g.current.Store(newPolicy(record))
	g.loadedAt = begun
	return nil
}

// OnApplied receives the entries that the local state machine applied. It must be called before any
// caller sees their results.
func (g *Guard) OnApplied(applied []fsm.Applied) {
	for i := range applied {
		for _, c := range applied[i].Commands {
			if fsm.TraitsOf(c).SetsAccess {
				if err := g.Reload(); err != nil {
					g.cfg.Logger.Error("failed to reload the access rules; keeping the previous rules", "error", err)
				}
				return // one reload of the access rules covers all applied entries
			}
		}
	}
}

// CaughtUp records that the node has all entries that the leader had at the given time. A zero time
// means that no such time is known. CaughtUp must be called at least once per second.
func (g *Guard) CaughtUp(at time.Time) {
	g.freshness.catchUp(at)
	g.endForbiddenStreams(g.freshness.check()) // this also ends the streams whose tokens have expired
}

// Require sets whether the node serves only administrators while access control is off.
func (g *Guard) Require(isRequired bool) { g.required.Store(isRequired) }

// CheckOn returns an error if access control is required but off, so that the node does not serve.
func (g *Guard) CheckOn() error {
	if !g.required.Load() || g.Enforced() {
		return nil
	}
	return errOff
}

var errOff = &hawser.Error{
	Code: hawser.CodeUnavailable, Op: "call", Msg: "access control is off, but this node requires it because other machines can reach the node: " +
		"run \"hawser access enable\" against a node that listens only on loopback, or start this node with --insecure until access control is on",
}

// CheckMayDisable returns an error if the node requires access control, so that access control must
// not be turned off.
func (g *Guard) CheckMayDisable() error {
	if !g.required.Load() {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeRefused, Op: "disable access control", Msg: "this node is reachable from other machines, and would reject all clients without access control; " +
		"restart all nodes with --insecure first"}
}

// checkOff checks a request while access control is off. It normally allows everything. But if this
// node requires access control, it accepts a client's direct call only if the client is an
// administrator or the method is open to all. Access control may have been turned on since p was
// loaded.
func (g *Guard) checkOff(p *policy, c *caller, row *Row) error {
	if !g.required.Load() || !c.isDirect || row != nil && row.isOpen() {
		return nil
	}
	if _, isAdmin := p.rules.Decide(c.Identity, auth.Admin, "", ""); isAdmin && p.checkProof(c, g.cfg.Now()) == nil { // an administrator can turn access control on
		return nil
	}
	return errOff
}

// Enforced reports whether access control is on.
func (g *Guard) Enforced() bool { return g.current.Load().enforced }

// admit authorizes one request of a call.
func (g *Guard) admit(ctx context.Context, c *caller, method string, req any) (*policy, error) {
	p, row := g.current.Load(), rows[method]
	if !p.enforced && row != nil && row.Role == auth.Read && g.freshness.isNew() {
		var isNewest bool
		if p, isNewest = g.newest(ctx); !isNewest {
			return p, staleRulesError(row, nil)
		}
	}
	if g.cfg.Private && method == hawserv1.Cluster_Status_FullMethodName && !c.isInternal {
		if err := p.checkProof(c, g.cfg.Now()); err != nil {
			return p, err
		}
	}
	if c.policy == nil { // this is the first request of the call
		c.policy, c.row, c.request = p, row, req
	}
	switch {
	case !p.enforced:
		if row != nil {
			g.denied.record(p, c, row, req)
		}
		return p, g.checkOff(p, c, row)
	case row == nil:
		return p, &hawser.Error{Code: hawser.CodePermissionDenied, Op: "call", Key: method, Msg: "no access rule covers this method"}
	}
	err, isNewest := p.decide(c, row, req, g.cfg.Now()), !c.isUnsure
	if err != nil && c.Proof != auth.Nothing || err == nil && row.Role == auth.Read && g.freshness.isBehind() {
		p, isNewest = g.newest(ctx)
		err = p.decide(c, row, req, g.cfg.Now())
	}
	if !isNewest {
		err = staleRulesError(row, err)
	}
	return p, err
}

// newest returns rules that are at least as new as the cluster's at the time of the call. A client
// that has just received a token or role may reach a node that has not applied it yet. If the
// cluster does not respond, newest returns the known rules and false.
func (g *Guard) newest(ctx context.Context) (*policy, bool) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	begun := time.Now()
	if g.cfg.Newest(ctx) != nil || g.load(time.Now()) != nil { // reload explicitly, because Newest may return before OnApplied has loaded the new rules
		return g.current.Load(), false
	}
	g.freshness.catchUp(begun)
	return g.current.Load(), true
}

// staleRulesError returns the error for a decision that the node made with possibly stale rules.
// For a read or a denial, the error directs the client to another node. For an allowed write it
// returns nil, because the leader checks the write again.
func staleRulesError(row *Row, decided error) error {
	msg := "this node cannot confirm that its access rules are current; try another node"
	switch {
	case decided == nil && row.Role != auth.Read:
		return nil
	case errors.Is(decided, hawser.ErrUnauthenticated), errors.Is(decided, hawser.ErrPermissionDenied):
		msg += ". According to its local rules: " + decided.Error()
	case decided != nil:
		return decided
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: row.Action, Msg: msg}
}

// Admit authorizes a call. It must be called after [Guard.Identify], and the response of an
// admitted call must pass through [Guard.Answer].
func (g *Guard) Admit(ctx context.Context, method string, req any) (Admitted, error) {
	c := callerOf(ctx)
	if c == nil {
		return Admitted{}, nil
	}
	p, err := g.admit(ctx, c, method, req)
	return Admitted{c, p}, err
}

// Admitted holds a caller and the rules that admitted its call.
type Admitted struct {
	caller *caller
	policy *policy
}

// Answer returns the response or error of a call, without the data that the caller may not see.
func (g *Guard) Answer(a Admitted, resp any, err error) (any, error) {
	c := a.caller
	if c == nil || !a.policy.enforced {
		return resp, err
	}
	if now := g.current.Load(); now != a.policy && c.row.Role == auth.Read { // the rules may have changed while the read waited for the latest state
		if err := now.decide(c, c.row, c.request, g.cfg.Now()); err != nil {
			return nil, err
		}
	}
	return a.policy.answer(c, resp, err)
}

// Submit authorizes a command before the leader proposes it, using the latest rules and the checks
// that depend on state. It may edit the command, to keep the caller's limits and served prefixes
// apart from those of other tenants. Commands that do not come from a client are always allowed.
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
	if err := g.checkState(p, c, command); err != nil {
		return err
	}
	return g.separateTenants(p, c, command)
}
