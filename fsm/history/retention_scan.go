// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

const (
	// maxDueRanges limits the ranges reported per agent. The next scan finds the rest.
	maxDueRanges = 4096
	// defaultScan is the default number of agents per scan. Once a scan has read maxScanReads
	// records, it stops after the current agent.
	defaultScan  = 10_000
	maxScanReads = 100_000
)

// Prunable lists the versions of an agent that retention does not keep.
type Prunable struct {
	Agent hawser.AgentID
	// Ranges is ascending and covers only existing versions. It may exceed the limit of one
	// [Prune], and is incomplete if very many versions are due.
	Ranges []NumberRange
	// Versions counts the versions in Ranges, and Bytes is their stored size.
	Versions, Bytes uint64
}

// add adds a prunable version to p. If s.totalsOnly is set, it does not update the ranges.
func (s *retentionScan) add(p *Prunable, v candidate) {
	p.Versions++
	p.Bytes += v.bytes
	if !s.totalsOnly {
		p.Ranges = addNumber(p.Ranges, v.number)
	}
}

// addNumber extends the last range by number if they are adjacent, and otherwise appends a range.
func addNumber(ranges []NumberRange, number uint64) []NumberRange {
	if n := len(ranges); n > 0 {
		switch r := &ranges[n-1]; number {
		case r.To + 1:
			r.To = number
			return ranges
		case r.From - 1:
			r.From = number
			return ranges
		}
	}
	return append(ranges, NumberRange{From: number, To: number})
}

// full reports whether p already holds the maximum number of version ranges, maxDueRanges.
func (p *Prunable) full() bool { return len(p.Ranges) >= maxDueRanges }

// Prunable returns the versions of an agent that retention does not keep at cluster time now. It
// returns hawser.ErrNotFound for an agent without a live version.
func (v *View) Prunable(id hawser.AgentID, now time.Time) (Prunable, error) {
	return v.Scanner(nil).Prunable(id, now)
}

// Prunable is like [View.Prunable].
func (sc Scanner) Prunable(id hawser.AgentID, now time.Time) (Prunable, error) {
	v := sc.v
	a, err := v.agent(id)
	if err != nil {
		return Prunable{}, err
	}
	if a.Live == 0 {
		return Prunable{}, table.NotFound("agent", id, "the agent was deleted")
	}
	rules, _, err := v.RetentionOf(id)
	if err != nil {
		return Prunable{}, err
	}
	s := sc.at(now)
	return s.due(id, a, rules)
}

// PruneScan returns the versions that retention does not keep at cluster time now, by agent in
// ascending order. It starts after the given agent, or with the first agent if that is zero. It
// scans up to limit agents (0 selects a default), and fewer if they have very many versions. If
// more is true, the scan should continue after last.
func (v *View) PruneScan(after hawser.AgentID, limit int, now time.Time) (items []Prunable, last hawser.AgentID, more bool, err error) {
	return v.Scanner(nil).PruneScan(after, limit, now)
}

// PruneScan is like [View.PruneScan].
func (sc Scanner) PruneScan(after hawser.AgentID, limit int, now time.Time) (items []Prunable, last hawser.AgentID, more bool, err error) {
	return sc.v.pruneScan(sc.at(now), after, limit)
}

// PruneCount is like PruneScan, but its items have complete totals and no ranges.
func (v *View) PruneCount(after hawser.AgentID, limit int, now time.Time) (items []Prunable, last hawser.AgentID, more bool, err error) {
	return v.pruneScan(retentionScan{v: v, now: now, totalsOnly: true}, after, limit)
}

// PruneDryRun is like PruneScan, as if the policy for prefix were set to rules, or removed if rules
// is nil. It covers only the agents that the policy would apply to or applied to. The items have
// totals but no ranges.
func (v *View) PruneDryRun(namespace, prefix string, rules *hawser.Retention, after hawser.AgentID, limit int, now time.Time) (
	items []Prunable, last hawser.AgentID, more bool, err error,
) {
	prefix = strings.TrimSuffix(prefix, "/")
	return v.pruneScan(retentionScan{v: v, now: now, try: &hawser.AgentID{Namespace: namespace, Name: prefix}, rules: rules, totalsOnly: true}, after, limit)
}

// retentionScan holds the state of one search for prunable versions.
type retentionScan struct {
	v   *View
	now time.Time
	// marks is nil if the scan neither uses nor leaves bookmarks.
	marks *Bookmarks
	// policies holds all retention policies. In a dry run, the field try names the prefix whose
	// policy would change, and the field rules holds the proposed rules, or nil if the policy would
	// be removed.
	policies policies
	try      *hawser.AgentID
	rules    *hawser.Retention
	// totalsOnly is set if the scan counts the prunable versions without listing them.
	totalsOnly bool
	// reads counts the records that were read.
	reads int
}

func (v *View) pruneScan(s retentionScan, after hawser.AgentID, limit int) (items []Prunable, last hawser.AgentID, more bool, err error) {
	if v.State.Importing {
		return nil, after, false, table.ErrImporting()
	}
	if s.policies, err = v.policies(""); err != nil {
		return nil, after, false, err
	}
	lower, upper := s.bounds()
	if !after.IsZero() {
		if start := append(table.AgentKey(nil, table.PrefixAgent, after), 0); string(start) > string(lower) {
			lower = start
		}
	}
	if limit <= 0 {
		limit = defaultScan
	}
	last = after
	if string(lower) >= string(upper) {
		return nil, last, false, nil
	}
	it, err := v.Snap.Iter(lower, upper)
	if err != nil {
		return nil, after, false, err
	}
	for scanned := 0; err == nil && it.Next(); scanned++ {
		if more = scanned == limit || s.reads >= maxScanReads; more {
			break
		}
		var item Prunable
		if item, err = s.agent(it.Key(), it.Value()); err == nil {
			last = item.Agent
			if item.Versions > 0 {
				items = append(items, item)
			}
		}
	}
	if err = errors.Join(err, it.Close()); err != nil {
		return nil, after, false, err
	}
	return items, last, more, nil
}

// bounds returns a key range that includes all agents to scan, and possibly others.
func (s *retentionScan) bounds() (lower, upper []byte) {
	if s.try == nil {
		return []byte{table.PrefixAgent}, []byte{table.PrefixAgent + 1}
	}
	lower = table.AgentKey(nil, table.PrefixAgent, *s.try)
	return lower, table.KeyAfter(lower)
}

// agent returns the prunable versions of a stored agent.
func (s *retentionScan) agent(key, value []byte) (Prunable, error) {
	id, ok := table.SplitAgentKey(key)
	a, err := table.Parse[table.AgentRecord](value)
	if !ok || err != nil || a.Live == 0 {
		return Prunable{}, table.DamagedKey("agent", id, 0)
	}
	rules, concerned := s.rulesOf(id)
	if !concerned {
		return Prunable{Agent: id}, nil
	}
	return s.due(id, *a, rules)
}

// rulesOf returns the rules that apply to an agent, and whether the scan covers the agent.
func (s *retentionScan) rulesOf(id hawser.AgentID) (rules hawser.Retention, concerned bool) {
	rules, source := s.policies.of(id)
	if s.try == nil {
		return rules, true
	}
	if s.try.Name != "" && id.Name != s.try.Name && !strings.HasPrefix(id.Name, s.try.Name+"/") {
		return rules, false
	}
	if source != nil && len(source.Prefix) > len(s.try.Name) {
		return rules, false // the dry run does not cover this agent, because a policy with a longer prefix applies to it
	}
	if s.rules != nil {
		return *s.rules, true
	}
	// The dry run simulates removing this prefix's retention policy, so the policy of a shorter
	// prefix applies instead.
	up := *s.try
	if up.Name == "" {
		return hawser.DefaultRetention(), true
	}
	up.Name = up.Name[:max(0, strings.LastIndexByte(up.Name, '/'))]
	rules, _ = s.policies.of(up)
	return rules, true
}

// due returns the versions of a live agent that the retention rules allow to be removed.
func (s *retentionScan) due(id hawser.AgentID, a table.AgentRecord, rules hawser.Retention) (p Prunable, err error) {
	p.Agent = id
	if s.try != nil {
		if expired, _, err := s.isExpired(id, a, rules); err != nil || expired {
			p.Versions, p.Bytes = a.Versions, a.Stored
			return p, err
		}
	}
	if keepsAll(&a, rules, s.now) {
		return p, nil
	}
	if mark := s.bookmark(id, &a); mark != nil {
		return s.resume(id, &a, rules, &mark.progress)
	}
	if !thins(rules) { // even without a bookmark, only the oldest versions are read
		return s.resume(id, &a, rules, &progress{})
	}
	k := newRetentionFilter(rules, s.now)
	err = s.newestFirst(id, a.Floor+1, a.Head, func(v candidate) bool {
		if !k.keep(v) && v.number > a.Spared(s.now.UnixNano()) {
			s.add(&p, v)
		}
		return !p.full()
	})
	slices.Reverse(p.Ranges)
	return p, err
}

// keepsAll reports whether the retention rules certainly keep all versions of an agent. It decides
// from the agent's record alone, without reading the versions.
func keepsAll(a *table.AgentRecord, rules hawser.Retention, now time.Time) bool {
	return rules.KeepsAll() || a.Versions <= max(1, rules.KeepLast) ||
		rules.KeepWithin > 0 && a.Created >= since(rules.KeepWithin, now)
}

// newestRestorable returns the number of the newest version that is not bad, or 0.
func (s *retentionScan) newestRestorable(id hawser.AgentID, a table.AgentRecord) (number uint64, err error) {
	err = s.newestFirst(id, a.Floor+1, a.Live, func(v candidate) bool {
		if !v.bad {
			number = v.number
		}
		return v.bad
	})
	return number, err
}

// newestFirst yields the existing versions in [from, to], newest first, until yield returns false.
func (s *retentionScan) newestFirst(id hawser.AgentID, from, to uint64, yield func(candidate) bool) error {
	return s.each(id, from, to, (*engine.Iterator).Next, yield)
}

// oldestFirst is like newestFirst in ascending order.
func (s *retentionScan) oldestFirst(id hawser.AgentID, from, to uint64, yield func(candidate) bool) error {
	return s.each(id, from, to, (*engine.Iterator).Prev, yield)
}

func (s *retentionScan) each(id hawser.AgentID, from, to uint64, move func(*engine.Iterator) bool, yield func(candidate) bool) error {
	if from > to {
		return nil
	}
	it, err := s.v.Snap.Iter(table.VersionKey(nil, id, to), append(table.VersionKey(nil, id, from), 0))
	if err != nil {
		return err
	}
	for more := true; more && err == nil && move(it); {
		s.reads++
		v, exists, ok := parseCandidate(it.Value())
		switch {
		case !ok || v.number < from || v.number > to:
			err = table.DamagedKey("record", id, 0)
		case exists:
			more = yield(v)
		}
	}
	return errors.Join(err, it.Close())
}

// parseCandidate decodes the fields of a stored record that retention needs, and reports whether
// the record is an existing version.
func parseCandidate(b []byte) (v candidate, exists, ok bool) {
	f := table.Decoder(b)
	var rec table.VersionRecord
	rec.Head(&f)
	v = candidate{
		number: rec.Number, created: rec.Created, size: rec.Size, bytes: rec.Stored, at: rec.Place(), pinned: rec.Holds() != 0, bad: rec.State == hawser.VersionBad,
	}
	return v, rec.State == hawser.VersionLive || v.bad, !f.Bad()
}
