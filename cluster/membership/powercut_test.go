// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"reflect"
	"testing"

	"github.com/hawserdb/hawser/internal/simdisk"
)

// Claim: the node.json that a start finds or makes is still there after a power cut, also in a
// directory whose parents are new, and wherever the process before was killed.
func TestDirectory_StartCountsWhatIsDurable(t *testing.T) {
	start := func(d *simdisk.Disk) *NodeFile {
		dir, err := OpenDirectory("/var/lib/hawser", "n1", DirectoryOptions{FS: d.FS()})
		if err != nil {
			t.Fatal(err)
		}
		return dir.Node()
	}
	d := simdisk.New(1)
	var killed []*simdisk.Disk
	d.Watch(func(string) { killed = append(killed, d.Clone()) })
	if err := NewBook(start(d)).Learn(Address{ID: "n2-00000002", Peer: "b:2"}); err != nil {
		t.Fatal(err)
	}
	for changes, d := range append(killed, d.Clone()) {
		want := start(d).State()
		d.Restart(simdisk.PowerCut)
		if got := start(d).State(); !reflect.DeepEqual(got, want) {
			t.Errorf("killed after %d changes: a start found %+v, and the next after a power cut %+v", changes, want, got)
		}
	}
}
