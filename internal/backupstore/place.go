// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"
)

// Place is where archives lie. Its methods may be called from any goroutine. Errors name the
// place and hold no secret.
type Place interface {
	// String returns the address that a person gave, without secrets.
	fmt.Stringer
	// List returns the files with names of archives, in any order.
	List(ctx context.Context) ([]File, error)
	// Create begins a file. Its name must be free.
	Create(ctx context.Context, name string) (Upload, error)
	// Open opens a complete file.
	Open(ctx context.Context, name string) (Content, error)
	// Remove removes a file of [Place.List]. That it is gone already is no error.
	Remove(ctx context.Context, f File) error
}

// Upload is a file that is being written. It gets its name by Commit.
type Upload interface {
	io.Writer
	// Commit makes the file durable and visible.
	Commit() error
	// Discard removes what was written, also after the context of Create has ended.
	Discard() error
}

// Content is a complete file. Close ends it.
type Content interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// File is an archive, or an unfinished one.
type File struct {
	Name string
	// Cluster and At are of its name: whose archive it is, and when it was begun.
	Cluster string
	At      time.Time
	Size    int64
	// Unfinished names the upload of a file that has no content yet, "" for a complete one.
	// Changed is when it last grew, by the clock of the place. Unmeasured says why the place does
	// not tell whether it grows, nil if it does.
	Unfinished string
	Changed    time.Time
	Unmeasured error
}

// NewFile returns the file with a name, and whether that is the name of an archive.
func NewFile(name string, size int64) (File, bool) {
	cluster, at, ok := parse(name)
	return File{Name: name, Cluster: cluster, At: at, Size: size}, ok
}

// List returns the archives of a cluster, the newest first, and the unfinished ones. An empty
// cluster stands for all.
func List(ctx context.Context, p Place, cluster string) (complete, unfinished []File, err error) {
	files, err := p.List(ctx)
	for _, f := range files {
		switch {
		case cluster != "" && f.Cluster != cluster:
		case f.Unfinished == "":
			complete = append(complete, f)
		default:
			unfinished = append(unfinished, f)
		}
	}
	newest := func(a, b File) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.Name, a.Name)) }
	slices.SortFunc(complete, newest)
	slices.SortFunc(unfinished, newest)
	return complete, unfinished, err
}

// leeway is how far a name may be ahead of the clock.
const leeway = time.Minute

// SplitAt splits files, the newest first, into those with a date in the future and the rest. A wrong
// clock has named the former: their dates say nothing about their age.
func SplitAt(files []File, now time.Time) (future, past []File) {
	n := 0
	for n < len(files) && files[n].At.After(now.Add(leeway)) {
		n++
	}
	return files[:n], files[n:]
}
