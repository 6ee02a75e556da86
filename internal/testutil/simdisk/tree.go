// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// inode is a file or a directory.
type inode struct {
	content
	mode     fs.FileMode
	modified time.Time
	// links is the link count. A file without links uses no space.
	links    int
	isLocked bool
	// names holds a directory's current entries, and storedNames its durable ones.
	names, storedNames map[string]*inode
}

func newInode(mode fs.FileMode) *inode {
	n := &inode{mode: mode, modified: time.Now(), stored: map[int64]*page{}, cached: map[int64]*cachedPage{}}
	if mode.IsDir() {
		n.names, n.storedNames = map[string]*inode{}, map[string]*inode{}
	}
	return n
}

// dirent is a name in a directory.
type dirent struct {
	dir  *inode
	name string
}

func (p dirent) inode() *inode { return p.dir.names[p.name] }

// edit points a directory entry at an inode, or removes it if to is nil.
type edit struct {
	dirent
	to *inode
}

func (e edit) apply(names map[string]*inode) {
	if e.to == nil {
		delete(names, e.name)
	} else {
		names[e.name] = e.to
	}
}

// tree is the contents of a disk.
type tree struct {
	// top is a virtual parent of the root directory. Its only entry is the root, under the name "".
	top *inode
	// unsynced lists the directory changes that a power cut may lose, oldest first. A rename has
	// two edits.
	unsynced [][]edit
	used     int64
}

func newTree() *tree {
	t := &tree{top: newInode(fs.ModeDir)}
	t.rename(edit{dirent{t.top, ""}, newInode(fs.ModeDir | 0o755)})
	t.syncNames(t.top)
	return t
}

// find returns the directory entry for path, whose parent must exist.
func (t *tree) find(path string) (dirent, error) {
	at := dirent{t.top, ""}
	for name := range strings.SplitSeq(filepath.ToSlash(filepath.Clean(path)), "/") {
		switch dir := at.inode(); {
		case name == "" || name == ".":
		case dir == nil:
			return dirent{}, syscall.ENOENT
		case !dir.mode.IsDir():
			return dirent{}, syscall.ENOTDIR
		default:
			at = dirent{dir, name}
		}
	}
	return at, nil
}

// existing is like find, but returns ENOENT if the path does not exist.
func (t *tree) existing(path string) (dirent, error) {
	at, err := t.find(path)
	if err == nil && at.inode() == nil {
		err = syscall.ENOENT
	}
	return at, err
}

// space returns the disk space used by a file of the given size.
func space(size int64) int64 { return (size + pageBytes - 1) / pageBytes * pageBytes }

// link changes the link count of n by 1 or -1.
func (t *tree) link(n *inode, by int) {
	if n == nil {
		return
	}
	if n.links += by; n.links == max(by, 0) { // the first link was added, or the last link was removed
		t.used += int64(by) * space(n.size)
	}
}

// rename applies edits as one atomic directory change.
func (t *tree) rename(edits ...edit) {
	for _, e := range edits {
		t.link(e.to, 1)
		t.link(e.inode(), -1)
		e.apply(e.dir.names)
	}
	t.unsynced = append(t.unsynced, edits)
}

func (t *tree) syncNames(dir *inode) {
	t.store(func(e edit) bool { return e.dir == dir })
}

// store makes unsynced directory changes durable. A change consists of one or two edits, and is
// selected if the function chosen returns true for any of them. store also makes earlier changes to
// the same directory entries durable.
func (t *tree) store(chosen func(edit) bool) {
	isStored, needed := make([]bool, len(t.unsynced)), map[dirent]bool{}
	for i, edits := range slices.Backward(t.unsynced) {
		if isStored[i] = slices.ContainsFunc(edits, func(e edit) bool { return needed[e.dirent] || chosen(e) }); isStored[i] {
			for _, e := range edits {
				needed[e.dirent] = true
			}
		}
	}
	var rest [][]edit
	for i, edits := range t.unsynced {
		if !isStored[i] {
			rest = append(rest, edits)
			continue
		}
		for _, e := range edits {
			e.apply(e.dir.storedNames)
		}
	}
	t.unsynced = rest
}

// cut simulates a power failure. keeps decides whether each unsynced change survives.
func (t *tree) cut(keeps func() bool) {
	t.store(func(edit) bool { return keeps() })
	t.unsynced, t.used = nil, 0
	t.walk(func(_ string, n *inode) {
		n.names, n.links = maps.Clone(n.storedNames), 0
		n.cut(keeps)
	})
	t.walk(func(_ string, n *inode) { t.link(n, 1) })
}

// walk visits every path in sorted order. It visits a directory before reading its entries.
func (t *tree) walk(visit func(path string, n *inode)) {
	var walk func(path string, n *inode)
	walk = func(path string, n *inode) {
		visit(path, n)
		for _, name := range slices.Sorted(maps.Keys(n.names)) {
			walk(filepath.Join(path, name), n.names[name])
		}
	}
	walk(string(filepath.Separator), t.top.names[""])
}

// clone returns a copy in which no file is locked.
func (t *tree) clone() *tree {
	copies := map[*inode]*inode{nil: nil}
	var clone func(n *inode) *inode
	clone = func(n *inode) *inode {
		if c, isKnown := copies[n]; isKnown {
			return c
		}
		c := &inode{content: n.clone(), mode: n.mode, modified: n.modified, links: n.links, names: maps.Clone(n.names), storedNames: maps.Clone(n.storedNames)}
		copies[n] = c
		for _, names := range []map[string]*inode{c.names, c.storedNames} {
			for name, child := range names {
				names[name] = clone(child)
			}
		}
		return c
	}
	other := &tree{top: clone(t.top), used: t.used}
	for _, edits := range t.unsynced {
		edits = slices.Clone(edits)
		for i, e := range edits {
			edits[i] = edit{dirent{clone(e.dir), e.name}, clone(e.to)}
		}
		other.unsynced = append(other.unsynced, edits)
	}
	return other
}
