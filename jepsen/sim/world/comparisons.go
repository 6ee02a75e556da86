// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/sim/reference"
	"github.com/hawserdb/hawser/snapshot"
)

// equalVerdict is the name of the check that a restore equals its source at the time that it prints.
const equalVerdict = "restores equal their source"

// comparison compares two states at the end of the run, so that each cluster's log is replayed once.
type comparison struct {
	// verdict is the name of the check, and subject describes the copy.
	verdict, subject string
	source, copied   *operand
	diff             func(source, copied *reference.State) []string
}

// operand is a state, or the moment of a log at which to compute the state.
type operand struct {
	log    *reference.Log
	moment reference.Moment
	state  *reference.State
}

func (b *backups) logOf(cluster string) *reference.Log {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.logs[cluster]
}

func (b *backups) expect(c comparison) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.comparisons = append(b.comparisons, c)
}

// expectEqual expects the contents of a backup to equal its cluster's data at the time in its header.
// purged is an agent that the operator has purged from the backup, or zero.
func (b *backups) expectEqual(w *world, h snapshot.Header, contents *reference.State, purged hawser.AgentID) {
	allowed := reference.Tolerance{Purged: b.resident.purgedAgents()}
	if !purged.IsZero() {
		allowed.Purged[purged] = true
	}
	b.expectCopy(w.now()+": the backup", h, &operand{state: contents}, allowed)
}

// expectRestored expects the same of a cluster at the end of its import.
func (b *backups) expectRestored(w *world, h snapshot.Header) {
	allowed := reference.Tolerance{Purged: b.resident.purgedAgents(), IsImported: true}
	b.expectCopy(w.now()+": the restore", h, &operand{log: &w.applied, moment: reference.Imported()}, allowed)
}

func (b *backups) expectCopy(subject string, h snapshot.Header, copied *operand, allowed reference.Tolerance) {
	cluster := backupstore.ClusterOf(h.ClusterID)
	b.expect(comparison{
		verdict: equalVerdict, subject: fmt.Sprintf("%s of cluster %s at %s", subject, cluster, h.StateTime().Format(time.RFC3339Nano)),
		source: &operand{log: b.logOf(cluster), moment: reference.At(h.StateTime(), h)}, copied: copied,
		diff: func(source, copied *reference.State) []string { return reference.Diff(source, copied, allowed) },
	})
}

// expectKept expects that a restored cluster still has every version that it has imported.
func (b *backups) expectKept(w *world) {
	b.expect(comparison{
		verdict: retentionVerdict, subject: w.now() + ": removed during the pause", diff: reference.Removed,
		source: &operand{log: &w.applied, moment: reference.Imported()}, copied: &operand{log: &w.applied, moment: w.applied.Now()},
	})
}

// maxDifferences is the max number of differences that the result lists for one comparison.
const maxDifferences = 5

// compareCopies makes all comparisons.
func (s *simulation) compareCopies(ctx context.Context) error {
	var operands []*operand
	for _, c := range s.backups.comparisons {
		operands = append(operands, c.source, c.copied)
	}
	for _, o := range operands {
		if o.state == nil {
			if err := resolve(ctx, o.log, operands); err != nil {
				return fmt.Errorf("replay a cluster's log: %w", err)
			}
		}
	}
	for _, c := range s.backups.comparisons {
		v, differences := check.Verdict{Name: c.verdict, Checked: c.source.state.Len()}, c.diff(c.source.state, c.copied.state)
		for _, text := range differences[:min(len(differences), maxDifferences)] {
			v.Violations = append(v.Violations, fmt.Sprintf("%s: %s (%d differences)", c.subject, text, len(differences)))
		}
		s.add(Result{Verdicts: []check.Verdict{v}})
	}
	return nil
}

// resolve computes the states of all operands of one log.
func resolve(ctx context.Context, log *reference.Log, operands []*operand) error {
	var own []*operand
	var moments []reference.Moment
	for _, o := range operands {
		if o.log == log {
			own, moments = append(own, o), append(moments, o.moment)
		}
	}
	states, err := log.States(ctx, moments)
	for i, state := range states {
		own[i].state = state
	}
	return err
}
