// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// revocationDelay is the max time from the response to a revocation until every node enforces it.
const revocationDelay = 2 * time.Second

// Identities checks access control (G11). More than two seconds after a revocation, the identity
// must not save, read, or receive new events. As the only exception, a node that has had no leader
// for two seconds may serve a read that is no newer than the revocation. An identity with
// permission must never be denied.
func Identities(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "identities"}
	who := newPermissions(ops, final)
	allowed, refused, cutOff := 0, 0, 0
	for _, op := range ops {
		if op.As == "" || op.Node == "" {
			continue
		}
		last := who.last(op)
		isRefused := op.Code == hawser.CodeUnauthenticated || op.Code == hawser.CodePermissionDenied
		switch {
		case last.Outcome != history.OK: // it is unknown whether the identity had permission, so there is nothing to check
		case last.Kind == history.Grant && last.Return <= op.Call:
			v.Checked++
			if isRefused {
				v.add("an authorized call was denied: %s\n  %s", describe(op), describe(last))
			} else if op.Outcome == history.OK {
				allowed++
			}
		case last.Kind == history.Revoke && last.Return+revocationDelay < op.Call:
			v.Checked++
			if isRefused {
				refused++
			}
			if !who.tookEffect(op, last) {
				continue
			}
			if why := who.violation(op, last); why != "" {
				v.add("%s: %s\n  %s", why, describe(op), describe(last))
			} else {
				cutOff++
			}
		}
	}
	for _, op := range ops {
		if op.Kind == history.Grant && op.Outcome == history.Failed {
			v.Inconclusive = "cannot create an identity: " + op.Error
		}
	}
	if v.Checked > 0 && (allowed == 0 || refused == 0) {
		v.Inconclusive = fmt.Sprintf("%d authorized calls succeeded and %d unauthorized calls were denied; the check needs some of both", allowed, refused)
	}
	v.note(fmt.Sprintf("%d allowed, %d denied, %d stale reads at nodes without a leader", allowed, refused, cutOff))
	return v
}

// permissions indexes a history, to look up whether an identity had permission at a given time.
type permissions struct {
	// changes lists the grants and revocations of each identity, in order.
	changes map[string][]history.Op
	// saved maps a revision to the call time of the save that created it, by any client.
	saved map[uint64]time.Duration
	// stored is the set of values in the final state of any node.
	stored map[string]bool
	// begun lists the times at which each node started or resumed. led lists the operations that
	// each node answered while it knew a leader.
	begun map[string][]time.Duration
	led   map[string][]history.Op
}

func newPermissions(ops []history.Op, final Final) *permissions {
	r := &permissions{
		changes: map[string][]history.Op{}, saved: map[uint64]time.Duration{}, stored: map[string]bool{},
		begun: map[string][]time.Duration{}, led: map[string][]history.Op{},
	}
	for _, op := range ops {
		switch {
		case op.Kind == history.Grant || op.Kind == history.Revoke:
			r.changes[op.As] = append(r.changes[op.As], op)
		case op.Kind == history.Begun:
			r.begun[op.Node] = append(r.begun[op.Node], op.Call)
		case op.Kind == history.Save && op.Outcome == history.OK:
			r.saved[op.Revision] = op.Call
		case op.Led && op.Outcome == history.OK:
			r.led[op.Node] = append(r.led[op.Node], op)
		}
	}
	for chains := range maps.Values(final) {
		for chain := range maps.Values(chains) {
			for _, version := range chain {
				r.stored[version.Value] = true
			}
		}
	}
	return r
}

// last returns the latest permission change of op's identity that started before op returned.
func (r *permissions) last(op history.Op) (last history.Op) {
	for _, change := range r.changes[op.As] {
		if change.Call <= op.Return && change.Call >= last.Call {
			last = change
		}
	}
	return last
}

// tookEffect reports whether op took effect although it started after the revocation.
func (r *permissions) tookEffect(op, revoked history.Op) bool {
	switch op.Kind { //nolint:exhaustive // identities perform no other kinds
	case history.Save:
		return op.Outcome == history.OK || r.stored[op.Value]
	case history.Restore:
		return op.Outcome == history.OK && op.Version != 0
	case history.Saw: // an event for a save from before the revocation may still arrive
		return r.saved[op.Revision] > revoked.Return+revocationDelay
	}
	return false
}

// violation returns the reason why op, which succeeded after the identity's permission was revoked,
// violates access control. It returns "" if op is a stale read that a node without a leader may
// serve.
func (r *permissions) violation(op, revoked history.Op) string {
	from := op.Return - revocationDelay
	switch {
	case op.Kind != history.Restore || !op.Stale:
		return "an unauthorized call succeeded"
	case op.Revision > revoked.Revision: // a revocation creates no revision of its own
		return "a node that knew of the revocation allowed the read"
	case slices.ContainsFunc(r.begun[op.Node], func(at time.Duration) bool { return from < at && at <= op.Return }):
		return "a node that had just started or been paused allowed the read"
	}
	first, last := time.Duration(-1), time.Duration(-1)
	for _, answer := range r.led[op.Node] {
		if answer.Call < from || answer.Return >= op.Call {
			continue
		}
		if first < 0 {
			first = answer.Return
		}
		last = max(last, answer.Call)
	}
	if last-first >= minLeaderTime {
		return "a node that had a leader allowed the read"
	}
	return ""
}

// minLeaderTime is the time for which a node must have known a leader before the checker expects
// the node to behave accordingly.
const minLeaderTime = 200 * time.Millisecond
