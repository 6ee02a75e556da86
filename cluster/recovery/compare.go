// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// Comparison holds the contents of several data directories of one cluster. The caller must close
// it.
type Comparison struct {
	// Nodes lists the readable directories, best first. The best log ends in the newest term, and
	// within that term at the highest index. It contains every entry that any other directory knows
	// to be committed, unless one of the directories was restored from an old copy.
	Nodes []*Node
	// Damaged lists the unreadable directories.
	Damaged []Damaged
}

// Damaged is an unreadable data directory and its error.
type Damaged struct {
	Dir string
	Err error
}

// Loss describes the data that the best copy may lack.
type Loss struct {
	// Voters lists the voters of the latest configuration in the best copy.
	Voters []string
	// Absent lists the voters that have no intact, up-to-date directory in the comparison.
	Absent []string
	// Nothing is set if the best copy contains every acknowledged entry, provided that no directory
	// was restored from an older copy.
	Nothing bool
	// Majority is set if the directories form a quorum, so that the cluster can resume without a
	// recovery.
	Majority bool
	// Known is the index of an acknowledged entry that the best copy lacks, or 0 if no such entry
	// is known. Witness is the node that acknowledged that entry.
	Known   uint64
	Witness string
	// Apart lists the nodes that acknowledged entries of a divergent history, which the best copy
	// lacks.
	Apart []*Node
}

// Compare reads the data directories of stopped nodes without modifying them. It copies each one to
// a new folder in scratch, or next to the directory if scratch is "". It reads all data of the best
// directory. It returns an error that names the directory if one is in use, is not a data
// directory, or belongs to a different cluster than the first.
func Compare(ctx context.Context, files disk.FS, dirs []string, scratch string, secrets encryption.Secrets, logger *slog.Logger) (_ *Comparison, err error) {
	c := &Comparison{}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	for _, dir := range dirs {
		if err := c.add(ctx, files, dir, scratch, secrets, logger); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(c.Nodes, byCompleteness)
	for len(c.Nodes) > 0 {
		best := c.Nodes[0]
		_, err := best.Machine.Digest(ctx)
		if err == nil {
			return c, nil
		}
		if !isDamage(err) {
			return nil, fmt.Errorf("read all of %s: %w", best.Dir, err)
		}
		c.Nodes, c.Damaged = c.Nodes[1:], append(c.Damaged, Damaged{best.Dir, err})
		if err := best.Close(); err != nil {
			return nil, err
		}
	}
	errs := make([]error, len(c.Damaged))
	for i, d := range c.Damaged {
		errs[i] = d.Err
	}
	return nil, fmt.Errorf("no directory is fully readable; restore the newest backup: %w", errors.Join(errs...))
}

func (c *Comparison) add(ctx context.Context, files disk.FS, dir, scratch string, secrets encryption.Secrets, logger *slog.Logger) error {
	if scratch == "" {
		path, err := filepath.Abs(dir)
		if err != nil {
			return err
		}
		scratch = filepath.Dir(path)
	}
	n, err := Open(ctx, files, dir, scratch, secrets, logger)
	if isDamage(err) {
		c.Damaged = append(c.Damaged, Damaged{dir, err})
		return nil
	}
	if err != nil {
		return err
	}
	c.Nodes = append(c.Nodes, n)
	if first := c.Nodes[0]; n.Cluster != first.Cluster {
		return &halt.Error{
			Reason: halt.Directory, Where: dir, Err: fmt.Errorf("the directory belongs to cluster %s, but %s belongs to cluster %s", n.Cluster, first.Dir, first.Cluster),
			Hint: "specify directories of the same cluster",
		}
	}
	return nil
}

func isDamage(err error) bool {
	stopped, ok := errors.AsType[*halt.Error](err)
	return ok && stopped.Reason == halt.Damaged
}

// byCompleteness orders nodes best first: by the term of the last entry, and then by its index. On a tie,
// it prefers a directory that a node can start from. A state that diverged from the majority comes
// last.
func byCompleteness(a, b *Node) int {
	return cmp.Or(
		cmp.Compare(rank(a.diverged()), rank(b.diverged())),
		cmp.Compare(b.Term, a.Term), cmp.Compare(b.Last, a.Last),
		cmp.Compare(rank(a.Damage != nil), rank(b.Damage != nil)),
		cmp.Compare(rank(a.Closed != nil), rank(b.Closed != nil)),
		cmp.Compare(b.Committed, a.Committed),
	)
}

func rank(worse bool) int {
	if worse {
		return 1
	}
	return 0
}

// Best returns the node with the most complete data.
func (c *Comparison) Best() *Node { return c.Nodes[0] }

// Loss returns a description of the data that the best copy may lack.
func (c *Comparison) Loss() (Loss, error) {
	best := c.Best()
	meta, err := best.Machine.Meta()
	if err != nil {
		return Loss{}, err
	}
	members, err := consensus.ConfigurationOf(meta)
	if err != nil {
		return Loss{}, err
	}
	l := Loss{Voters: members.Voters()}
	whole := map[string]bool{}
	for _, n := range c.Nodes {
		apart := n != best && (n.Committed > best.Last || consensus.CommittedContradicts(best.files, best.dir.Path, n.Committed, n.committedTerm))
		if apart {
			l.Apart = append(l.Apart, n)
		}
		whole[n.ID] = whole[n.ID] || !apart && n.Damage == nil && n.isUpToDate()
		for id, mark := range datadir.ReadPeerProgress(n.files, n.dir.Path) {
			if mark.Index > max(best.Last, l.Known) {
				l.Known, l.Witness = mark.Index, id
			}
		}
	}
	for _, id := range l.Voters {
		if !whole[id] {
			l.Absent = append(l.Absent, id)
		}
	}
	// An acknowledged entry is stored on a majority of the voters. The best copy therefore has it
	// unless the absent voters form a majority.
	quorum := len(l.Voters)/2 + 1
	l.Majority = len(l.Voters)-len(l.Absent) >= quorum
	l.Nothing = len(l.Absent) < quorum && l.Known == 0 && len(l.Apart) == 0
	return l, nil
}

// Close closes all directories.
func (c *Comparison) Close() error {
	var errs []error
	for _, n := range c.Nodes {
		errs = append(errs, n.Close())
	}
	return errors.Join(errs...)
}
