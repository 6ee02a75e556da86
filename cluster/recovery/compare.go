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
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// Comparison is what several data directories of one cluster hold. Close it.
type Comparison struct {
	// Nodes are the directories that can be read, the best first: the one whose log ends in the
	// newest term, and there at the highest entry. It has every entry that any of the others knows
	// to be committed, unless one of them was put back from an old copy.
	Nodes []*Node
	// Damaged are those that cannot be read.
	Damaged []Damaged
}

// Damaged is a data directory that cannot be read, and why.
type Damaged struct {
	Dir string
	Err error
}

// Loss is what the best copy may lack.
type Loss struct {
	// Voters are the nodes that voted last, as far as the best copy knows.
	Voters []string
	// Absent are those of them of which there is no whole directory, as the node left it.
	Absent []string
	// Nothing says that every acknowledged entry is in the best copy, as long as nobody has put a
	// directory back from an older copy.
	Nothing bool
	// Majority says that the directories are enough to go on without a recovery.
	Majority bool
	// Known is the newest entry that the node Witness is known to have acknowledged, if the best copy
	// does not reach it, else 0.
	Known   uint64
	Witness string
	// Apart are nodes that have acknowledged entries of a history of their own, which the best copy
	// lacks.
	Apart []*Node
}

// Compare reads the data directories dirs, of which no node runs, and changes none of them. It
// copies each to a new folder in scratch, or beside the directory if that is "". Of the best one it
// reads everything. Errors name a directory that is in use, is none of a node, or is of another
// cluster than the first.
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
	slices.SortStableFunc(c.Nodes, byWorth)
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
	return nil, fmt.Errorf("no directory can be read whole; take the newest backup: %w", errors.Join(errs...))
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
			Reason: halt.Directory, Where: dir, Err: fmt.Errorf("it is of cluster %s, and %s is of cluster %s", n.Cluster, first.Dir, first.Cluster),
			Hint: "name directories of one cluster",
		}
	}
	return nil
}

func isDamage(err error) bool {
	stopped, ok := errors.AsType[*halt.Error](err)
	return ok && stopped.Reason == halt.Damaged
}

// byWorth orders nodes by what they have: the term of the last entry, then its index. Of equal
// ones a directory with which a node may start is better. A state that differed from a majority's
// comes last.
func byWorth(a, b *Node) int {
	return cmp.Or(
		cmp.Compare(rank(a.differed()), rank(b.differed())),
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

// Best returns the node that has most.
func (c *Comparison) Best() *Node { return c.Nodes[0] }

// Loss returns what the best copy may lack.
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
		apart := n != best && (n.Committed > best.Last || consensus.FloorContradicts(best.files, best.dir.Path, n.Committed, n.committedTerm))
		if apart {
			l.Apart = append(l.Apart, n)
		}
		whole[n.ID] = whole[n.ID] || !apart && n.Damage == nil && n.asLeft()
		for id, mark := range membership.ReadMarks(n.files, n.dir.Path) {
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
	// An acknowledged entry is on a majority of the voters. The best copy has it if the others are none.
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
