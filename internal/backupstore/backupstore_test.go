// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const ours, theirs = "3f2a9c1d", "00000000"

var noon = time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)

// empty writes an archive without agents.
func empty(f io.Writer) error {
	w, err := snapshot.NewWriter(f, snapshot.Header{Generation: 1, CreatedAt: noon})
	if err != nil {
		return err
	}
	return w.Close()
}

func write(t *testing.T, p backupstore.Place, cluster string, at time.Time) string {
	t.Helper()
	name := backupstore.Name(cluster, at)
	if err := backupstore.Write(t.Context(), p, name, nil, empty); err != nil {
		t.Fatal(err)
	}
	return name
}

func names(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// Names sort by time, and only exact archive names are recognized.
func TestNewFile(t *testing.T) {
	name := backupstore.Name(ours, noon)
	if name != "20261220T120000Z-3f2a9c1d.hawser" || name >= backupstore.Name(theirs, noon.Add(time.Second)) {
		t.Errorf("%s", name)
	}
	if f, ok := backupstore.NewFile(name, 7); !ok || !f.At.Equal(noon) || f.Cluster != ours || f.Size != 7 {
		t.Errorf("%+v, %v", f, ok)
	}
	for _, other := range []string{
		"", "monday.hawser", name + "x", "x" + name, strings.ToUpper(name), "20261320T120000Z-3f2a9c1d.hawser", "20261220T120000Z.hawser",
		"20261220T120000Z-3f2a9c1.hawser", "20261220T120000Z-3f2a9c1d", "../" + name, "20261220T120000Z-3f2a/c1d.hawser", "20261220T120000.5Z-3f2a9c1d.hawser",
	} {
		if f, ok := backupstore.NewFile(other, 0); ok {
			t.Errorf("%q is taken for %+v", other, f)
		}
	}
}

// Write is atomic, with or without encryption, and never overwrites an archive.
func TestWrite(t *testing.T) {
	dir := t.TempDir()
	p := backupstore.Directory(dir)
	refusal := errors.New("refused")
	if err := backupstore.Write(t.Context(), p, backupstore.Name(ours, noon), nil, func(f io.Writer) error {
		_, err := f.Write([]byte("some"))
		if left := names(t, dir); len(left) != 1 || left[0] == backupstore.Name(ours, noon) {
			t.Errorf("meanwhile there are %q", left)
		}
		return errors.Join(err, refusal)
	}); !errors.Is(err, refusal) {
		t.Error(err)
	}
	if left := names(t, dir); len(left) > 0 {
		t.Errorf("left: %q", left)
	}
	name := write(t, p, ours, noon)
	if err := backupstore.Write(t.Context(), p, name, nil, empty); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second one: %v", err)
	}
	secrets, err := encryption.ParseSecrets([]byte("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"))
	if err != nil {
		t.Fatal(err)
	}
	locked := backupstore.Name(ours, noon.Add(time.Hour))
	if err := backupstore.Write(t.Context(), p, locked, secrets, empty); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name    string
		secrets encryption.Secrets
		fault   error
	}{{name, nil, nil}, {name, secrets, nil}, {locked, secrets, nil}, {locked, nil, encryption.ErrLocked}} {
		a, done, err := backupstore.Open(t.Context(), p, test.name, test.secrets)
		if !errors.Is(err, test.fault) {
			t.Errorf("%s: %v", test.name, err)
		}
		if err != nil {
			continue
		}
		if !a.Header().CreatedAt.Equal(noon) {
			t.Errorf("%s: %+v", test.name, a.Header())
		}
		if err := done(); err != nil {
			t.Error(err)
		}
	}
	if err := backupstore.Write(t.Context(), backupstore.Directory(filepath.Join(dir, "missing")), name, nil, empty); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a directory that is missing: %v", err)
	}
}

// Prune removes expired archives, oldest first, and at most one Span of them per call. It keeps the
// three newest valid archives and everything newer. It ignores other files and other clusters.
func TestPrune(t *testing.T) {
	dir := t.TempDir()
	p := backupstore.Directory(dir)
	var all []string
	for hour := range 14 {
		all = append(all, write(t, p, ours, noon.Add(time.Duration(hour)*time.Hour)))
	}
	others := []string{write(t, p, theirs, noon), "notes.txt", "monday.hawser", backupstore.Name(ours, noon) + ".partial-1"}
	for _, name := range others[1:] {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	damaged, verified := all, false
	prune := func(before, span time.Duration, want ...string) error {
		t.Helper()
		files, unfinished, err := backupstore.List(context.Background(), p, ours)
		if err != nil || len(unfinished) != 1 {
			t.Fatal(unfinished, err)
		}
		_, _, err = backupstore.Prune{Before: noon.Add(before), Span: span, Gap: time.Hour, Check: func(f backupstore.File, thorough bool) error {
			if verified = thorough; slices.Contains(damaged, f.Name) {
				return errors.New("damaged")
			}
			return nil
		}}.In(t.Context(), p, files)
		left, expected := names(t, dir), slices.Sorted(slices.Values(append(slices.Clone(others), want...)))
		if !slices.Equal(left, expected) {
			t.Errorf("before %v: %q, want %q", before, left, expected)
		}
		return err
	}
	const day = 24 * time.Hour
	if err := prune(day, day, all...); err == nil {
		t.Error("that none is good is not told")
	}
	damaged = all[13:]
	if err := errors.Join(prune(0, day, all...), prune(time.Minute, day, all[1:]...)); err != nil || verified {
		t.Errorf("%v; verified while many are left: %v", err, verified)
	}
	if err := errors.Join(prune(day, 2*time.Hour, all[3:]...), prune(day, day, all[10:]...)); err != nil || !verified {
		t.Errorf("%v; the last ones were verified: %v", err, verified)
	}
}

// HasKey is true only for an archive encrypted with the first secret.
func TestHasKey(t *testing.T) {
	secrets, err := encryption.ParseSecrets([]byte("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f"))
	if err != nil {
		t.Fatal(err)
	}
	p := backupstore.Directory(t.TempDir())
	keys := []encryption.Secrets{nil, secrets, {secrets[1], secrets[0]}}
	for i, written := range keys {
		name := backupstore.Name(ours, noon.Add(time.Duration(i)*time.Hour))
		if err := backupstore.Write(t.Context(), p, name, written, empty); err != nil {
			t.Fatal(err)
		}
		f, err := p.Open(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		for j, have := range keys {
			if has, err := backupstore.HasKey(f, have); err != nil || has != (i == j) {
				t.Errorf("written with keys %d, asked with keys %d: %v, %v", i, j, has, err)
			}
		}
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}
}
