// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pgtxn

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Work performs the agent's part of a transaction inside a PostgreSQL transaction, which it must
// not end. It returns the agent's next state, or nil for no change. Returning client.VoteNo aborts
// the whole transaction, and so does a violated constraint (SQLSTATE class 23), deferred or not.
// After any other error, Work is retried in a new PostgreSQL transaction until the deadline.
type Work func(ctx context.Context, tx pgx.Tx, req client.TxnRequest) (next []byte, err error)

// Config configures a Participant.
type Config struct {
	// Client is the client that made Claim, in the agent's namespace. Required.
	Client *client.Client
	// Claim is the claim under which the agent takes part. Required.
	Claim *client.Claim
	// Pool connects to a database on which [Setup] has run. The participant uses one connection at
	// a time. Required.
	Pool *pgxpool.Pool
	// Work performs the agent's part of each transaction in PostgreSQL. Required.
	Work Work
	// Schema and ContentType are recorded with the states that Work returns.
	Schema, ContentType string
	// Every is the interval between scans for leftover prepared transactions. If zero, it is 10 s.
	Every time.Duration
	// LockTimeout is the time that Work waits for a lock before it fails and is retried. If zero,
	// it is 1 s.
	LockTimeout time.Duration
	// IdleTimeout is the time for which PostgreSQL keeps the locks of a process that stalls in the
	// middle of Work. If zero, it is 5 s. It must exceed the longest pause between two statements
	// of Work.
	IdleTimeout time.Duration
	// Logger, if not nil, logs leftover transactions and how they were finished.
	Logger *slog.Logger
}

func (c *Config) complete() error {
	if c.Client == nil || c.Claim == nil || c.Pool == nil || c.Work == nil {
		return errors.New("pgtxn: Config requires Client, Claim, Pool and Work")
	}
	if c.Every < 0 || c.LockTimeout < 0 || c.IdleTimeout < 0 {
		return errors.New("pgtxn: durations in Config must not be negative")
	}
	if c.Every == 0 {
		c.Every = 10 * time.Second
	}
	if c.LockTimeout == 0 {
		c.LockTimeout = time.Second
	}
	if c.IdleTimeout == 0 {
		c.IdleTimeout = 5 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Participant takes part in transactions on behalf of one agent, under one claim. It is safe for
// concurrent use.
type Participant struct {
	database
	cfg   Config
	owner owner
	// ask returns a transaction's current or final state.
	ask func(context.Context, hawser.PreparedID) (hawser.TxnInfo, error)
	// turn is a semaphore of size one that each method holds while it works. The state of a
	// prepared PostgreSQL transaction therefore cannot change between the time that a method checks
	// it and the time that the method acts on it. This process prepares nothing in the meantime,
	// and other processes prepare their transactions under different names.
	turn chan struct{}
}

// New returns a Participant. It reads the cluster's id, and checks that PostgreSQL allows prepared
// transactions and was set up. Its errors name the missing requirement.
func New(ctx context.Context, cfg Config) (*Participant, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	db := database{pool: cfg.Pool, lockTimeout: cfg.LockTimeout, idleTimeout: cfg.IdleTimeout}
	if err := db.check(ctx); err != nil {
		return nil, err
	}
	o, err := ownerOf(ctx, cfg.Client, cfg.Claim)
	if err != nil {
		return nil, err
	}
	return &Participant{database: db, cfg: cfg, owner: o, ask: asking(cfg.Client, o), turn: make(chan struct{}, 1)}, nil
}

// owner identifies the participating agent, and the claim under which this process owns it.
type owner struct {
	cluster    [16]byte
	agent      hawser.AgentID
	generation hawser.Generation
	epoch      uint64
}

func ownerOf(ctx context.Context, c *client.Client, claim *client.Claim) (owner, error) {
	status, err := c.Cluster().Status(ctx)
	if err != nil {
		return owner{}, fmt.Errorf("pgtxn: get the cluster id: %w", err)
	}
	o := owner{agent: claim.Agent().ID()}
	o.generation, o.epoch = hawser.SplitToken(claim.Fence().Token)
	id, err := hex.DecodeString(status.ClusterID)
	if err != nil || len(id) != len(o.cluster) {
		return owner{}, fmt.Errorf("pgtxn: the node does not know its cluster id yet (%q)", status.ClusterID)
	}
	copy(o.cluster[:], id)
	return o, nil
}

// Participate takes part in the agent's transactions and finishes leftover ones, until ctx or the
// claim ends. It then returns the cause, as client.Claim.Participate does.
func (p *Participant) Participate(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	group.Go(func() { p.keepRecovering(ctx) })
	return p.cfg.Claim.Participate(ctx, client.Participant{
		Prepare: p.Prepare, Commit: p.Commit, Rollback: p.Rollback,
		Schema: p.cfg.Schema, ContentType: p.cfg.ContentType,
	})
}

// Prepare runs Work and prepares its changes under the name req.Prepared. It implements
// client.Participant.Prepare. If an earlier call prepared a PostgreSQL transaction with the same
// name, Prepare first rolls that transaction back. If the agent has already voted, Prepare instead
// keeps the earlier transaction and returns an error.
func (p *Participant) Prepare(ctx context.Context, req client.TxnRequest) ([]byte, error) {
	if !p.owner.made(req.Prepared) {
		return nil, fmt.Errorf("pgtxn: %s does not belong to this claim", req.Prepared)
	}
	if err := p.enter(ctx); err != nil {
		return nil, err
	}
	defer p.leave()
	t, err := p.ask(ctx, req.Prepared)
	if err != nil {
		return nil, fmt.Errorf("pgtxn: get the state of transaction %s: %w", req.ID, err)
	}
	if me := p.owner.part(t); t.State.Decided() || me == nil || me.Vote != hawser.VoteNone {
		return nil, fmt.Errorf("pgtxn: transaction %s is no longer waiting for %s", req.ID, p.owner.agent)
	}
	// This agent's leftover transactions may hold locks that Work needs.
	left, err := p.finish(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, id := range left.Pending {
		if id == req.Prepared {
			if err := p.rollback(ctx, id); err != nil {
				return nil, err
			}
		}
	}
	return p.prepare(ctx, p.cfg.Work, req)
}

// Commit commits the PostgreSQL transaction that was prepared by the owner whose vote the cluster
// accepted. It rolls back any that other owners prepared for the same id. It implements
// client.Participant.Commit, and is idempotent. It fails if there is nothing to commit and no
// earlier commit.
func (p *Participant) Commit(ctx context.Context, id hawser.TxnID, _ uint64) error {
	if err := p.end(ctx, id); err != nil {
		return err
	}
	done, err := p.done(ctx, p.owner, id)
	if err == nil && !done {
		err = fmt.Errorf("pgtxn: transaction %s is committed, but PostgreSQL has neither prepared nor committed it: it was rolled back manually, or the database is an older copy", id)
	}
	return err
}

// Rollback rolls back the prepared work of an aborted transaction. It implements
// client.Participant.Rollback, and is idempotent. It commits if the transaction turns out to be
// committed, and fails if it is undecided.
func (p *Participant) Rollback(ctx context.Context, id hawser.TxnID) error { return p.end(ctx, id) }

// end commits or rolls back a decided transaction.
func (p *Participant) end(ctx context.Context, id hawser.TxnID) error {
	if err := p.enter(ctx); err != nil {
		return err
	}
	defer p.leave()
	r, err := p.finish(ctx, id.ID)
	if err != nil {
		return err
	}
	for _, left := range r.Pending {
		if left.Epoch <= p.owner.epoch {
			return fmt.Errorf("pgtxn: %s is waiting for a decision", left)
		}
	}
	return nil
}

func (p *Participant) enter(ctx context.Context) error {
	select {
	case p.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (p *Participant) leave() { <-p.turn }

// made reports whether id belongs to this owner's agent and claim.
func (o owner) made(id hawser.PreparedID) bool {
	return id.Of(o.cluster, o.agent) && id.Generation == o.generation && id.Epoch == o.epoch
}

// part returns the agent's entry among a transaction's participants, or nil.
func (o owner) part(t hawser.TxnInfo) *hawser.TxnParticipant {
	for i := range t.Participants {
		if t.Participants[i].Agent == o.agent {
			return &t.Participants[i]
		}
	}
	return nil
}
