// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/halt"
)

// intactEntries is the number of entries in the log of intactDir.
const intactEntries = 150

// intactDir creates a directory with a term, a vote and a log of several files.
func intactDir(t testing.TB, kind string) string {
	t.Helper()
	c := logConfig(t, shmDir(t), kind)
	l := mustOpenLog(t, c)
	l.store(t, entries(1, intactEntries, 3, 700))
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	s, _ := openTestStable(t, c.Dir)
	if err := s.SetUint64([]byte(keyTerm), 7); err != nil {
		t.Fatal(err)
	}
	_ = s.SetUint64([]byte(keyVoteTerm), 7)
	if err := errors.Join(s.Set([]byte(keyVoteCand), []byte("n2-deadbeef")), s.Close()); err != nil {
		t.Fatal(err)
	}
	return c.Dir
}

// readAll opens the stores in dir as a replica would, and compares their contents with the data
// that intactDir stored. It returns the error that reports corruption, if any. Wrong data fails the
// test.
func readAll(t testing.TB, dir, kind string) error {
	t.Helper()
	l, err := openTestLog(t, logConfig(t, dir, kind))
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	first, last := l.bounds()
	if first != 1 || last != intactEntries {
		t.Errorf("log is [%d, %d], stored was [1, %d]", first, last, intactEntries)
		return nil
	}
	for _, w := range entries(1, intactEntries, 3, 700) {
		var got raft.Log
		if err := l.GetLog(w.Index, &got); err != nil {
			return err
		}
		if got.Index != w.Index || got.Term != w.Term || got.Type != w.Type || !bytes.Equal(got.Data, w.Data) {
			t.Errorf("entry %d: wrong bytes", w.Index)
		}
	}
	s, err := openStable(filepath.Join(dir, stableFile), false, l.failStop)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	if got, want := s.current(), (hardState{7, 7, "n2-deadbeef"}); got != want {
		t.Errorf("term and vote are %+v, stored was %+v", got, want)
	}
	return nil
}

// checkNamed fails the test unless err is a fatal error that names the file. For a segment of the
// log, naming its directory is enough.
func checkNamed(t *testing.T, err error, dir, file string) {
	t.Helper()
	he, ok := errors.AsType[*halt.Error](err)
	if !ok || (he.Reason != halt.Damaged && he.Reason != halt.Log) {
		t.Errorf("not a reason to stop: %v", err)
		return
	}
	where := filepath.Join(dir, file)
	if filepath.Ext(file) == ".wal" {
		where = filepath.Join(dir, walDir)
	}
	if !strings.Contains(err.Error(), where) && filepath.Base(file) != markFile {
		t.Errorf("does not name %s: %v", where, err)
	}
}

// Each kind of file is truncated, emptied, removed, or has a bit flipped at many offsets. Reads
// either return correct data or an error that names the location. They never return wrong bytes, a
// shorter log or an older vote, and never panic.
func TestDamage(t *testing.T) {
	for _, kind := range logKinds {
		sound := intactDir(t, kind)
		if err := readAll(t, sound, kind); err != nil {
			t.Fatal(err)
		}
		var files []string
		err := filepath.WalkDir(sound, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				rel, rerr := filepath.Rel(sound, path)
				files, err = append(files, rel), rerr
			}
			return err
		})
		if err != nil || len(files) < 3 {
			t.Fatalf("%v, %v", files, err)
		}
		for _, file := range files {
			t.Run(kind+"/"+file, func(t *testing.T) { damageFile(t, sound, kind, file) })
		}
	}
}

func damageFile(t *testing.T, sound, kind, file string) {
	t.Helper()
	whole, err := os.ReadFile(filepath.Join(sound, file))
	if err != nil {
		t.Fatal(err)
	}
	used := len(bytes.TrimRight(whole, "\x00"))
	if testKeys != nil && filepath.Ext(file) == ".wal" && used < 100 {
		return // the file is new and has no entries to damage
	}
	try := func(what string, must bool, damage func(path string) error) {
		dir := shmDir(t)
		if err := errors.Join(os.CopyFS(dir, os.DirFS(sound)), damage(filepath.Join(dir, file))); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if p := recover(); p != nil {
				t.Errorf("%s: panic: %v", what, p)
			}
		}()
		err := readAll(t, dir, kind)
		if err != nil {
			checkNamed(t, err, dir, file)
		} else if must {
			t.Errorf("%s: not noticed", what)
		}
		if t.Failed() {
			t.Fatalf("after %s (%d bytes of %d used)", what, used, len(whole))
		}
	}
	try("removing it", true, os.Remove)
	try("emptying it", true, func(p string) error { return os.Truncate(p, 0) })
	for _, n := range []int{1, used / 3, used / 2, used - 1} {
		try(fmt.Sprintf("a cut at %d", n), false, func(p string) error { return os.Truncate(p, int64(n)) })
	}
	// Overwrite a page with zeros, to simulate a sector that was never written.
	for at := 0; at < used; at += 4096 {
		try(fmt.Sprintf("zeros from %d", at), false, func(p string) error {
			b := bytes.Clone(whole)
			clear(b[at:min(used, at+4096)])
			return os.WriteFile(p, b, 0o600)
		})
	}
	step := max(1, used/25)
	if testing.Short() {
		step = max(1, used/10)
	}
	for i := 0; i < used; i += step {
		at := min(used-1, i+i%7)
		try(fmt.Sprintf("a flip in byte %d", at), false, func(p string) error {
			b := bytes.Clone(whole)
			b[at] ^= 1 << (i % 8)
			return os.WriteFile(p, b, 0o600)
		})
	}
}

// Claim: a bbolt log with a damaged key is reported as damaged, and its file is released. bbolt itself
// checks the order of keys on another goroutine, and can crash the process if the order is wrong.
func TestDamage_BoltKeysOutOfOrder(t *testing.T) {
	dir := intactDir(t, LogBoltDB)
	path := filepath.Join(dir, boltFile)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	key := func(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }
	for index := uint64(140); index < 146; index++ { // keys at both ends of a page
		for _, wrong := range []uint64{0, index - 1, index + 1, 1 << 40} {
			if err := os.WriteFile(path, bytes.ReplaceAll(whole, key(index), key(wrong)), 0o600); err != nil {
				t.Fatal(err)
			}
			checkNamed(t, readAll(t, dir, LogBoltDB), dir, boltFile)
		}
	}
}

// A write torn by a power failure after the last synced batch is silently discarded. That is safe,
// because it was never acknowledged.
func TestDamage_TornTailIsCut(t *testing.T) {
	c := logConfig(t, t.TempDir(), LogWAL)
	l := mustOpenLog(t, c)
	l.store(t, entries(1, 10, 1, 100))
	before := l.endMarker.path
	marked, err := os.ReadFile(before)
	if err != nil {
		t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(c.Dir, walDir, "*.wal"))
	if err != nil || len(segments) != 1 {
		t.Fatal(segments, err)
	}
	sound, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	l.store(t, entries(11, 11, 1, 100))
	torn, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	end := len(bytes.TrimRight(torn, "\x00"))
	from := len(bytes.TrimRight(sound, "\x00"))
	for cut := from; cut < end; cut += 5 {
		b := append(bytes.Clone(torn[:cut]), make([]byte, len(torn)-cut)...)
		if err := errors.Join(os.WriteFile(segments[0], b, 0o600), os.WriteFile(before, marked, 0o600)); err != nil {
			t.Fatal(err)
		}
		l, err := openTestLog(t, c)
		if err != nil {
			t.Fatalf("cut at %d: %v", cut, err)
		}
		if _, last := l.bounds(); last != 10 {
			t.Errorf("cut at %d: log ends at %d", cut, last)
		}
		l.store(t, entries(11, 12, 2, 10))
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
