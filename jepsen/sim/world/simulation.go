// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
)

// simulation is one run of a plan. It has one [world], and one more for each loss of the cluster.
type simulation struct {
	Plan

	// backups is nil if the nodes write no backups.
	backups *backups
	current atomic.Pointer[world]

	mu     sync.Mutex // guards result
	result Result
}

// run runs a plan in the caller's synctest bubble. An error means that the harness failed.
func run(ctx context.Context, plan Plan) (Result, error) {
	if err := os.WriteFile(secretFile, []byte(peer.NewSecret()), 0o600); err != nil {
		return Result{}, err
	}
	s := &simulation{Plan: plan}
	stored, err := s.setUpBackups()
	if err != nil {
		return Result{}, err
	}
	for number, l := range plan.lives() {
		w, err := s.newWorld(ctx, uint64(number), stored)
		if err != nil {
			return Result{}, err
		}
		var failure error
		if stored, failure = w.live(ctx, l); failure != nil {
			w.report("the run ends early", failure)
		}
		if err := w.finish(); err != nil {
			return Result{}, err
		}
		if w.destroy(); failure != nil {
			break
		}
	}
	if s.backups != nil {
		err = s.compareCopies(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.result, err
}

// add adds a partial result to the result of the run.
func (s *simulation) add(r Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.result = Result{Verdicts: append(s.result.Verdicts, r.Verdicts...), Ops: s.result.Ops + r.Ops, Virtual: s.result.Virtual + r.Virtual}
}

// count records that the named check has examined one more item.
func (s *simulation) count(name string) {
	s.add(Result{Verdicts: []check.Verdict{{Name: name, Checked: 1}}})
}

// live runs the cluster for one life of the plan, and returns the bucket as it was when the clients'
// time ended.
//
// That moment is the loss of the cluster: the next cluster sees nothing that happens later. The lost
// cluster still heals and reports its final state, so that every checker runs on its whole history.
func (w *world) live(ctx context.Context, l life) (left *bucket.Bucket, err error) {
	if w.location == nil {
		if err := w.begin(ctx); err != nil {
			return nil, err
		}
		w.awaitQuiet()
		if err := w.work(ctx, l.work, func() {}); err != nil {
			return nil, err
		}
		w.checkLayout(ctx)
		w.checkStalls(ctx)
		return nil, nil
	}
	if err := w.prepareBackups(ctx, l); err != nil {
		return nil, err
	}
	atLoss := make(chan *bucket.Bucket, 1)
	if err := w.work(ctx, l.work, func() { atLoss <- w.location.Clone() }); err != nil {
		return nil, err
	}
	w.checkArchiveCount(l)
	if !l.isLost {
		err = w.checkLocation(ctx)
	}
	return <-atLoss, err
}

// destroy kills all nodes permanently.
func (w *world) destroy() {
	for _, n := range w.nodes {
		n.destroy()
	}
}

// period is an interval of a plan's time.
type period struct{ from, to time.Duration }

// faults returns the faults of a plan that begin in the period.
func (d period) faults(p Plan) (faults []Fault) {
	for _, f := range p.Faults {
		if f.At >= d.from && f.At < d.to {
			faults = append(faults, f)
		}
	}
	return faults
}

// life is the part of a plan that one cluster runs.
type life struct {
	// restore is the period of the fault lose-cluster that precedes this life, and is zero for the first
	// life. The clients run during work.
	restore, work period
	isLost        bool
}

// lives splits the plan at each loss of the cluster. A loss during the period of another has no effect
// of its own.
func (p Plan) lives() []life {
	lives := []life{{work: period{0, p.Duration}}}
	for _, f := range p.sortedFaults() {
		if last := &lives[len(lives)-1]; f.Kind == LoseCluster && f.At > last.work.from && f.At < p.Duration {
			last.work.to, last.isLost = f.At, true
			end := f.At + f.For
			lives = append(lives, life{restore: period{f.At, end}, work: period{end, max(p.Duration, end+time.Second)}})
		}
	}
	return lives
}
