// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var crashPoints = flag.Int("crash.points", 0, "crash a node at so many points of its life, in place of a few")

// crash describes how a node crashes, and whether it crashes again at its next start.
type crash struct {
	losses []simdisk.Loss
	// isInStart is true if the second crash happens while the node is restarting, and false if it
	// happens after the restart.
	isInStart bool
}

var crashes = []crash{
	{losses: []simdisk.Loss{simdisk.PowerCut}},
	{losses: []simdisk.Loss{simdisk.Torn}},
	{losses: []simdisk.Loss{simdisk.Kill, simdisk.PowerCut}},
	{losses: []simdisk.Loss{simdisk.Kill, simdisk.Torn}, isInStart: true},
	{losses: []simdisk.Loss{simdisk.Torn, simdisk.Torn}, isInStart: true},
}

// point is a possible crash point: the state of the simulated disk just before one modification.
type point struct {
	disk   *simdisk.Disk
	change string
	// saved is the newest version number that was acknowledged before this modification of the
	// disk.
	saved uint64
}

// crashRun is a cluster whose nodes share one simulated disk, so that a crash hits all of them at
// once. It runs once, and records the points at which it could have crashed.
type crashRun struct {
	*hawsertest.Cluster
	t     *testing.T
	disk  *simdisk.Disk
	saved atomic.Uint64
	// size is the size of the saved states.
	size int

	mu     sync.Mutex // guards each list of points
	points []point
}

func newCrashRun(t *testing.T, seed uint64) *crashRun {
	t.Helper()
	l := &crashRun{t: t, disk: simdisk.New(seed), size: 16 << 10}
	l.Cluster = simtest.PrepareCluster(t, 1, func(cfg *cluster.Config) {
		cfg.Tuning = cluster.Tuning{
			FS: l.disk.FS(), BallastBytes: 1 << 20, CacheBytes: 1 << 20, MemTableBytes: 256 << 10, Stabilise: time.Hour,
			Raft: consensus.Timeouts{Heartbeat: 20 * time.Millisecond, Lease: 20 * time.Millisecond, Hang: time.Hour},
			Retention: consensus.Retention{
				SegmentBytes: 64 << 10, SnapshotBytes: 64 << 10, KeepBytes: 1, CheckEvery: 20 * time.Millisecond, SnapshotEvery: time.Second,
			},
		}
	})
	t.Cleanup(func() {
		for i := range l.Size() {
			if _, err := os.Stat(l.Config(i).DataDir); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("node %d has passed by its file system: the machine has its directory (%v)", i+1, err)
			}
		}
	})
	return l
}

// watch starts recording a crash point before each modification of the disk.
func (l *crashRun) watch() { l.watchDisk(l.disk, &l.points) }

func (l *crashRun) watchDisk(d *simdisk.Disk, points *[]point) {
	root := filepath.Dir(l.Config(0).DataDir) + string(filepath.Separator)
	d.Watch(func(change string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		saved := l.saved.Load() // read the acknowledged version first, so that the cloned disk must contain it
		*points = append(*points, point{d.Clone(), filepath.ToSlash(strings.Replace(change, root, "", 1)), saved})
	})
}

// stateOf returns a state that does not compress.
func (l *crashRun) stateOf(version uint64) []byte {
	state := make([]byte, l.size)
	_, _ = rand.NewChaCha8([32]byte{byte(version)}).Read(state)
	return state
}

// saveUntilLogIsTruncated saves until the node has taken a snapshot and removed its first entries.
func (l *crashRun) saveUntilLogIsTruncated() {
	l.t.Helper()
	a := l.Client().Agent("a")
	if _, err := a.Restore(l.t.Context()); err != nil && !errors.Is(err, hawser.ErrNotFound) {
		l.t.Fatal(err)
	}
	for range 16 {
		v, err := a.Save(l.t.Context(), l.stateOf(l.saved.Load()+1))
		if err != nil {
			l.t.Fatal(err)
		}
		l.saved.Store(v.Number)
	}
	l.Eventually("the log is cut", func() error {
		if size := metric(l.t, l.Node(0), "hawser_log_bytes"); size > 128<<10 {
			return fmt.Errorf("it has %v bytes", size)
		}
		return nil
	})
}

func (l *crashRun) killAll() {
	for i := range l.Size() {
		if l.Node(i) != nil {
			l.Kill(i)
		}
	}
}

// end stops the cluster and returns the recorded crash points. It groups them by disk operation,
// such as "sync n/wal/-.wal".
func (l *crashRun) end() map[string][]point {
	l.disk.Watch(nil)
	l.killAll()
	l.mu.Lock()
	defer l.mu.Unlock()
	kinds, numbers := map[string][]point{}, regexp.MustCompile(`[0-9][0-9a-f]*`)
	for _, p := range l.points {
		kind := numbers.ReplaceAllString(p.change, "")
		kinds[kind] = append(kinds[kind], p)
	}
	return kinds
}

// crashAtSome simulates a crash at n of the recorded points. A test flag can override n. Most
// points are log writes, so it picks from each kind of disk operation in turn.
func (l *crashRun) crashAtSome(seed uint64, n int, needed ...string) {
	l.t.Helper()
	kinds, random := l.end(), rand.New(rand.NewPCG(seed, 0))
	for _, kind := range needed {
		if kinds[kind] == nil {
			l.t.Fatalf("the life has no change %q, only %q", kind, slices.Sorted(maps.Keys(kinds)))
		}
	}
	names := slices.Sorted(maps.Keys(kinds))
	random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	l.t.Logf("%d points of %d kinds", len(l.points), len(kinds))
	for i := range max(n, *crashPoints) {
		points := kinds[names[i%len(names)]]
		l.crashAt(points[random.IntN(len(points))], crashes[random.IntN(len(crashes))], random)
	}
}

// reached holds a node's ID, its term and its last index.
type reached struct {
	id         string
	term, last uint64
}

// crashAt simulates a crash at p and restarts the nodes. It checks that the nodes have every
// acknowledged version. It also checks that no node's term or last index is lower than after an
// earlier successful start.
func (l *crashRun) crashAt(p point, c crash, random *rand.Rand) {
	l.t.Helper()
	story := fmt.Sprintf("%d versions, %v before %q", p.saved, c.losses[0], p.change)
	defer func() {
		if l.t.Failed() {
			l.t.Log("the crash:", story)
		}
	}()
	d, had := p.disk.Clone(), make([]reached, l.Size())
	d.Restart(c.losses[0])
	for _, loss := range c.losses[1:] {
		var points []point
		l.watchDisk(d, &points)
		l.peek(d, had)
		d.Watch(nil)
		story += fmt.Sprintf(", a start, %v", loss)
		if c.isInStart {
			l.mu.Lock()
			next := points[random.IntN(len(points))]
			l.mu.Unlock()
			d, story = next.disk, fmt.Sprintf("%s before %q", story, next.change)
			clear(had)
		}
		d.Restart(loss)
		l.peek(d, had)
	}
	l.serve(d, p.saved)
}

// peek briefly starts each node alone, and checks that its term and last index are not lower than
// those recorded in had. It then records the new values in had. Elections are disabled, because an
// election would sync files and so hide a missing sync during startup. Afterwards d contains the
// files as those starts left them.
func (l *crashRun) peek(d *simdisk.Disk, had []reached) {
	l.t.Helper()
	for i, before := range had {
		cfg := l.Config(i)
		cfg.Tuning.FS, cfg.Tuning.Raft.Heartbeat = d.FS(), time.Hour
		n, err := cluster.Open(l.t.Context(), cfg)
		if err != nil {
			l.t.Fatalf("start node %d: %v", i+1, err)
		}
		now := reached{id: n.ID()}
		now.term, now.last = cluster.Reach(n)
		d.Restart(simdisk.Kill)
		n.Crash()
		// Allow a lower term if the node had no log entry. A node with term 1 and no entry was only
		// partly bootstrapped, and its next start resets the term.
		if before.id != "" && (now.id != before.id || now.last < before.last || now.term < before.term && before.last > 0) {
			l.t.Fatalf("node %d started with %+v, and after the next crash with %+v", i+1, before, now)
		}
		had[i] = now
	}
}

// serve starts all nodes on d. It checks that the versions up to saved exist, that a new save
// works, and that all nodes have the same state.
func (l *crashRun) serve(d *simdisk.Disk, saved uint64) {
	l.t.Helper()
	for i := range l.Size() {
		l.Configure(i, func(cfg *cluster.Config) { cfg.Tuning.FS = d.FS() })
		l.StartNode(i)
	}
	defer l.killAll()
	for i := range l.Size() {
		l.AwaitReady(i)
	}
	l.checkSaved(saved)
	l.Eventually("all nodes have one state", func() error {
		digests := map[hawser.Hash]bool{}
		for i := range l.Size() {
			digest, err := cluster.Digest(l.t.Context(), l.Node(i))
			if err != nil {
				return err
			}
			digests[digest] = true
		}
		if len(digests) > 1 {
			return errors.New("they differ")
		}
		return nil
	})
}

func (l *crashRun) checkSaved(saved uint64) {
	l.t.Helper()
	c, err := simtest.Client(client.Config{Endpoints: []string{l.Endpoint(0)}, RequestTimeout: time.Minute})
	if err != nil {
		l.t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	for version := uint64(1); version <= saved; version++ {
		if cp, err := c.Agent("a").Restore(l.t.Context(), client.AtVersion(version)); err != nil || !slices.Equal(cp.State, l.stateOf(version)) {
			l.t.Fatalf("version %d is not what was saved: %v", version, err)
		}
	}
	if _, err := c.Agent("b").Save(l.t.Context(), []byte("after the crash")); err != nil {
		l.t.Fatal(err)
	}
}

// encrypt gives the first node an encryption key from its next start.
func (l *crashRun) encrypt() {
	l.t.Helper()
	path := filepath.Join(l.t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(peer.NewSecret()+"\n"), 0o600); err != nil {
		l.t.Fatal(err)
	}
	l.Configure(0, func(cfg *cluster.Config) { cfg.EncryptionKeyFile = path })
}

// runSingleNode runs one node through its first start, saves, a snapshot, a stop and a restart.
func (l *crashRun) runSingleNode() {
	l.t.Helper()
	l.watch()
	l.Restart(0)
	l.saveUntilLogIsTruncated()
	l.Stop(0)
	l.Restart(0)
}

// Claim: a node restarts with every acknowledged version after a crash at any point of its first
// start, a save, a snapshot, a stop or a later start.
func TestCrash_Alone(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		seed := testutil.Seed(t)
		l := newCrashRun(t, seed)
		l.runSingleNode()
		l.crashAtSome(seed, 12, "rename n/node.json.tmp", "sync n/stable.db", "sync n/state//.sst", "remove n/wal/-.wal")
	})
}

// Claim: no crash loses an acknowledged state whose parts are stored in blob files.
func TestCrash_LargeStates(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		seed := testutil.Seed(t)
		l := newCrashRun(t, seed)
		l.size = 130 << 10
		l.Restart(0)
		l.watch()
		l.saveUntilLogIsTruncated()
		l.Stop(0)
		l.Restart(0)
		l.crashAtSome(seed, 12, "sync n/state//.blob")
	})
}

// Claim: no crash loses an acknowledged version while a node encrypts its existing files, or
// afterwards.
func TestCrash_Encrypting(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		seed := testutil.Seed(t)
		l := newCrashRun(t, seed)
		l.Restart(0)
		l.saveUntilLogIsTruncated()
		l.Stop(0)
		l.encrypt()
		l.watch()
		l.Restart(0)
		l.Eventually("the files are encrypted", func() error {
			if !cluster.IsEncrypted(l.Node(0)) {
				return errors.New("some are not")
			}
			return nil
		})
		l.saveUntilLogIsTruncated()
		l.crashAtSome(seed, 8, "rename n/keys.tmp", "rename n/renew/")
	})
}

// runTwoNodes lets a second node join the cluster and fetch the state of the first node.
func (l *crashRun) runTwoNodes() {
	l.t.Helper()
	l.Restart(0)
	l.saveUntilLogIsTruncated()
	l.watch()
	l.Join()
}

// Claim: after a power cut at any point while a new node catches up, both nodes restart and the new
// node gets the state.
func TestCrash_CatchingUp(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		seed := testutil.Seed(t)
		l := newCrashRun(t, seed)
		l.runTwoNodes()
		l.crashAtSome(seed, 12, "rename n/fetch/files", "remove n/swap-intent")
	})
}

// Claim: a cluster that was recovered from a node's directory survives a power cut just after the recovery.
func TestCrash_AfterRecovery(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		l := newCrashRun(t, 1)
		l.Restart(0)
		l.saveUntilLogIsTruncated()
		l.killAll()
		found, err := recovery.Compare(t.Context(), l.disk.FS(), []string{l.Config(0).DataDir}, "", nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		l.Configure(0, func(cfg *cluster.Config) { cfg.DataDir = filepath.Join(cfg.DataDir+"-next", "data") })
		_, err = found.Bootstrap(l.Config(0).DataDir, "n1")
		l.disk.Restart(simdisk.PowerCut)
		if err := errors.Join(err, found.Close()); err != nil {
			t.Fatal(err)
		}
		l.serve(l.disk, l.saved.Load())
	})
}

// Claim: after a node has processed an administrator recovery file and removed it, a power cut does
// not bring the file back. Otherwise a revoked recovery token could become valid again.
func TestCrash_AdministratorIsRecoveredOnce(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		l := newCrashRun(t, 1)
		l.Restart(0)
		l.Stop(0)
		path := filepath.Join(l.Config(0).DataDir, "administrator")
		request := fmt.Sprintf(`{"id":"AAAAAAAAAAA=","sha256":"%s=","identity":"ann"}`, strings.Repeat("A", 43))
		if err := disk.WriteFile(l.disk.FS(), path, []byte(request)); err != nil {
			t.Fatal(err)
		}
		isGone := func() error {
			if _, err := l.disk.FS().Stat(path); err == nil {
				return errors.New("the request is there")
			}
			return nil
		}
		l.Restart(0)
		l.Eventually("the node takes the request", isGone)
		l.Stop(0)
		l.disk.Restart(simdisk.PowerCut)
		if err := isGone(); err != nil {
			t.Errorf("after a power cut %v", err)
		}
	})
}
