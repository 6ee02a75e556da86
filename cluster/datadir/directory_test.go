// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

func openDirectory(t *testing.T, path, name string) *Directory {
	t.Helper()
	d, err := Open(path, name, Options{BallastBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// A new directory is accessible only to its owner. It gets a new node ID, which stays the same when
// it is reopened.
func TestDirectory_NewAndReopened(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a", "data")
	d := openDirectory(t, path, "n1")
	id := d.Node().State().Node
	if NodeName(id) != "n1" || d.Path() != path {
		t.Fatal(id, d.Path())
	}
	if runtime.GOOS != "windows" {
		for name, want := range map[string]os.FileMode{"": 0o700, nodeFileName: 0o600, lockFileName: 0o600} {
			if info, err := os.Stat(filepath.Join(path, name)); err != nil || info.Mode().Perm() != want {
				t.Errorf("%q has mode %v, %v; want %v", name, info.Mode(), err, want)
			}
		}
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	// Simulate the temporary file that a crash during a write of node.json leaves behind.
	must(t, os.WriteFile(filepath.Join(path, nodeFileName+".tmp"), []byte(checksumPrefix), 0o600))
	if again := openDirectory(t, path, "n1"); again.Node().State().Node != id {
		t.Errorf("id changed from %s to %s", id, again.Node().State().Node)
	}
	if other := openDirectory(t, t.TempDir(), "n1"); other.Node().State().Node == id {
		t.Error("two directories have one id")
	}
}

// Open rejects an unusable directory without changing it. The error includes the actual and the
// expected values.
func TestDirectory_Refused(t *testing.T) {
	for _, tc := range []struct {
		name   string
		spoil  func(dir string)
		as     string // node name to open with; "" means n1
		reason halt.Reason
		says   string
	}{
		{"of another node", nil, "n2", halt.Directory, `belongs to node "n1" (n1-`},
		{"bad name", nil, "N1", halt.Directory, "must contain only a-z"},
		{"others can write to it", func(dir string) { chmod(t, dir, 0o777) }, "", halt.Directory, "mode 0777"},
		{"others can write to node.json", func(dir string) { chmod(t, filepath.Join(dir, nodeFileName), 0o666) }, "", halt.Directory, "mode 0666"},
		{"node.json lost", func(dir string) {
			must(t, os.Remove(filepath.Join(dir, nodeFileName)))
			must(t, os.Mkdir(filepath.Join(dir, "wal"), 0o700))
			must(t, os.Mkdir(filepath.Join(dir, "state"), 0o700))
		}, "", halt.Directory, "is missing, but the directory contains data of an unknown node: wal, state"},
		{"node.json empty", func(dir string) { write(t, dir, nil) }, "", halt.Damaged, "does not match its checksum"},
		{"node.json cut", func(dir string) { write(t, dir, read(t, dir)[:100]) }, "", halt.Damaged, "does not match its checksum"},
		{"node.json with a flipped bit", func(dir string) {
			data := read(t, dir)
			data[len(data)/2] ^= 1
			write(t, dir, data)
		}, "", halt.Damaged, "does not match its checksum"},
		{"node.json of zeros", func(dir string) { write(t, dir, make([]byte, 300)) }, "", halt.Damaged, "checksum"},
		{"a directory where node.json.tmp was", func(dir string) {
			must(t, os.Remove(filepath.Join(dir, nodeFileName)))
			must(t, os.Mkdir(filepath.Join(dir, nodeFileName+".tmp"), 0o700))
		}, "", halt.Directory, "is a directory"},
		{"node.json huge", func(dir string) { write(t, dir, make([]byte, 3<<20)) }, "", halt.Damaged, "checksum"},
		{"newer format", func(dir string) {
			body := []byte(`{"format": 7, "something": "new"}`)
			write(t, dir, []byte(checksumPrefix+checksum(body)+checksumSuffix+string(body)+"}\n"))
		}, "", halt.Directory, "the format is 7, but this binary supports at most 2"},
		{"node.json is a directory", func(dir string) {
			must(t, os.Remove(filepath.Join(dir, nodeFileName)))
			must(t, os.Mkdir(filepath.Join(dir, nodeFileName), 0o700))
		}, "", halt.Directory, "not a regular file"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if runtime.GOOS == "windows" && strings.HasPrefix(tc.name, "others") {
				t.Skip("windows has no such modes")
			}
			dir := filepath.Join(t.TempDir(), "data")
			must(t, openDirectory(t, dir, "n1").Close())
			if tc.spoil != nil {
				tc.spoil(dir)
			}
			before, _ := os.ReadFile(filepath.Join(dir, nodeFileName))
			if tc.as == "" {
				tc.as = "n1"
			}
			_, err := Open(dir, tc.as, Options{})
			he, ok := errors.AsType[*halt.Error](err)
			if !ok || he.Reason != tc.reason || !strings.Contains(err.Error(), tc.says) || !strings.Contains(err.Error(), dir) {
				t.Fatalf("got %v, want %s with %q", err, tc.reason, tc.says)
			}
			if after, _ := os.ReadFile(filepath.Join(dir, nodeFileName)); !bytes.Equal(before, after) {
				t.Error("node.json was changed")
			}
		})
	}
	file := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, nil, 0o600))
	if _, err := Open(file, "n1", Options{}); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("a file as the directory: %v", err)
	}
}

// Open accepts the permissions that platforms such as Kubernetes set, and reports that other users
// have access. It restricts a new volume to its owner if possible.
func TestDirectory_PlatformModes(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("windows has no such modes")
	}
	volume := filepath.Join(t.TempDir(), "volume")
	must(t, os.MkdirAll(filepath.Join(volume, lostAndFound), 0o700))
	chmod(t, volume, 0o755)
	d := openDirectory(t, volume, "n1")
	if info, err := os.Stat(volume); err != nil || info.Mode().Perm() != 0o700 || d.Shared() != 0 {
		t.Fatalf("a new volume has mode %v, %v; it tells %04o", info.Mode(), err, d.Shared())
	}
	for _, mode := range []os.FileMode{0o770, 0o750, 0o755} {
		must(t, d.Close())
		chmod(t, volume, mode)
		chmod(t, filepath.Join(volume, nodeFileName), 0o660)
		chmod(t, filepath.Join(volume, lockFileName), 0o660)
		if d = openDirectory(t, volume, "n1"); d.Shared() != mode {
			t.Errorf("mode %04o is told as %04o", mode, d.Shared())
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func chmod(t *testing.T, path string, mode os.FileMode) { t.Helper(); must(t, os.Chmod(path, mode)) }

func read(t *testing.T, dir string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, nodeFileName))
	must(t, err)
	return data
}

func write(t *testing.T, dir string, data []byte) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, nodeFileName), data, 0o600))
}

// TestMain also lets the test binary run as a child process that locks a data directory.
func TestMain(m *testing.M) {
	if dir := os.Getenv("HAWSER_TEST_HOLD"); dir != "" {
		if _, err := Open(dir, "n1", Options{}); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		fmt.Println("held")
		_, _ = os.Stdin.Read(make([]byte, 1)) // hold the lock until the test closes stdin
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// A directory in use is rejected, even within one process, with an error that names the file and
// the process to stop. A killed process leaves no lock behind.
func TestDirectory_InUse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	d := openDirectory(t, dir, "n1")
	if _, err := Open(dir, "n1", Options{}); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("process %d", os.Getpid())) {
		t.Errorf("opened twice in one process: %v", err)
	}
	must(t, d.Close())
	exe, err := os.Executable()
	must(t, err)
	holder := exec.CommandContext(t.Context(), exe)
	holder.Env = append(os.Environ(), "HAWSER_TEST_HOLD="+dir)
	stdin, err := holder.StdinPipe()
	must(t, err)
	defer stdin.Close()
	stdout, err := holder.StdoutPipe()
	must(t, err)
	must(t, holder.Start())
	said := make([]byte, 4)
	if _, err := stdout.Read(said); err != nil || string(said) != "held" {
		t.Fatalf("the other process says %q, %v", said, err)
	}
	_, err = Open(dir, "n1", Options{})
	he, ok := errors.AsType[*halt.Error](err)
	if !ok || he.Reason != halt.Directory || he.Where != filepath.Join(dir, lockFileName) || !strings.Contains(err.Error(), fmt.Sprintf("stop process %d", holder.Process.Pid)) {
		t.Errorf("held by process %d: %v", holder.Process.Pid, err)
	}
	must(t, holder.Process.Kill())
	_ = holder.Wait()
	must(t, openDirectory(t, dir, "n1").Close())
}

// A node that had Raft state does not start if one of the required files is missing. A node that
// never had Raft state needs none of the files.
func TestDirectory_Require(t *testing.T) {
	d := openDirectory(t, t.TempDir(), "n1")
	must(t, d.Require("wal", "stable.db"))
	must(t, d.Node().Update(func(s *State) error { s.ClusterID, s.Generation = ClusterID{1}, 1; return nil }))
	must(t, d.Require("wal"))
	must(t, MarkStarted(d.Node()))
	must(t, os.Mkdir(filepath.Join(d.Path(), "wal"), 0o700))
	must(t, d.Require("wal"))
	err := d.Require("wal", "stable.db")
	if he, ok := errors.AsType[*halt.Error](err); !ok || he.Reason != halt.Damaged || !strings.Contains(err.Error(), "stable.db") {
		t.Fatal(err)
	}
}

// If a node belongs to no cluster but finds Raft state, MarkStarted rejects that state as another
// node's.
func TestMarkStarted_Foreign(t *testing.T) {
	d := openDirectory(t, t.TempDir(), "n1")
	if he, ok := errors.AsType[*halt.Error](MarkStarted(d.Node())); !ok || he.Reason != halt.Directory {
		t.Fatal(he)
	}
}

// The ballast is created if there is space, released when space runs out, and recreated only when
// there is ample space.
func TestDirectory_Ballast(t *testing.T) {
	d := openDirectory(t, t.TempDir(), "n1")
	free := uint64(1 << 30)
	d.files = withFree{disk.OS, &free}
	exists := func() int64 {
		info, err := os.Stat(filepath.Join(d.Path(), ballastName))
		if err != nil {
			return 0
		}
		return info.Size()
	}
	for _, step := range []struct {
		free uint64
		want bool
	}{{1 << 30, true}, {1 << 20, true}, {1<<20 - 1, false}, {3 << 20, false}, {4 << 20, true}, {0, false}} {
		free = step.free
		got, err := d.EnsureBallast()
		if err != nil || got != step.want || (exists() == 1<<20) != step.want || !step.want && exists() != 0 {
			t.Fatalf("%d free: ballast %v (%d bytes), %v; want %v", free, got, exists(), err, step.want)
		}
		left := free // Space never counts the ballast as free, even if the file is deleted
		if !step.want {
			left -= min(left, 1<<20)
		}
		if got, _, err := d.Space(); err != nil || got != left {
			t.Errorf("%d free, ballast %v: %d may be written, %v; want %d", free, step.want, got, err, left)
		}
	}
	free = 1 << 30
	must(t, os.WriteFile(filepath.Join(d.Path(), ballastName), []byte("half"), 0o600))
	if got, err := d.EnsureBallast(); err != nil || !got || exists() != 1<<20 {
		t.Fatalf("a half made ballast: %v, %v, %d bytes", got, err, exists())
	}
	must(t, d.ReleaseBallast())
	must(t, d.ReleaseBallast())
	d.ballastBytes = -1
	if got, err := d.EnsureBallast(); err != nil || got || exists() != 0 {
		t.Fatalf("no ballast wanted: %v, %v", got, err)
	}
}

// The ballast occupies real disk blocks.
func TestDirectory_BallastTakesSpace(t *testing.T) {
	d, err := Open(t.TempDir(), "n1", Options{})
	must(t, err)
	defer d.Close()
	before, total, err := disk.Space(disk.OS, d.Path())
	if err != nil || before == 0 || total < before {
		t.Fatal(before, total, err)
	}
	if before < 1<<30 {
		t.Skip("less than 1 GiB is free here")
	}
	start := time.Now()
	if ok, err := d.EnsureBallast(); err != nil || !ok {
		t.Fatal(ok, err)
	}
	t.Logf("64 MiB in %v", time.Since(start))
	info, err := os.Stat(filepath.Join(d.Path(), ballastName))
	must(t, err)
	if info.Size() != 64<<20 || allocated(info) < 64<<20 {
		t.Fatalf("ballast has %d bytes, %d of them on disk", info.Size(), allocated(info))
	}
}

// withFree is a file system that reports a given number of free bytes.
type withFree struct {
	disk.FS
	free *uint64
}

func (w withFree) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: *w.free, TotalBytes: 1 << 40}, nil
}

// Claim: once Open returns, node.json survives a power failure. This holds even if the parent
// directories are new, and at whichever point the previous process was killed.
func TestDirectory_StartCountsWhatIsDurable(t *testing.T) {
	start := func(d *simdisk.Disk) *NodeFile {
		dir, err := Open("/var/lib/hawser", "n1", Options{FS: d.FS()})
		if err != nil {
			t.Fatal(err)
		}
		return dir.Node()
	}
	d := simdisk.New(1)
	var killed []*simdisk.Disk
	d.Watch(func(string) { killed = append(killed, d.Clone()) })
	if err := NewAddressBook(start(d)).Learn(Address{ID: "n2-00000002", Peer: "b:2"}); err != nil {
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
		if _, err := Open(filepath.Join(files.dir, "data"), "n1", Options{FS: files}); (err == nil) != starts {
			t.Errorf("a sync of the parent says %q, and the start %v", answer, err)
		}
	}
}
