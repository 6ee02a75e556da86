// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package exclusive_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/exclusive"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// store writes files in the ways of a node: a preallocated log, a mark in place, and a manifest.
type store struct {
	log, mark disk.File
	manifest  io.Writer
	end       int64
}

func openStore(files disk.FS) *store {
	return &store{
		log:      must(files.OpenFile("/log", os.O_RDWR|os.O_CREATE, 0o600)),
		mark:     must(files.OpenFile("/mark", os.O_WRONLY|os.O_CREATE, 0o600)),
		manifest: must(files.Create("/manifest", vfs.WriteCategoryUnspecified)),
	}
}

func (s *store) save(rng *rand.Rand) error {
	entry := fmt.Appendf(make([]byte, rng.IntN(100)), "%016x", rng.Uint64())
	_, logErr := s.log.WriteAt(entry, s.end)
	s.end += int64(len(entry))
	_, zeroErr := s.log.WriteAt(make([]byte, 8192-s.end), s.end)
	syncErr := s.log.Datasync()
	_, markErr := s.mark.WriteAt(entry[len(entry)-16:], 0)
	_, err := s.manifest.Write(entry)
	return errors.Join(logErr, zeroErr, syncErr, markErr, err)
}

// Claim: saves succeed until another program removes an open file, or puts an older copy in its
// place. The next save fails, and does not change that copy.
func TestFS_NoticesReplacedFiles(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for range 300 {
		host, stops := simdisk.New(0).FS(), 0
		s := openStore(exclusive.New(host, func() error { return nil }, func(error) { stops++ }))
		path := []string{"/log", "/mark", "/manifest"}[rng.IntN(3)]
		var copies [][]byte
		for range 1 + rng.IntN(20) {
			copies = append(copies, must(disk.ReadFile(host, path)))
			if err := s.save(rng); err != nil {
				t.Fatal(err)
			}
		}
		old, how := copies[rng.IntN(len(copies))], []string{"cp", "mv", "rm"}[rng.IntN(3)]
		switch how {
		case "cp":
			must(must(host.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)).Write(old))
		case "mv":
			must(0, disk.WriteFile(host, path, old))
		default:
			old = must([]byte{}, host.Remove(path))
		}
		err := s.save(rng)
		if now, _ := disk.ReadFile(host, path); !errors.Is(err, exclusive.ErrReplaced) || stops != 1 || !bytes.Equal(now, old) {
			t.Fatalf("%s %s: error %v, %d stops, unchanged: %v", how, path, err, stops, bytes.Equal(now, old))
		}
	}
}

// Claim: no sequence of the user's own changes counts as a replacement. After the loss of the
// ownership, each kind of change fails.
func TestFS_OwnChanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	var lost error
	files := exclusive.New(simdisk.New(0).FS(), func() error { return lost }, func(error) {})
	name := func() string { return fmt.Sprint("/", rng.IntN(3)) }
	text := func() []byte { return fmt.Append(nil, rng.Uint64()) }
	open := []disk.File{must(files.OpenFile(name(), os.O_RDWR|os.O_CREATE, 0o600))}
	recent := func() disk.File { return open[max(0, len(open)-1-rng.IntN(4))] }
	changes := []func() error{
		func() error {
			f, err := files.OpenFile(name(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC*rng.IntN(2), 0o600)
			if err == nil {
				open = append(open, f)
			}
			return err
		},
		func() error { _, err := recent().WriteAt(text(), rng.Int64N(50)); return err },
		func() error { _, err := recent().Write(text()); return err },
		func() error { _, err := files.Create(name(), vfs.WriteCategoryUnspecified); return err },
		func() error { return recent().Truncate(rng.Int64N(50)) },
		func() error { return recent().Sync() },
		func() error { return disk.WriteFile(files, name(), text()) },
		func() error { return files.Rename(name(), "/aside") },
		func() error { return files.Remove(name()) },
		func() error { return files.RemoveAll(name()) },
	}
	for i := range 20000 {
		_ = changes[rng.IntN(len(changes))]() // the file may not exist
		if err := files.Check(); err != nil {
			t.Fatalf("after %d changes: %v", i, err)
		}
	}
	lost = errors.New("lost")
	for i, change := range changes {
		if err := change(); !errors.Is(err, lost) {
			t.Errorf("change %d: %v", i, err)
		}
	}
}
