// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"io/fs"
	"path/filepath"
	"reflect"
	"runtime"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// Claim: the node.json that a start finds or creates survives a power failure, even if the
// directory's parents are new, and no matter where the previous process was killed.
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

// unsyncable is a file system on which the syncs of one directory fail.
type unsyncable struct {
	disk.FS
	dir string
	err error
}

func (u unsyncable) OpenFile(name string, flag int, perm fs.FileMode) (disk.File, error) {
	f, err := u.FS.OpenFile(name, flag, perm)
	if err == nil && name == u.dir {
		f = unsynced{f, u.err}
	}
	return f, err
}

type unsynced struct {
	disk.File
	err error
}

func (u unsynced) Sync() error { return u.err }

// Claim: a node starts in a volume that is mounted on a read-only image, but not if syncing the
// parent fails with a disk error.
func TestDirectory_ReadOnlyParent(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("directories are not synced")
	}
	for answer, starts := range map[syscall.Errno]bool{syscall.EINVAL: true, syscall.EROFS: true, syscall.EIO: false} {
		files := unsyncable{simdisk.New(1).FS(), "/image", answer}
		if _, err := OpenDirectory(filepath.Join(files.dir, "data"), "n1", DirectoryOptions{FS: files}); (err == nil) != starts {
			t.Errorf("a sync of the parent says %q, and the start %v", answer, err)
		}
	}
}
