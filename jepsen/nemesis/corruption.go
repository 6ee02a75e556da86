// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/testcluster"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// fileKind is a category of files in a data directory; see cluster/STORAGE.md.
type fileKind struct {
	name     string
	patterns []string
}

var (
	logFiles    = fileKind{"log", []string{"wal/*.wal"}}
	markFiles   = fileKind{"mark", []string{"wal/mark", "wal/meta"}}
	stableFiles = fileKind{"stable", []string{"stable.db"}}
	nodeFiles   = fileKind{"node", []string{"node.json"}}
	stateFiles  = fileKind{"state", []string{"state/*/*.sst", "state/*/*.blob"}}
	metaFiles   = fileKind{"meta", []string{"state/current", "state/*/MANIFEST-*", "state/*/OPTIONS-*"}}
)

func fileKinds() []fileKind {
	return []fileKind{logFiles, markFiles, stableFiles, nodeFiles, stateFiles, metaFiles}
}

// choose returns a random file of this kind in the data directory dir, or "".
func (k fileKind) choose(dir string, rng *rand.Rand) (string, error) {
	var files []string
	for _, pattern := range k.patterns {
		found, err := filepath.Glob(filepath.Join(dir, filepath.FromSlash(pattern)))
		if err != nil {
			return "", err
		}
		files = append(files, found...)
	}
	if len(files) == 0 {
		return "", nil
	}
	return files[rng.IntN(len(files))], nil
}

// damage describes the corruption of a file.
type damage struct {
	what string
	// present reports whether the corruption is still present.
	present func() bool
}

// errEmpty is returned for a file that has no data to corrupt.
var errEmpty = errors.New("the file is empty")

// flip flips a random bit of a file, ignoring trailing zeros.
func flip(path string, rng *rand.Rand) (damage, error) {
	text, info, err := content(path)
	if err != nil {
		return damage{}, err
	}
	at, bit := rng.Int64N(int64(len(text))), byte(1)<<rng.IntN(8)
	flipped := text[at] ^ bit
	if err := overwrite(path, func(f *os.File) error {
		_, err := f.WriteAt([]byte{flipped}, at)
		return err
	}); err != nil {
		return damage{}, err
	}
	there := func() bool {
		now, is, err := content(path)
		return err == nil && os.SameFile(info, is) && at < int64(len(now)) && now[at] == flipped
	}
	return damage{fmt.Sprintf("bit %08b of byte %d of %d is flipped", bit, at, len(text)), there}, nil
}

// truncate truncates a file at a random offset before its trailing zeros.
func truncate(path string, rng *rand.Rand) (damage, error) {
	text, info, err := content(path)
	if err != nil {
		return damage{}, err
	}
	size := rng.Int64N(int64(len(text)))
	if rng.IntN(4) == 0 {
		size = 0
	}
	if err := overwrite(path, func(f *os.File) error { return f.Truncate(size) }); err != nil {
		return damage{}, err
	}
	there := func() bool {
		is, err := os.Stat(path)
		return err == nil && os.SameFile(info, is) && is.Size() <= size
	}
	return damage{fmt.Sprintf("truncated to %d of %d bytes", size, len(text)), there}, nil
}

// lose removes a file.
func lose(path string, _ *rand.Rand) (damage, error) {
	there := func() bool {
		_, err := os.Lstat(path)
		return err != nil
	}
	return damage{"removed", there}, os.Remove(path)
}

// content reads a file without its trailing zeros, which are preallocated space.
func content(path string) (text []byte, info os.FileInfo, err error) {
	if text, err = os.ReadFile(path); err != nil {
		return nil, nil, err
	}
	for len(text) > 0 && text[len(text)-1] == 0 {
		text = text[:len(text)-1]
	}
	if info, err = os.Stat(path); err == nil && len(text) == 0 {
		err = errEmpty
	}
	return text, info, err
}

func overwrite(path string, change func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(change(f), f.Close())
}

// corrupt corrupts a file of one stopped or running node. The node may not notice, may repair itself,
// or may refuse to run, in which case a new node replaces it.
func corrupt(name string, apply func(path string, rng *rand.Rand) (damage, error), of ...fileKind) Fault {
	return Fault{Name: name, Inject: func(_ context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		i, path, err := find(r, of[rng.IntN(len(of))], rng)
		if err != nil {
			return ActiveFault{}, err
		}
		if path == "" || !r.Risk(i) {
			return notInjected("no node that may lose data has such a file")
		}
		p := &damagedNode{rig: r, node: i, running: r.Running(i) && rng.IntN(2) == 0, renewals: r.Replacements(i)}
		if !p.running {
			if err := r.Kill(i); err != nil {
				return ActiveFault{}, err
			}
		}
		p.markRepaired = r.Damaged(i)
		p.damage, err = apply(r.BackingPath(i, path), rng)
		if errors.Is(err, errEmpty) || errors.Is(err, os.ErrNotExist) {
			p.markRepaired()
			r.Safe(i)
			return onlyRestart(r, fmt.Sprintf("%s: %v", path, err), i)
		}
		if err != nil {
			return ActiveFault{}, err
		}
		r.Invalidate(i, path)
		what := fmt.Sprintf("%s of %s, %s", filepath.Base(path), names([]int{i}), p.what)
		if p.running {
			what += " while it runs"
		}
		return ActiveFault{What: what, Heal: p.heal, Finish: p.finish, Outcome: func() string { return p.outcome }}, nil
	}}
}

// find chooses a node whose data a fault may destroy, and one of that node's files of kind k. The
// path is "" if there is no such file.
func find(r *testcluster.Cluster, k fileKind, rng *rand.Rand) (i int, path string, err error) {
	nodes := rng.Perm(r.Size())
	if weak := r.AtRisk(); weak >= 0 {
		nodes = []int{weak}
	}
	for _, i := range nodes {
		if path, err := k.choose(r.Nodes()[i].Dir, rng); err != nil || path != "" {
			return i, path, err
		}
	}
	return 0, "", nil
}

// serveTimeout is the max time for a damaged node to become ready or refuse to run. On a busy machine
// its start alone can take half a minute, because the harness serves its disk.
const serveTimeout = 2 * time.Minute

// maxReads is the number of concurrent reads from a damaged node. The workloads saturate the cluster, so
// hundreds of sequential reads can exceed serveTimeout.
const maxReads = 16

// damagedNode is a node with a corrupted file.
type damagedNode struct {
	damage

	rig          *testcluster.Cluster
	node         int
	running      bool // whether the node was running when its file was corrupted
	markRepaired func()
	renewals     int
	outcome      string
}

// heal starts the node if it was stopped. A node that was running may have exited because of the
// corruption.
func (p *damagedNode) heal(context.Context) error {
	if !p.rig.Refuses(p.node) {
		return startAgain(p.rig, []int{p.node})
	}
	if p.running {
		p.outcome = p.refusal() + " while it ran"
	}
	return nil
}

func (p *damagedNode) refusal() string {
	return fmt.Sprintf("refused (%d)", p.rig.Process(p.node).ExitCode())
}

// finish restarts the node to see how it handles its files. Like an operator who knows of the
// damage, it replaces the node if the node refuses to run or the damage remains.
func (p *damagedNode) finish(ctx context.Context) error {
	defer p.rig.Safe(p.node)
	defer p.markRepaired()
	if p.rig.Replacements(p.node) != p.renewals {
		if p.outcome == "" {
			p.outcome = "replaced before"
		}
		return nil
	}
	if err := p.examine(ctx); err != nil {
		return err
	}
	if p.rig.Refuses(p.node) || p.present() {
		if err := p.rig.Replace(p.node); err != nil {
			return err
		}
	}
	return p.rig.RestoreMembership(ctx)
}

func (p *damagedNode) examine(ctx context.Context) error {
	if p.rig.Refuses(p.node) {
		if p.outcome == "" {
			p.outcome = p.refusal()
		}
		return nil
	}
	if err := errors.Join(p.rig.Kill(p.node), p.rig.Start(p.node)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	err := p.rig.Ready(ctx, p.node)
	if err == nil {
		err = p.read(ctx)
	}
	// On a busy machine one call can time out long before serveTimeout.
	for errors.Is(err, hawser.ErrUnavailable) && ctx.Err() == nil && p.rig.Running(p.node) {
		err = p.read(ctx)
	}
	switch {
	case !p.rig.Running(p.node):
		p.outcome = p.refusal()
		return p.rig.Explain(p.node)
	case err != nil:
		return &testcluster.BehaviorError{What: names([]int{p.node}) + " neither serves nor refuses", Err: err}
	}
	repaired, err := p.rig.Metric(ctx, p.node, "hawser_repaired_contents_total")
	switch {
	case err != nil:
		return err
	case repaired != 0:
		p.outcome = "repaired"
	case p.present():
		p.outcome = "unnoticed"
	default:
		p.outcome = "harmless"
	}
	return nil
}

// read restores and verifies the head of every agent from this node only.
func (p *damagedNode) read(ctx context.Context) error {
	conn, err := workload.DialNode(workload.Site{Files: p.rig.Files}, p.rig.Nodes()[p.node].Client)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	var reads errgroup.Group
	reads.SetLimit(maxReads)
	for a, err := range conn.Agents(ctx, "") {
		if err != nil {
			return errors.Join(err, reads.Wait())
		}
		reads.Go(func() error {
			_, err := conn.Agent(a.ID.Name).Restore(ctx)
			if err != nil && !errors.Is(err, hawser.ErrNotFound) { // the agent may have been deleted in the meantime; the checkers verify deletes
				return fmt.Errorf("restore %s: %w", a.ID.Name, err)
			}
			return nil
		})
	}
	return reads.Wait()
}

// corruptions returns the faults that corrupt the files of one node.
func corruptions() (faults []Fault) {
	for _, k := range fileKinds() {
		faults = append(faults, corrupt("flip-"+k.name+"-one", flip, k), corrupt("truncate-"+k.name+"-one", truncate, k))
	}
	return append(faults, corrupt("lose-file-one", lose, fileKinds()...))
}
