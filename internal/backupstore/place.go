// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Place is a storage location for archives. It is safe for concurrent use. Errors name the location
// and never contain secrets.
type Place interface {
	// String returns the configured address without secrets.
	fmt.Stringer
	// List returns the files with names of archives, in any order.
	List(ctx context.Context) ([]File, error)
	// Create starts writing a file, which must not exist.
	Create(ctx context.Context, name string) (Upload, error)
	// Open opens a complete file.
	Open(ctx context.Context, name string) (Content, error)
	// Remove removes a file returned by [Place.List]. A missing file is not an error.
	Remove(ctx context.Context, f File) error
}

// SizeHinter is a [Place] that can store a large file better if it knows the approximate size.
type SizeHinter interface {
	// ExpectSize announces the size of a file, in bytes. Call it before the first write.
	ExpectSize(size int64)
}

// Upload is a file that is being written. It appears under its name at Commit.
type Upload interface {
	io.Writer
	// Commit makes the file durable and visible.
	Commit() error
	// Discard removes the partial file. It works even after the context passed to Create is done.
	Discard() error
}

// Content is an open, complete file. The caller must close it.
type Content interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// File describes a complete or unfinished archive.
type File struct {
	Name string
	// Cluster and At are the cluster and start time encoded in Name.
	Cluster string
	At      time.Time
	Size    int64
	// Unfinished identifies the upload of an incomplete file, and is empty for a complete file.
	// Changed is the time at which the upload last grew, according to the storage service's clock.
	// Unmeasured is the error that prevented reading the upload's size and time, or nil.
	Unfinished string
	Changed    time.Time
	Unmeasured error
}

// NewFile returns the File for name, and reports whether name is an archive name.
func NewFile(name string, size int64) (File, bool) {
	cluster, at, ok := parse(name)
	return File{Name: name, Cluster: cluster, At: at, Size: size}, ok
}

// List returns a cluster's complete and unfinished archives, newest first. An empty cluster selects
// all clusters.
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

// leeway is the allowed clock skew for archive dates.
const leeway = time.Minute

// SplitAt splits files, sorted newest first, into those dated in the future and the rest. Future
// dates come from a wrong clock and do not indicate a file's age.
func SplitAt(files []File, now time.Time) (future, past []File) {
	n := 0
	for n < len(files) && files[n].At.After(now.Add(leeway)) {
		n++
	}
	return files[:n], files[n:]
}

const (
	timeLayout = "20060102T150405Z"
	extension  = ".hawser"
)

// ClusterOf returns the short form of a cluster ID that archive names use.
func ClusterOf(id [16]byte) string { return fmt.Sprintf("%x", id[:4]) }

// Name returns the name of an archive started at the given time, such as
// 20261220T180000Z-3f2a9c1d.hawser.
func Name(cluster string, at time.Time) string {
	return at.UTC().Format(timeLayout) + "-" + cluster + extension
}

// parse splits a name produced by [Name], and reports whether name has that form.
func parse(name string) (cluster string, at time.Time, ok bool) {
	stamp, rest, _ := strings.Cut(name, "-")
	cluster, _ = strings.CutSuffix(rest, extension)
	at, err := time.Parse(timeLayout, stamp)
	ok = err == nil && len(cluster) == 8 && strings.Trim(cluster, "0123456789abcdef") == "" && Name(cluster, at) == name
	return cluster, at, ok
}
