// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/jepsen/faultclock"
	"github.com/hawserdb/hawser/jepsen/faultfs"
	"github.com/hawserdb/hawser/jepsen/faultnet"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

const day = 24 * time.Hour

// badWeek simulates a week with many faults. It is a cluster with TLS, access control and scheduled
// backups, whose disks and network links fail.
type badWeek struct {
	*testcluster.Cluster
	*savers
	bin, dir string
	// cluster is the cluster's ID. A second test cluster writes archives to the same directory.
	cluster string
	// archives is a file name pattern that matches this cluster's archives in the backup directory.
	// known lists the archives that the test has seen so far.
	archives string
	known    []string
}

// weekFaults lists the faults that TestOperator_BadWeek injects. Each fault's function also repairs
// the damage as the manual describes.
var weekFaults = []struct {
	name string
	// outage is true if the manual states that calls fail during the fault.
	outage bool
	happen func(*testing.T, *badWeek)
}{
	{"the leader freezes", false, freezeLeader},
	{"all links are slow", false, slowLinks},
	{"the leader's clock is 32 days ahead", false, wrongClock{offset: 32 * day}.happen},
	{"another clock is 32 days ahead", false, wrongClock{offset: 32 * day, follower: true}.happen},
	{"the leader's clock is 32 days behind", false, wrongClock{offset: -32 * day}.happen},
	{"the leader's disk is full", false, fillLeadersDisk},
	{"all disks are full", true, fillAllDisks},
	{"two nodes are away", true, loseMajority},
	{"the power fails everywhere", true, cutPower},
	{"the certificates end", true, expireCertificates},
}

// Claim: no fault in weekFaults loses data: acknowledged saves, archives, retained versions,
// deleted agents that can be undeleted, and tokens all survive. Calls fail only during the faults
// for which the manual predicts failures.
func TestOperator_BadWeek(t *testing.T) {
	testutil.Trial(t)
	w := beginBadWeek(t)
	for _, state := range []string{"first", "second"} {
		w.must(t, state, "state", "save", "kept/a")
		w.must(t, state, "state", "save", "deleted")
	}
	w.must(t, "", "retention", "set", "kept/", "--keep-within", "7d", "--expire-after", "7d")
	w.must(t, "", "agent", "delete", "deleted")
	token := filepath.Join(w.dir, "reader.token")
	w.must(t, "", "token", "create", "reader", "--expires", "7d", "--save-token", token)
	w.must(t, "", "access", "grant", "reader", "read", "kept")
	w.awaitArchive(t)

	for _, m := range weekFaults {
		failed, lost := w.through(t, m.name, func() {
			m.happen(t, w)
			w.awaitAllReady(t)
		})
		if lost > 0 || failed > 0 && !m.outage {
			t.Errorf("%s: %d acknowledged saves were lost, and %d calls failed", m.name, lost, failed)
		}
		w.awaitArchive(t)
	}

	w.stop()
	if got := w.must(t, "", "state", "restore", "kept/a", "--version", "1", "--token-file", token); got != "first" {
		t.Errorf("the version that retention keeps is %q", got)
	}
	w.must(t, "", "agent", "undelete", "deleted")
	w.must(t, "", "snapshot", "verify", w.known[0])
	w.must(t, "", "backup", "drill", "--cluster", w.cluster)
}

func beginBadWeek(t *testing.T) *badWeek {
	t.Helper()
	w, backups := &badWeek{bin: cmdtest.Program(t), dir: t.TempDir()}, t.TempDir()
	t.Setenv("HAWSER_BACKUP_TO", backups)
	t.Setenv("HAWSER_BACKUP_EVERY", "5s")
	t.Setenv("HAWSER_BACKUP_KEEP", "30d")
	var err error
	w.Cluster, err = testcluster.Start(t.Context(), testcluster.Config{
		Program: w.bin, Dir: w.dir, Nodes: 3, Seed: testutil.Seed(t), Secure: true, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for i := range w.Size() {
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", w.Nodes()[i].Name, w.Process(i).Tail(4000))
			}
		}
		if err := w.Close(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	if w.Network == nil || w.Disks == nil || w.WithoutClocks != "" {
		t.Skipf("SKIPPED: it needs links, disks and clocks that can fail: joined by %s; %s; %s", w.Joined, w.WithoutDisks, w.WithoutClocks)
	}
	w.cluster = cmdtest.Decode[cmdtest.Status](t, w.must(t, "", "cluster", "status", "-o", "json")).ClusterID
	w.archives = filepath.Join(backups, "*-"+w.cluster[:8]+".hawser")
	conn, err := w.Dial(client.Config{Instance: "load", RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	w.savers = startSavers(t, conn)
	return w
}

// hawser runs a command line as the administrator.
func (w *badWeek) hawser(t *testing.T, stdin string, args ...string) cmdtest.Result {
	t.Helper()
	env := []string{"HAWSER_ENDPOINTS=" + strings.Join(w.Endpoints(), ","), "HAWSER_TLS_CA=" + w.Files.CA, "HAWSER_TOKEN_FILE=" + w.Files.Token}
	return cmdtest.ExecuteIn(t, w.dir, w.bin, stdin, env, args...)
}

// must runs a command line that has to succeed, and returns what it prints.
func (w *badWeek) must(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	got := w.hawser(t, stdin, args...)
	if got.Code != 0 {
		t.Fatalf("hawser %s: %+v", strings.Join(args, " "), got)
	}
	return got.Stdout
}

func (w *badWeek) leader(t *testing.T) (i int) {
	t.Helper()
	cmdtest.Await(t, "a node leads", func() bool { i = w.Leader(t.Context()); return i >= 0 })
	return i
}

// awaitAllReady restarts the nodes that have exited, as systemd does, and waits until all are ready.
func (w *badWeek) awaitAllReady(t *testing.T) {
	t.Helper()
	cmdtest.Await(t, "all nodes are ready", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := w.Revive(); err != nil {
			t.Fatal(err)
		}
		return w.ReadyAll(ctx) == nil
	})
}

// awaitArchive waits for one more archive, and checks that no earlier archive has disappeared.
func (w *badWeek) awaitArchive(t *testing.T) {
	t.Helper()
	count := func() int {
		files, err := filepath.Glob(w.archives)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range w.known {
			if !slices.Contains(files, file) {
				t.Fatalf("%s is gone; there are %q", file, files)
			}
		}
		w.known = files
		return len(files)
	}
	before := count()
	cmdtest.Await(t, "the schedule writes another archive", func() bool { return count() > before })
}

func freezeLeader(t *testing.T, w *badWeek) {
	t.Helper()
	i := w.leader(t)
	if err := w.Pause(i); err != nil {
		t.Fatal(err)
	}
	w.awaitSaves(t)
	w.awaitArchive(t)
	if err := w.Resume(i); err != nil {
		t.Fatal(err)
	}
}

// slowLinks limits all hosts, including the clients', to 16 Mbit/s with a round trip of 100 to 200
// ms.
func slowLinks(t *testing.T, w *badWeek) {
	t.Helper()
	var links [][2]int
	for from := range w.Hosts() + 1 {
		for to := range from {
			links = append(links, [2]int{from, to}, [2]int{to, from})
		}
	}
	defer w.Network.Degrade(links, faultnet.Quality{Delay: 50 * time.Millisecond, Jitter: 50 * time.Millisecond, Rate: 2_000_000})()
	w.awaitSaves(t)
	w.awaitArchive(t)
	if w.Network.Delayed() == 0 {
		t.Error("no link has held anything back")
	}
}

// wrongClock skews the wall clock of the leader or of a follower for three backup intervals.
type wrongClock struct {
	offset   time.Duration
	follower bool
}

func (wrong wrongClock) happen(t *testing.T, w *badWeek) {
	t.Helper()
	i := w.leader(t)
	if wrong.follower {
		i = (i + 1) % w.Size()
	}
	c, err := faultclock.Attach(w.Process(i).PID())
	if err == nil {
		err = c.Set(wrong.offset)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.awaitSaves(t)
	for range 3 {
		w.awaitArchive(t)
	}
	if err := c.Set(0); err != nil {
		t.Fatal(err)
	}
}

func fillLeadersDisk(t *testing.T, w *badWeek) {
	t.Helper()
	w.fillDisks(t, w.leader(t))
}

func fillAllDisks(t *testing.T, w *badWeek) {
	t.Helper()
	w.fillDisks(t, 0, 1, 2)
}

// fillDisks simulates full disks on the given nodes, until a write has failed on each of them. If a
// majority still has free space, the cluster keeps serving.
func (w *badWeek) fillDisks(t *testing.T, nodes ...int) {
	t.Helper()
	refused := func() (sum uint64) {
		for _, i := range nodes {
			sum += w.Disks[i].Counts().Refused
		}
		return sum
	}
	before := refused()
	for _, i := range nodes {
		w.Disks[i].Set(faultfs.Faults{Full: true})
		defer w.Disks[i].Set(faultfs.Faults{})
	}
	cmdtest.Await(t, "a full disk refuses a write", func() bool { return refused() > before })
	if len(nodes) == 1 {
		w.awaitSaves(t)
	}
}

func loseMajority(t *testing.T, w *badWeek) {
	t.Helper()
	i := w.leader(t)
	if err := errors.Join(w.Kill(i), w.Kill((i+1)%3)); err != nil {
		t.Fatal(err)
	}
	if got := w.hawser(t, "alone", "state", "save", "minority", "--timeout", "3s"); got.Code == 0 {
		t.Errorf("one node of three has taken a save: %+v", got)
	}
}

func cutPower(t *testing.T, w *badWeek) {
	t.Helper()
	if err := errors.Join(w.Kill(0), w.Kill(1), w.Kill(2)); err != nil {
		t.Fatal(err)
	}
	for i := range w.Size() {
		if _, err := w.Disks[i].PowerFail(rand.New(rand.NewPCG(testutil.Seed(t), uint64(i)))); err != nil {
			t.Fatal(err)
		}
	}
}

// expireCertificates lets the nodes' certificate expire. It checks that the doctor names the cause,
// and that new certificate files fix the problem without a restart.
func expireCertificates(t *testing.T, w *badWeek) {
	t.Helper()
	var hosts []string
	for _, n := range w.Nodes() {
		host, _, _ := net.SplitHostPort(n.Client)
		hosts = append(hosts, host)
	}
	renew := func(life string) {
		dir := t.TempDir()
		w.must(t, "", "cert", "create-node", "nodes", "--host", strings.Join(hosts, ","), "--dir", dir, "--valid-for", life)
		for _, file := range []string{"nodes.pem", "nodes-key.pem"} {
			if err := os.Rename(filepath.Join(dir, file), filepath.Join(w.dir, file)); err != nil {
				t.Fatal(err)
			}
		}
	}
	renew("10s")
	cmdtest.Await(t, "the doctor says that the certificate has ended", func() bool {
		got := w.hawser(t, "", "doctor")
		return got.Code != 0 && strings.Contains(got.Stdout+got.Stderr, "expired")
	})
	renew("1y")
	for _, address := range w.Endpoints() {
		cmdtest.Await(t, fmt.Sprintf("%s has the new certificate", address), func() bool {
			return w.hawser(t, "", "cluster", "status", "--endpoints", address, "--wait", "2s").Code == 0
		})
	}
}
