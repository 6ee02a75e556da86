// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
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

// File describes a complete or unfinished archive or increment.
type File struct {
	Name string
	// Cluster and At are the cluster and start time encoded in Name.
	Cluster string
	At      time.Time
	Size    int64
	// From and To are the change log offsets at which an increment starts and ends. Rewrites counts
	// the purges that have rewritten the increment. All three are encoded in Name, and are 0 for a
	// full archive.
	From, To, Rewrites uint64
	// Unfinished identifies the upload of an incomplete file, and is empty for a complete file.
	// Changed is the time at which the upload last grew, according to the storage service's clock.
	// Unmeasured is the error that prevented reading the upload's size and time, or nil.
	Unfinished string
	Changed    time.Time
	Unmeasured error
}

// IsIncrement reports whether f is an increment.
func (f File) IsIncrement() bool { return f.To != 0 }

// NewFile returns the File for name, and reports whether name belongs to an archive or an increment.
func NewFile(name string, size int64) (File, bool) {
	if strings.HasSuffix(name, incrementExtension) {
		return parseIncrement(name, size)
	}
	cluster, at, ok := parse(name)
	return File{Name: name, Cluster: cluster, At: at, Size: size}, ok
}

// List returns a cluster's complete and unfinished archives, newest first. An empty cluster selects
// all clusters.
func List(ctx context.Context, p Place, cluster string) (complete, unfinished []File, err error) {
	l, err := ListAll(ctx, p, cluster, time.Time{})
	return l.Archives, l.Unfinished, err
}

// Listing holds the backup files in a [Place]. Each list is sorted newest first.
type Listing struct {
	Archives, Unfinished             []File
	Increments, UnfinishedIncrements []File
}

// Of returns the files of one cluster.
func (l Listing) Of(cluster string) Listing {
	of := func(files []File) []File {
		return slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Cluster != cluster })
	}
	return Listing{of(l.Archives), of(l.Unfinished), of(l.Increments), of(l.UnfinishedIncrements)}
}

// Complete returns the complete archives and increments, newest first.
func (l Listing) Complete() []File {
	return slices.SortedFunc(slices.Values(slices.Concat(l.Archives, l.Increments)), NewestFirst)
}

// Clusters returns the sorted clusters that have a complete file.
func (l Listing) Clusters() []string {
	clusters := map[string]bool{}
	for _, f := range slices.Concat(l.Archives, l.Increments) {
		clusters[f.Cluster] = true
	}
	return slices.Sorted(maps.Keys(clusters))
}

// SinceLister is a [Place] that can omit old files from a listing, which makes the listing cheaper.
type SinceLister interface {
	// ListSince is like List, but may omit the files whose names sort before name.
	ListSince(ctx context.Context, name string) ([]File, error)
}

// ListAll is like [List], but also returns increments. It may omit files dated before since.
func ListAll(ctx context.Context, p Place, cluster string, since time.Time) (l Listing, err error) {
	var files []File
	if lister, ok := p.(SinceLister); ok && !since.IsZero() {
		files, err = lister.ListSince(ctx, since.UTC().Format(timeLayout))
	} else {
		files, err = p.List(ctx)
	}
	slices.SortFunc(files, NewestFirst)
	for _, f := range files {
		switch {
		case cluster != "" && f.Cluster != cluster:
		case f.IsIncrement() && f.Unfinished == "":
			l.Increments = append(l.Increments, f)
		case f.IsIncrement():
			l.UnfinishedIncrements = append(l.UnfinishedIncrements, f)
		case f.Unfinished == "":
			l.Archives = append(l.Archives, f)
		default:
			l.Unfinished = append(l.Unfinished, f)
		}
	}
	return l, err
}

// NewestFirst is a comparison function that sorts files by their dates, in descending order.
func NewestFirst(a, b File) int {
	return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.To, a.To), cmp.Compare(b.Rewrites, a.Rewrites), cmp.Compare(b.Name, a.Name))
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
