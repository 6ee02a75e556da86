// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/auth"
)

// useEveryLimit stores something in each table that has a gauge.
func (d *driver) useEveryLimit() {
	d.now = 1e18
	d.must(&RaiseLevel{Level: MaxLevel})
	a, b, session := inDefault("a"), inDefault("a/b"), hawser.SessionID{1}
	d.save(a)
	d.save(b)
	txn := func(id string) *twophase.BeginTxn {
		return &twophase.BeginTxn{ID: hawser.TxnID{Namespace: "default", ID: id}, Participants: []twophase.TxnTask{{Agent: b}}, Manual: true, Deadline: d.now + 1e9}
	}
	for _, c := range []Command{
		&access.AddToken{ID: access.TokenID{1}, Hash: auth.Hash{1}, Identity: "root", Admin: true},
		&access.AddToken{ID: access.TokenID{2}, Hash: auth.Hash{2}, Identity: "expired", Expires: d.now + 3},
		&inbox.OpenSession{Namespace: "default", Session: session, Deadline: d.now + 1e9},
		&inbox.OpenSession{Namespace: "default", Session: hawser.SessionID{2}, Owner: "root", Deadline: d.now + 1e9},
		&inbox.SendMessage{Agent: a, ID: hawser.MessageID{Session: session, Sequence: 1}, Payload: []byte("12")},
		&inbox.SendMessage{Agent: a, ID: hawser.MessageID{Session: session, Sequence: 2}, Payload: []byte("34")},
		&inbox.SendMessage{Agent: b, ID: hawser.MessageID{Session: session, Sequence: 3}, Payload: []byte("56")},
		&cut.MakeCut{Name: inDefault("cut"), Agents: []string{a.Name}},
		&history.Pin{Agent: a, Number: 1, Pinned: true},
		&history.SetRetention{Namespace: "default", Rules: &hawser.Retention{KeepLast: 5}},
		&quota.SetLimits{Namespace: "default", Bytes: 1e6, Agents: 10, Versions: 20},
		&queue.Serve{Prefix: inDefault("served")},
		&stream.Append{Agent: b, Writer: [16]byte{1}, Sequence: 1, TTL: time.Hour, Entries: []hawser.StreamEntry{{Attempt: "1", Values: []json.RawMessage{[]byte("1")}}}},
		txn("aborted"),
		&twophase.DecideTxn{ID: txn("aborted").ID, Reason: "test"},
		txn("open"),
		&claim.OpenLease{Lease: hawser.LeaseID{1}, TTL: time.Minute},
	} {
		d.now++
		d.must(c)
	}
	held := d.must(&claim.Acquire{Resource: hawser.Resource{Kind: hawser.ResourceClaim, Name: a}, Lease: hawser.LeaseID{1}})
	d.must(&effect.BeginEffect{Agent: a, ID: "pay", Policy: hawser.OnUnknownRetry, Fence: held.Grant.Token})
}

// measure returns the total use and the max of each limit. It scans in pages of the given size.
func (d *driver) measure(page int) map[string][2]uint64 {
	found := map[string][2]uint64{}
	add := func(f table.Fill) { found[f.Limit] = [2]uint64{found[f.Limit][0] + f.Used, f.Max} }
	d.view(func(v *View) {
		for _, g := range Gauges() {
			next, err := g.Scan(v.Tx(), nil, page, add)
			for err == nil && next != nil {
				next, err = g.Scan(v.Tx(), next, page, add)
			}
			if err != nil {
				d.tb.Fatal(err)
			}
		}
	})
	return found
}

// Claim: the gauges report each subject once, with any page size, and the manual lists each limit.
func TestGauges(t *testing.T) {
	manual, err := os.ReadFile("../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	const some = 1 << 63 // any use above 0, for sizes that depend on an encoding
	want := map[string][2]uint64{
		"tokens": {1, 2000}, "role-bindings": {1, 2000}, "retention-policies": {1, 1000}, "quotas": {1, 1000},
		"leases": {1, 200_000}, "holds-of-a-lease": {1, 10_000}, "served-prefixes": {1, 1000}, "served-prefixes-in-cluster": {1, 10_000},
		"sender-sessions": {2, 10_000}, "inbox-messages": {3, 10_000}, "inbox-bytes": {6, 64 << 20},
		"cuts": {1, 1000}, "cut-messages": {2, 100_000}, "cut-message-bytes": {4, 128 << 20},
		"quota-bytes": {some, 1e6}, "quota-agents": {2, 10}, "quota-versions": {2, 20},
		"transaction-log": {some, 1 << 30}, "unfinished-transactions": {1, 10_000}, "prepared-bytes": {0, 1 << 30},
		"stream-bytes": {some, 64 << 20}, "pins": {1, 1000}, "state-size": {54, 256 << 20}, "fork-depth": {1, 64},
	}
	d := newDriver(t)
	d.useEveryLimit()
	for _, page := range []int{1, 2, 100} {
		found := d.measure(page)
		if len(found) != len(want) {
			t.Errorf("pages of %d: %d limits, want %d: %v", page, len(found), len(want), found)
		}
		for limit, got := range found {
			if want[limit][0] == some && got[0] > 0 {
				got[0] = some
			}
			if got != want[limit] {
				t.Errorf("pages of %d: %s is %v, want %v", page, limit, got, want[limit])
			}
			if !strings.Contains(string(manual), "`"+limit+"`") {
				t.Errorf("docs/reference/limits.md lacks %s", limit)
			}
		}
	}
}
