// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/bits"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// do parses a command such as "write a text" or "rename a b", and performs it on the paths below
// root.
func do(files disk.FS, root, call string) error {
	words := append(strings.Fields(call), "")
	path, other := filepath.Join(root, words[1]), filepath.Join(root, words[2])
	open := func(flag int, use func(disk.File) error) error {
		f, err := files.OpenFile(path, flag, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(use(f), f.Close())
	}
	write := func(f disk.File) error { _, err := f.Write([]byte(words[2])); return err }
	switch words[0] {
	case "write":
		return open(os.O_RDWR|os.O_CREATE, write)
	case "rewrite":
		return open(os.O_RDWR|os.O_CREATE|os.O_TRUNC, write)
	case "new":
		return open(os.O_RDWR|os.O_CREATE|os.O_EXCL, write)
	case "poke":
		return open(os.O_RDWR, func(f disk.File) error { _, err := f.WriteAt([]byte(words[2]), 2047*int64(len(words[2]))); return err })
	case "truncate":
		return open(os.O_RDWR, func(f disk.File) error { return f.Truncate(1500 * int64(len(words[2]))) })
	case "sync":
		return open(os.O_RDONLY, disk.File.Sync)
	case "mkdir":
		return files.MkdirAll(path, 0o700)
	case "remove":
		return files.Remove(path)
	case "removeall":
		return files.RemoveAll(path)
	case "rename":
		return files.Rename(path, other)
	case "link":
		return files.Link(path, other)
	}
	panic(call)
}

func run(t *testing.T, d *simdisk.Disk, script string) {
	t.Helper()
	for call := range strings.SplitSeq(script, ";") {
		if err := do(d.FS(), "/", call); err != nil {
			t.Fatalf("%s: %v", call, err)
		}
	}
}

// show returns the files below root, such as "a=text d/ d/b=".
func show(t *testing.T, files disk.FS, root string) string {
	t.Helper()
	var all []string
	err := disk.Walk(files, root, func(path string, entry fs.DirEntry) (err error) {
		name, _ := filepath.Rel(root, path)
		if entry.IsDir() {
			all = append(all, filepath.ToSlash(name)+"/")
			return nil
		}
		text, err := disk.ReadFile(files, path)
		all = append(all, filepath.ToSlash(name)+"="+string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all[1:], " ")
}

// Claim: without a crash, the disk behaves like the host's file system. Method: make the same
// random calls on both.
func TestDisk_BehavesAsTheMachine(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the simulated disk follows POSIX")
	}
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	verbs := strings.Fields("write write rewrite new poke poke truncate mkdir remove removeall rename link")
	names := strings.Fields("a bb ccc d/a d/bb e/cc")
	d, root := simdisk.New(1), t.TempDir()
	for range 600 {
		call := verbs[random.IntN(len(verbs))] + " " + names[random.IntN(len(names))] + " " + names[random.IntN(len(names))]
		got, want := do(d.FS(), "/", call), do(disk.OS, root, call)
		for _, kind := range []error{nil, fs.ErrNotExist} {
			if errors.Is(got, kind) != errors.Is(want, kind) {
				t.Fatalf("%s: %v, and on the machine: %v", call, got, want)
			}
		}
		if random.IntN(20) == 0 {
			d.Restart(simdisk.Kill)
		}
		_ = do(d.FS(), "/", "sync "+names[random.IntN(len(names))])
		if got, want := show(t, d.FS(), "/"), show(t, disk.OS, root); got != want {
			t.Fatalf("after %s the disk has %q, the machine %q", call, got, want)
		}
	}
	run(t, d, "removeall a; removeall bb; removeall ccc; removeall d; removeall e")
	if free, total, err := disk.Space(d.FS(), "/"); free != total || err != nil {
		t.Errorf("of an empty disk %d bytes are used, %v", total-free, err)
	}
}

// Claim: a power cut keeps synced data, and a torn one produces exactly the states that the package
// comment allows. An earlier kill affects neither.
func TestDisk_PowerCuts(t *testing.T) {
	for _, tt := range []struct {
		script, cut string
		torn        []string // the additional disk states that are allowed if the power cut keeps some unsynced changes
	}{
		{"write a 1; sync a", "", []string{"a=1"}},
		{"write a 1; sync /", "a=", []string{"a=\x00", "a=1"}},
		{"write a 1; sync a; sync /", "a=1", nil},
		{"write a 1; sync a; sync /; write a 2", "a=1", []string{"a=2"}},
		{"write a 1; sync a; sync /; remove a", "a=1", []string{""}},
		{"mkdir d; write d/a 1; sync d/a; sync d", "", []string{"d/ d/a=1"}},
		{"write a 1; sync a; sync /; write t 2; sync t; rename t a", "a=1", []string{"a=1 t=2", "a=2"}},
		{"write a 1; sync a; sync /; write t 2; rename t a; sync /", "a=", []string{"a=\x00", "a=2"}},
		{"write a 1; sync a; write b 2; sync b", "", []string{"a=1", "b=2", "a=1 b=2"}},
		{"mkdir d; sync /; write a 1; sync a; rename a d/a; sync d", "d/ d/a=1", nil},
	} {
		seen := map[string]bool{}
		for seed := range uint64(200) {
			d := simdisk.New(seed)
			run(t, d, tt.script)
			before := show(t, d.FS(), "/")
			if d.Restart(simdisk.Kill); show(t, d.FS(), "/") != before {
				t.Fatalf("%s: a kill has changed %q", tt.script, before)
			}
			torn := d.Clone()
			if d.Restart(simdisk.PowerCut); show(t, d.FS(), "/") != tt.cut {
				t.Fatalf("%s: a power cut left %q, want %q", tt.script, show(t, d.FS(), "/"), tt.cut)
			}
			torn.Restart(simdisk.Torn)
			seen[show(t, torn.FS(), "/")] = true
		}
		want := slices.Sorted(slices.Values(append(tt.torn, tt.cut)))
		if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, want) {
			t.Errorf("%s: torn power cuts left %q, want %q", tt.script, got, want)
		}
	}
}

// Claim: a long write is torn between sectors, in the same way for the same seed.
func TestDisk_TearsBySeed(t *testing.T) {
	tear := func(seed uint64) string {
		d := simdisk.New(seed)
		run(t, d, fmt.Sprintf("write a %s; sync a; sync /; write a %s", strings.Repeat("o", 16<<10), strings.Repeat("n", 16<<10)))
		d.Restart(simdisk.Torn)
		return strings.NewReplacer(strings.Repeat("o", 512), "-", strings.Repeat("n", 512), "+").Replace(show(t, d.FS(), "/"))
	}
	seen := map[string]bool{}
	for seed := range uint64(20) {
		got := tear(seed)
		if got != tear(seed) || len(got) != len("a=")+32 {
			t.Fatalf("seed %d left %q, then %q", seed, got, tear(seed))
		}
		seen[got] = true
	}
	if len(seen) < 10 {
		t.Errorf("20 seeds tear in %d ways", len(seen))
	}
}

// Claim: the disk freezes at the chosen change, and the old process then continues on a private
// copy.
func TestDisk_FreezesAtACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := simdisk.New(1)
		var watched []string
		d.Watch(func(change string) { watched = append(watched, filepath.ToSlash(change)) })
		d.CrashAfter(2)
		old, done := d.FS(), make(chan error, 1)
		go func() { done <- errors.Join(do(old, "/", "write a 1"), do(old, "/", "write b 2")) }()
		<-d.Crashed()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("a call has returned from a frozen disk")
		}
		d.Restart(simdisk.Kill)
		if err := <-done; err != nil || show(t, old, "/") != "a=1 b=2" || show(t, d.FS(), "/") != "a=1" {
			t.Errorf("the old boot has %q (%v), the new one %q", show(t, old, "/"), err, show(t, d.FS(), "/"))
		}
		if want := []string{"create /a", "write /a", "create /b"}; !slices.Equal(watched, want) || d.Changes() != 2 {
			t.Errorf("%d changes; watched %q, want %q", d.Changes(), watched, want)
		}
	})
}

// Claim: a full disk accepts as much as fits, and frees space when a file's last link is removed.
func TestDisk_RunsFull(t *testing.T) {
	d := simdisk.New(1)
	d.SetFree(8 << 10)
	if err := do(d.FS(), "/", "write a "+strings.Repeat("x", 9<<10)); !errors.Is(err, syscall.ENOSPC) || len(show(t, d.FS(), "/")) != len("a=")+8<<10 {
		t.Fatalf("a write beyond the space: %v", err)
	}
	run(t, d, "write a y; link a b; remove a")
	if free, _, _ := disk.Space(d.FS(), "/"); free != 0 {
		t.Errorf("%d bytes are free", free)
	}
	run(t, d, "remove b; write c 1; sync c; sync /; write d 1")
	d.Restart(simdisk.PowerCut)
	if free, _, _ := disk.Space(d.FS(), "/"); free != 4<<10 {
		t.Errorf("%d bytes are free, want those of one page", free)
	}
}

// Claim: after a failed sync, a second sync succeeds but does not store the data of the failed one.
func TestDisk_FailedSyncLosesItsPages(t *testing.T) {
	d := simdisk.New(1)
	run(t, d, "write a 1; sync a; sync /; write a 2")
	d.FailSyncs(1)
	if err := do(d.FS(), "/", "sync a"); !errors.Is(err, syscall.EIO) {
		t.Fatalf("sync: %v", err)
	}
	run(t, d, "sync a")
	before := show(t, d.FS(), "/")
	if d.Restart(simdisk.Torn); before != "a=2" || show(t, d.FS(), "/") != "a=1" {
		t.Errorf("%q before the power cut, %q after it", before, show(t, d.FS(), "/"))
	}
}

// Claim: a delayed sync waits in virtual time, and returns as soon as the delay is removed.
func TestDisk_IsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, began := simdisk.New(testutil.Seed(t)), time.Now()
		d.SetDelay(time.Hour)
		if run(t, d, "write a 1; sync a"); time.Since(began) < time.Hour/2 || time.Since(began) > time.Hour {
			t.Errorf("the sync took %v", time.Since(began))
		}
		began = time.Now()
		time.AfterFunc(time.Second, func() { d.SetDelay(0) })
		if run(t, d, "sync a; sync a"); time.Since(began) != time.Second {
			t.Errorf("the syncs took %v", time.Since(began))
		}
	})
}

// Claim: Rot permanently flips one bit of the chosen file and does not affect clones of the disk.
func TestDisk_Rots(t *testing.T) {
	d := simdisk.New(testutil.Seed(t))
	run(t, d, "write a first; write b second; write c third; sync a; sync b; sync /")
	sound := d.Clone()
	if path, ok := d.Rot(func(path string) bool { return filepath.Base(path) != "a" }); !ok || filepath.Base(path) != "b" {
		t.Fatalf("%q has rotted: %v", path, ok)
	}
	d.Restart(simdisk.PowerCut)
	got, _ := disk.ReadFile(d.FS(), "/b")
	want, _ := disk.ReadFile(sound.FS(), "/b")
	flipped := 0
	for i := range want {
		flipped += bits.OnesCount8(got[i] ^ want[i])
	}
	if flipped != 1 || !bytes.Equal(want, []byte("second")) {
		t.Errorf("the file has %q, its copy %q", got, want)
	}
}
