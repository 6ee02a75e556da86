// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser"
)

// everyKind returns a small archive with items of every kind that a summary counts.
func everyKind(t *testing.T) []byte {
	t.Helper()
	items := []Item{&Token{ID: [8]byte{1}, SHA256: hawser.Hash{1}, Identity: "a"}, &Rule{Identity: "a", Role: 1}, stepItems()[0]}
	for _, item := range newSample().items {
		if a, ok := item.(*Agent); ok && a.ID.Name == "crewman" { // the remaining agents are large
			break
		}
		items = append(items, item)
	}
	h := testHeader
	h.Work, h.Access, h.Namespace, h.Prefix = true, true, "", ""
	var file bytes.Buffer
	w, err := NewWriter(&file, h)
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range slices.Concat(items, workItems(), keptItems(), stepItems()[7:], txnLogItems()[7:]) {
		err = errors.Join(err, w.Append(item))
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func countAll[T any](items iter.Seq2[T, error]) (n int, _ error) {
	for _, err := range items {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// readers lists the ways to read an archive. Each returns a description of everything that it has read.
var readers = map[string]func(*testing.T, *Archive) (any, error){
	"Encoded": func(_ *testing.T, a *Archive) (any, error) { return countAll(a.Encoded()) },
	"Agents":  func(_ *testing.T, a *Archive) (any, error) { return countAll(a.Agents("", "")) },
	"Access":  func(_ *testing.T, a *Archive) (any, error) { return a.Access() },
	"Diff":    func(_ *testing.T, a *Archive) (any, error) { return countAll(Diff(a, a)) },
	"Items": func(_ *testing.T, a *Archive) (any, error) {
		e, err := a.Agent(id("crew/b"))
		if err != nil {
			return nil, err
		}
		return countAll(a.Items(e))
	},
	"History": func(_ *testing.T, a *Archive) (any, error) {
		e, err := a.Agent(id("crew/b"))
		if err != nil {
			return nil, err
		}
		h, err := a.History(e)
		if err != nil {
			return nil, err
		}
		v, err := h.Version(0)
		if err != nil {
			return nil, err
		}
		return h.Materialise(v)
	},
	"Verify": func(t *testing.T, a *Archive) (any, error) { return a.Verify(t.Context(), nil) }, //nolint:thelper // not a helper
	"Without": func(t *testing.T, a *Archive) (any, error) { //nolint:thelper // not a helper
		sum := sha256.New()
		_, err := a.Without(t.Context(), sum, func(agent hawser.AgentID) bool { return agent == id("crew/a") })
		return sum.Sum(nil), err
	},
}

// faultyReader returns half of the bytes and err from the reads with the numbers from first to last.
type faultyReader struct {
	file        []byte
	first, last int64
	err         error
	reads       atomic.Int64
}

func (r *faultyReader) ReadAt(p []byte, off int64) (int, error) {
	if n := r.reads.Add(1); n >= r.first && n <= r.last {
		return copy(p[:len(p)/2], r.file[off:]), r.err
	}
	return bytes.NewReader(r.file).ReadAt(p, off)
}

// Claim: a failure of the underlying reader is never taken for the end of the archive or for damage.
// Method: fail each read of each method, once or from then on, with each kind of error.
func TestArchive_ReaderFails(t *testing.T) {
	file := everyKind(t)
	faults := []error{
		io.EOF, io.ErrUnexpectedEOF, fmt.Errorf("get: %w", io.EOF), fmt.Errorf("get: %w", io.ErrUnexpectedEOF), nil,
		syscall.EIO, hawser.ErrUnavailable, hawser.ErrNotFound,
	}
	for name, read := range readers {
		run := func(r *faultyReader) (string, error) {
			a, err := Open(r, int64(len(file)))
			if err != nil {
				return "", err
			}
			result, err := read(t, a)
			return fmt.Sprintf("%+v", result), err
		}
		sound := &faultyReader{file: file}
		want, err := run(sound)
		if err != nil {
			t.Fatal(name, err)
		}
		for first := int64(1); first <= sound.reads.Load(); first++ {
			for i, fault := range faults {
				for _, last := range []int64{first, 1 << 62} {
					if i == 0 && first <= 2 && last > first {
						continue // a reader that ends before the trailer, permanently, is a truncated file
					}
					got, err := run(&faultyReader{file: file, first: first, last: last, err: fault})
					isMisleading := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, hawser.ErrCorrupt)
					if err == nil || isMisleading || i > 1 && fault != nil && !errors.Is(err, fault) {
						t.Fatalf("%s, reads %d to %d fail with %v: got %s, %v; the complete result is %s", name, first, last, fault, got, err, want)
					}
				}
			}
		}
	}
	if _, err := Open(bytes.NewReader(file[:len(file)-1]), int64(len(file))); !errors.Is(err, hawser.ErrCorrupt) {
		t.Errorf("a file that is shorter than its size: %v", err)
	}
}

// Claim: a reader of the whole archive fails if any count differs from the summary.
func TestArchive_CountsDiffer(t *testing.T) {
	file := everyKind(t)
	partial := map[string][]string{"agents": {"Agents"}, "deleted agents": {"Agents"}, "versions": {"Agents"}, "tokens": {"Access"}, "rules": {"Access"}}
	for _, c := range counters {
		names := append([]string{"Encoded"}, partial[c.name]...)
		if !slices.Contains([]string{"segments", "contents"}, c.name) {
			names = append(names, "Without")
		}
		for _, name := range names {
			a := open(t, file)
			if *c.of(&a.summary) == 0 {
				t.Fatalf("the archive has no %s", c.name)
			}
			*c.of(&a.summary)++
			if _, err := readers[name](t, a); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), c.name) {
				t.Errorf("%s with fewer %s than stated: %v", name, c.name, err)
			}
		}
	}
	a := open(t, file)
	e, err := a.Agent(id("crew/b"))
	if err != nil {
		t.Fatal(err)
	}
	e.Versions++
	if _, err := countAll(a.Items(e)); !errors.Is(err, hawser.ErrCorrupt) {
		t.Errorf("Items with fewer versions than stated: %v", err)
	}
}
