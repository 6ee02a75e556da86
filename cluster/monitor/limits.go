// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// nearRatio is the used share from which a limit counts as near.
	nearRatio = 0.8
	// Every limitTick, each table that is due is scanned for about limitBudget, in pages of
	// limitPage rows.
	limitTick   = 2 * time.Second
	limitBudget = 50 * time.Millisecond
	limitPage   = 500
	// The pause between two scans of a table is limitPauseFactor times the time that a scan takes,
	// within these bounds. A table of one page always gets the min pause.
	limitPauseFactor = 1000
	minLimitPause    = 5 * time.Second
	maxLimitPause    = time.Hour
)

// LimitUse describes the fullest subject of one limit.
type LimitUse struct {
	table.Fill
	// Near counts the subjects that use at least 80 % of the limit.
	Near int
}

// String omits the identity, because more callers may read conditions than may list identities.
func (u LimitUse) String() string {
	text := u.Limit
	if u.Identity != "" {
		text += " of an identity (see the leader's log)"
	}
	switch {
	case u.Subject.Name != "":
		text += fmt.Sprintf(" of agent %q", u.Subject)
	case u.Subject.Namespace != "":
		text += fmt.Sprintf(" in namespace %q", u.Subject.Namespace)
	}
	text += fmt.Sprintf(": %d of %d (%d %%)", u.Used, u.Max, int(100*u.Ratio()))
	if u.Near > 1 {
		text += fmt.Sprintf(", the fullest of %d", u.Near)
	}
	return text
}

// UseOf returns the use of a limit that has one subject.
func UseOf(name string, used, limit int) LimitUse {
	use := LimitUse{Limit: name, Used: uint64(max(used, 0)), Max: uint64(max(limit, 1))}
	if use.Ratio() >= nearRatio {
		use.Near = 1
	}
	return use
}

func limitNear(s *Snapshot) (found []condition.Finding) {
	if near := describeNear(s.Limits); near != "" {
		found = append(found, condition.Finding{Text: "a limit is nearly or fully used: " + near})
	}
	if near := describeNear(s.NodeLimits); near != "" {
		found = append(found, condition.Finding{Node: s.Node, Text: "a limit of node " + s.Node + " is nearly or fully used: " + near})
	}
	return found
}

// describeNear lists the limits that are near, or returns "".
func describeNear(uses []LimitUse) string {
	var near []string
	for _, use := range uses {
		if use.Near > 0 {
			near = append(near, use.String())
		}
	}
	return strings.Join(near, "; ")
}

// Limits measures the use of the state machine's limits. The zero value is ready to use.
type Limits struct{ uses atomic.Pointer[[]LimitUse] }

// Uses returns the latest measurements, sorted by limit, or nil while the node does not lead. The
// caller must not modify them.
func (l *Limits) Uses() []LimitUse {
	if uses := l.uses.Load(); uses != nil {
		return *uses
	}
	return nil
}

// Run is the [leader.Job] that takes the measurements.
func (l *Limits) Run(ctx context.Context, t leader.Term) {
	defer l.uses.Store(nil)
	var scans []*gaugeScan
	for _, g := range fsm.Gauges() {
		scans = append(scans, &gaugeScan{gauge: g})
	}
	t.Every(ctx, limitTick, func(hasJumped bool) {
		var uses []LimitUse
		for _, s := range scans {
			if hasJumped || !time.Now().Before(s.due) {
				s.step(t)
			}
			uses = slices.AppendSeq(uses, maps.Values(s.result))
		}
		slices.SortFunc(uses, func(a, b LimitUse) int { return cmp.Compare(a.Limit, b.Limit) })
		l.uses.Store(&uses)
	})
}

// gaugeScan is the state of the repeated scan of one table.
type gaugeScan struct {
	gauge table.Gauge
	due   time.Time
	// result belongs to the latest complete scan, and partial to the current scan.
	result, partial map[string]LimitUse
	// cursor is nil before a scan's first page. took is the time spent on full pages.
	cursor []byte
	took   time.Duration
}

// step continues the scan until it is complete or has used the budget of one tick.
func (s *gaugeScan) step(t leader.Term) {
	if s.cursor == nil {
		s.partial = map[string]LimitUse{}
		s.due = time.Time{}
	}
	for end := s.took + limitBudget; s.took < end; {
		start := time.Now()
		if err := s.page(t); err != nil {
			t.Logger.Warn("failed to measure the use of a limit", "error", err)
			*s = gaugeScan{gauge: s.gauge, result: s.result, due: time.Now().Add(time.Minute)}
			return
		}
		if s.cursor == nil {
			s.finish(t)
			return
		}
		s.took += time.Since(start)
	}
}

func (s *gaugeScan) page(t leader.Term) error {
	v, err := t.View()
	if err != nil {
		return err
	}
	if v.Info().Importing { // the state is incomplete
		s.cursor = nil
		return v.Close()
	}
	tx := v.Tx()
	tx.State.Time = t.Now().UnixNano()
	s.cursor, err = s.gauge.Scan(tx, s.cursor, limitPage, s.add)
	return errors.Join(err, v.Close())
}

func (s *gaugeScan) add(f table.Fill) {
	use, isKnown := s.partial[f.Limit]
	if !isKnown || f.Ratio() > use.Ratio() {
		use.Fill = f
	}
	if f.Ratio() >= nearRatio {
		use.Near++
	}
	s.partial[f.Limit] = use
}

func (s *gaugeScan) finish(t leader.Term) {
	for limit, use := range s.partial {
		isLogged := s.result[limit].Near > 0 && s.result[limit].Identity == use.Identity
		if use.Near > 0 && use.Identity != "" && !isLogged {
			t.Logger.Warn("an identity is near a limit", "limit", limit, "identity", use.Identity, "namespace", use.Subject.Namespace)
		}
	}
	pause := min(max(limitPauseFactor*s.took, minLimitPause), maxLimitPause)
	*s = gaugeScan{gauge: s.gauge, result: s.partial, due: time.Now().Add(pause)}
}
