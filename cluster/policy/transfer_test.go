// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"strings"
	"testing"
	"time"
)

func TestTransferTarget(t *testing.T) {
	const slow = 2 * time.Second
	well := func(id string, last uint64) Successor {
		return Successor{ID: id, LastIndex: last, Append: time.Millisecond, Contact: 300 * time.Millisecond}
	}
	bad := func(id string, change func(*Successor)) Successor {
		s := well(id, 9)
		change(&s)
		return s
	}
	slowDisk := bad("c", func(s *Successor) { s.Append = slow })
	silent := bad("c", func(s *Successor) { s.Contact = 20 * time.Second })
	gossiped := bad("c", func(s *Successor) { s.Contact, s.Alive = 20*time.Second, true })
	for _, c := range []struct {
		name       string
		in         LeaderStats
		to, reason string
	}{
		{"all is well", LeaderStats{Leading: time.Hour, Voters: 3, Others: []Successor{well("b", 9), well("c", 9)}}, "", ""},
		{"a slow disk", LeaderStats{Leading: time.Hour, Waiting: slow, Append: slow, Voters: 3, Others: []Successor{well("b", 8), well("c", 9)}}, "c", "2s to write a log entry"},
		{"a slow disk, two appends in a row", LeaderStats{Leading: time.Hour, Waiting: time.Second / 2, Pending: slow, Append: 3 * time.Second / 2, Voters: 3, Others: []Successor{well("b", 8), well("c", 9)}}, "c", "waited for 2s"},
		{"a long queue, and a short stall", LeaderStats{Leading: time.Hour, Waiting: time.Second / 2, Pending: 2 * slow, Append: 900 * time.Millisecond, Voters: 3, Others: []Successor{well("b", 8), well("c", 9)}}, "", ""},
		{"a slow disk, nothing waits", LeaderStats{Leading: time.Hour, Append: slow, Voters: 3, Others: []Successor{well("b", 8), well("c", 9)}}, "", ""},
		{"a slow network", LeaderStats{Leading: time.Hour, Waiting: slow, Append: time.Millisecond, Voters: 3, Others: []Successor{well("b", 9), well("c", 8)}}, "b", "network"},
		{"uploads on a thin link", LeaderStats{Leading: time.Hour, Waiting: slow, WaitingBytes: 256 << 10, Voters: 3, Others: []Successor{well("b", 9), well("c", 8)}}, "", ""},
		{"uploads that do not arrive", LeaderStats{Leading: time.Hour, Waiting: slow + maxTransferTime, WaitingBytes: 8 << 20, Voters: 3, Others: []Successor{well("b", 9), well("c", 8)}}, "b", "network"},
		{"uploads and a slow disk", LeaderStats{Leading: time.Hour, Waiting: slow, WaitingBytes: 8 << 20, Append: slow, Voters: 3, Others: []Successor{well("b", 9), well("c", 8)}}, "b", "entry"},
		{"a disk that stalls for a second", LeaderStats{Leading: time.Hour, Waiting: time.Second, Pending: time.Second, Append: time.Second, Voters: 3, Others: []Successor{well("b", 9), well("c", 9)}}, "", ""},
		{"it has only begun", LeaderStats{Leading: time.Second, Waiting: slow, Append: slow, Voters: 3, Others: []Successor{well("b", 9), well("c", 9)}}, "", ""},
		{"one other has a slow disk too", LeaderStats{Leading: time.Hour, Waiting: slow, Append: slow, Voters: 3, Others: []Successor{well("b", 9), slowDisk}}, "", ""},
		{"one other is silent", LeaderStats{Leading: time.Hour, Waiting: slow, Append: slow, Voters: 3, Others: []Successor{well("b", 9), silent}}, "", ""},
		{"one other is known by gossip only", LeaderStats{Leading: time.Hour, Waiting: slow, Voters: 3, Others: []Successor{well("b", 10), gossiped}}, "b", "network"},
		{"three of five are well", LeaderStats{Leading: time.Hour, Waiting: slow, Append: slow, Voters: 5, Others: []Successor{well("a", 7), well("b", 9), slowDisk, well("d", 8)}}, "b", "entry"},
		{"two voters", LeaderStats{Leading: time.Hour, Waiting: slow, Append: slow, Voters: 2, Others: []Successor{well("b", 9)}}, "", ""},
		{"alone", LeaderStats{Leading: time.Hour, Waiting: slow, Append: slow, Voters: 1}, "", ""},
	} {
		to, reason := TransferTarget(c.in)
		if to != c.to || !strings.Contains(reason, c.reason) || (reason == "") != (c.reason == "") {
			t.Errorf("%s: to %q because %q; want %q because %q", c.name, to, reason, c.to, c.reason)
		}
	}
}
