// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// membersInterval is the interval at which the leader retries to record configurations.
	membersInterval = time.Second
	// maxPending limits the configurations that wait while the cluster accepts no records.
	maxPending = 256
)

// MembersConfig configures a [MemberRecorder]. All fields are required.
type MembersConfig struct {
	// Term and Members return the node's Raft term, and the nodes of its latest configuration.
	Term    func() uint64
	Members func() []audit.Member
	// CanRecord reports whether the cluster accepts records. Configurations wait in memory otherwise.
	CanRecord func() bool
	Submit    func(context.Context, fsm.Command) (fsm.Result, error)
}

// MemberRecorder records each Raft configuration in the cluster's history. The state machine derives
// the events from the difference to the previous record.
//
// Invariant: a leader records a configuration before it proposes the next. So if a leader fails, only
// the latest configuration can lack its record, and the next leader adds that record.
type MemberRecorder struct {
	cfg MembersConfig
	// turn has capacity 1. It is held during a change or a record, and guards the fields below.
	turn chan struct{}
	term uint64
	// pending holds the unrecorded configurations of term, oldest first. last is the newest
	// configuration that was added to it.
	pending [][]audit.Member
	last    []audit.Member
}

// NewMemberRecorder returns a MemberRecorder.
func NewMemberRecorder(cfg MembersConfig) *MemberRecorder {
	return &MemberRecorder{cfg: cfg, turn: make(chan struct{}, 1)}
}

// Change calls change, which changes the configuration, and records the result. Only the leader may call
// it. If the current configuration cannot be recorded, Change returns CodeUnavailable and changes nothing.
func (r *MemberRecorder) Change(ctx context.Context, change func() error) error {
	return r.inTurn(ctx, func() error {
		if len(r.pending) == 0 {
			r.last = nil // a restore may have replaced the recorded list
		}
		if err := r.record(ctx); err != nil {
			return unchanged(err)
		}
		if err := change(); err != nil {
			return err
		}
		_ = r.record(ctx) // Run or the next leader retries
		return nil
	})
}

// Run is the [leader.Job] that records the configurations that Change or an earlier leader has left.
func (r *MemberRecorder) Run(ctx context.Context, t leader.Term) {
	async.Every(ctx, membersInterval, func() {
		if err := r.inTurn(ctx, func() error { return r.record(ctx) }); err != nil {
			t.Logger.DebugContext(ctx, "failed to record the members in the cluster history; retrying", "error", err)
		}
	})
}

func (r *MemberRecorder) inTurn(ctx context.Context, f func() error) error {
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
		return f()
	case <-ctx.Done():
		return unchanged(ctx.Err())
	}
}

// unchanged does not wrap its cause, whose outcome may be unknown although the members have not changed.
func unchanged(cause error) error {
	return hawser.Errorf(hawser.CodeUnavailable, "change of members", "", "the previous change is not recorded yet (%s); retry", cause.Error())
}

// record submits the pending configurations, and the latest one.
func (r *MemberRecorder) record(ctx context.Context) error {
	if term := r.cfg.Term(); term != r.term { // another leader may have recorded later configurations
		r.term = term
		r.pending, r.last = nil, nil
	}
	if now := r.cfg.Members(); len(now) > 0 && !slices.Equal(now, r.last) && len(r.pending) < maxPending {
		r.pending = append(r.pending, now)
		r.last = now
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	for len(r.pending) > 0 && r.cfg.CanRecord() {
		res, err := r.cfg.Submit(ctx, &audit.Record{Members: r.pending[0]})
		if err := errors.Join(err, res.Err); err != nil {
			return err
		}
		r.pending = r.pending[1:]
	}
	return nil
}
