// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// A node name is 1 to 48 bytes of a-z, 0-9 and '-'. A node ID is a name followed by '-' and 8 hex
// digits.
func TestCheckNodeName(t *testing.T) {
	for name, ok := range map[string]bool{
		"n1": true, "a": true, "rack-7-node-12": true, strings.Repeat("x", 48): true, "n1-deadbeef": true,
		"": false, strings.Repeat("x", 49): false, "N1": false, "n_1": false, "n1.example": false, "-n": false, "n-": false, "a b": false,
		"n/1": false, "né": false, "n\x00": false, "a_b": false,
	} {
		err := CheckNodeName(name)
		if (err == nil) != ok || err != nil && !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("CheckNodeName(%q) = %v, want ok %v", name, err, ok)
		}
		id := newNodeID(name)
		if ok && (CheckNodeID(id) != nil || NodeName(id) != name) {
			t.Errorf("id %q of name %q is not recognised (name %q)", id, name, NodeName(id))
		}
	}
	for _, id := range []string{"", "n1", "n1-", "n1-1234567", "n1-123456789", "n1-DEADBEEF", "-deadbeef", "n1_deadbeef", "-n-deadbeef", "N-deadbeef"} {
		if CheckNodeID(id) == nil {
			t.Errorf("CheckNodeID(%q) = nil", id)
		}
	}
}

// Each address has one canonical form, and addresses that cannot be dialled are rejected.
func TestCanonicalAddress(t *testing.T) {
	for in, want := range map[string]string{
		"127.0.0.1:7421": "127.0.0.1:7421", "Host-A.Example:07421": "host-a.example:7421", "[::1]:7421": "[::1]:7421",
		"[0:0:0::1]:7421": "[::1]:7421", "[::ffff:10.0.0.1]:1": "10.0.0.1:1", " a:1 ": "a:1",
		"": "", "a": "", ":7421": "", "0.0.0.0:7421": "", "[::]:7421": "", "a:0": "", "a:65536": "", "a:http": "", "a b:1": "", "a:-1": "", "http://a:1": "", "-a:1": "",
		strings.Repeat("a", 300) + ":1": "",
	} {
		got, err := CanonicalAddress(in)
		if got != want || (err == nil) != (want != "") || err != nil && !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("CanonicalAddress(%q) = %q, %v; want %q", in, got, err, want)
		}
	}
}

// A new cluster ID is greater than the given lower bound, even if the clock would produce a smaller
// ID. Creation fails if no greater ID exists.
func TestNewClusterID(t *testing.T) {
	early, late := time.Unix(1000, 0), time.Unix(2000000000, 0)
	first, err := NewClusterID(late, ClusterID{}, false)
	if err != nil || first.IsZero() || first.Compare(ClusterID{}) <= 0 {
		t.Fatal(first, err)
	}
	second, err := NewClusterID(early, first, false)
	if err != nil || second.Compare(first) <= 0 || first.Compare(second) >= 0 || second.Compare(second) != 0 {
		t.Fatal(first, second, err)
	}
	safe, err := NewClusterID(early, second, true)
	if err != nil || safe.Compare(second) <= 0 || !safe.HasSafeDefaults() || first.HasSafeDefaults() || second.HasSafeDefaults() {
		t.Fatal(first, second, safe, err)
	}
	var last ClusterID
	for i := range last {
		last[i] = math.MaxUint8
	}
	if id, err := NewClusterID(late, last, true); err == nil {
		t.Fatal("minted above the last id:", id)
	}
	if first.Short() != first.String()[:8] {
		t.Fatal(first.Short(), first)
	}
}
