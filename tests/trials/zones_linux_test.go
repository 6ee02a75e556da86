// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var zonesReleased = flag.String("zones.released", "", "the program of the release from which TestZones upgrades")

const (
	zoneAgents, zoneStateSize = 1000, 10_000
	// zoneTimeout limits each wait. A swap of voters takes about a minute.
	zoneTimeout = 4 * time.Minute
	// farNode is the standby that never votes.
	farNode = 4
)

// zoneOf holds the zone of each node. The first three nodes bootstrap, so zone a starts with two voters.
var zoneOf = []string{"a", "b", "a", "c", farNode: "far"}

// zoneTrial is a cluster in zones, with one client.
type zoneTrial struct {
	*cmdtest.Cluster

	db      *client.Client
	backups string
	// saved counts the acknowledged saves, each of which has created an agent.
	saved int
}

// Claim: a cluster survives the loss of a zone during a rolling upgrade, then spreads its voters by
// itself, and loses no save with a node or a zone. The test prints the recovery times of docs/zones.md.
func TestZones(t *testing.T) {
	testutil.Trial(t)
	if *zonesReleased == "" {
		t.Skip("run make zones")
	}
	z := startZoneTrial(t)
	for range zoneAgents {
		z.save(t)
	}
	for i := range zoneOf {
		cmdtest.NoError(t, z.Process(i).Stop(t.Context()))
		z.Use(i, z.Bin)
		z.start(t, i)
		z.save(t)
		if i == 0 {
			z.lose(t, "zone b during the upgrade", syscall.SIGSTOP, 1)
		}
	}
	z.awaitSpread(t)
	z.lose(t, "the leader's process", syscall.SIGKILL, z.Leader(t))
	z.Want(t, 0, "", "cluster", "transfer", z.voters(t)["a"][0])
	z.lose(t, "the leader's zone", syscall.SIGSTOP, 0, 2)
	if lost := z.countLost(t); lost > 0 {
		t.Errorf("%d acknowledged saves are missing", lost)
	}
	z.loseSite(t)
}

func startZoneTrial(t *testing.T) *zoneTrial {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, len(zoneOf))
	cmdtest.NoError(t, err)
	z := &zoneTrial{Cluster: &cmdtest.Cluster{Bin: cmdtest.Program(t), Dir: dir, Secret: filepath.Join(dir, "secret")}, backups: t.TempDir()}
	cmdtest.GenerateSecret(t, z.Bin, z.Secret)
	z.Cluster.Cluster = localcluster.NewCluster(localcluster.Config{
		Path: *zonesReleased, Nodes: plan, BootstrapNodes: 3, SecretFile: z.Secret,
		Args: []string{"--backup-to", z.backups, "--backup-every", "1h", "--backup-incremental-every", "1m"},
		Wrapper: func(i int) []string {
			return []string{"env", "HAWSER_ZONE=" + zoneOf[i], fmt.Sprint("HAWSER_NEVER_VOTE=", i == farNode)}
		},
	})
	t.Cleanup(func() { cmdtest.NoError(t, z.KillAll()) })
	z.start(t, 0, 1, 2, 3, farNode)
	z.db = z.Dial(t, "trial")
	return z
}

func (z *zoneTrial) start(t *testing.T, nodes ...int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), zoneTimeout)
	defer cancel()
	for _, i := range nodes {
		cmdtest.NoError(t, z.Start(i))
	}
	for _, i := range nodes {
		cmdtest.NoError(t, z.Ready(ctx, i))
	}
}

func (z *zoneTrial) save(t *testing.T) {
	t.Helper()
	state := make([]byte, zoneStateSize)
	_, _ = rand.Read(state) // documented never to fail
	_, err := z.db.Agent(fmt.Sprint("zones/", z.saved)).Save(t.Context(), state)
	cmdtest.NoError(t, err)
	z.saved++
}

func (z *zoneTrial) countLost(t *testing.T) (lost int) {
	t.Helper()
	for i := range z.saved {
		if _, err := z.db.Agent(fmt.Sprint("zones/", i)).Show(t.Context()); errors.Is(err, hawser.ErrNotFound) {
			lost++
		} else {
			cmdtest.NoError(t, err)
		}
	}
	return lost
}

// lose sends a signal to nodes, prints the time of the next save, and restarts the nodes.
func (z *zoneTrial) lose(t *testing.T, what string, signal syscall.Signal, nodes ...int) {
	t.Helper()
	for range 100 { // until the client and the followers have found the current leader
		z.save(t)
	}
	for _, i := range nodes {
		cmdtest.NoError(t, z.Process(i).Signal(signal))
	}
	began := time.Now()
	z.save(t)
	t.Logf("%s: the next save took %v", what, time.Since(began).Round(time.Millisecond))
	for _, i := range nodes {
		cmdtest.NoError(t, z.Process(i).Kill())
	}
	z.start(t, nodes...)
}

// voters returns the names of the voters by zone.
func (z *zoneTrial) voters(t *testing.T) map[string][]string {
	t.Helper()
	members, err := z.db.Cluster().Members(t.Context())
	cmdtest.NoError(t, err)
	voters := map[string][]string{}
	for _, m := range members {
		if m.Role == client.RoleVoter {
			voters[m.Zone] = append(voters[m.Zone], m.Name)
		}
	}
	return voters
}

func (z *zoneTrial) awaitSpread(t *testing.T) {
	t.Helper()
	for began := time.Now(); time.Since(began) < zoneTimeout; time.Sleep(time.Second) {
		z.save(t)
		if v := z.voters(t); len(v["a"]) == 1 && len(v["b"]) == 1 && len(v["c"]) == 1 {
			t.Logf("the voters are spread %v after the upgrade:\n%s", time.Since(began).Round(time.Second), z.Want(t, 0, "", "cluster", "members").Stdout)
			return
		}
	}
	t.Fatalf("the voters are %v, want one in each of the zones a, b and c", z.voters(t))
}

// loseSite kills all nodes. It then recovers once from the distant standby, and once from the backups.
func (z *zoneTrial) loseSite(t *testing.T) {
	t.Helper()
	z.save(t)
	cmdtest.NoError(t, z.KillAll())
	measure := func(what string, rebuild func() *cmdtest.Cluster) {
		began := time.Now()
		z.db = rebuild().Dial(t, "trial")
		_, err := z.db.Agent("after").Save(t.Context(), []byte("1"))
		cmdtest.NoError(t, err)
		took := time.Since(began).Round(time.Millisecond)
		lost := z.countLost(t)
		t.Logf("%s: the first save after %v; %d of %d saves are lost", what, took, lost, z.saved)
		if z.saved-lost < zoneAgents {
			t.Errorf("%s: saves from before the upgrade are missing", what)
		}
	}
	measure("the site, with a distant standby", func() *cmdtest.Cluster {
		z.Want(t, 0, "", "cluster", "recover", z.Nodes()[farNode].Dir, "--in-place", "--yes")
		return cmdtest.StartClusterWith(t, t.TempDir(), z.Nodes()[farNode:], nil)
	})
	measure("the site, with only backups", func() *cmdtest.Cluster {
		c := cmdtest.StartCluster(t, 3)
		c.Want(t, 0, "", "snapshot", "restore", z.backups, "--continues", "archive")
		return c
	})
}
