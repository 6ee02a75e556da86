// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the secret of a running cluster can be rotated node by node without an outage, whether the
// leader is updated first or last. In the middle of the rotation, when one node has only the new
// secret, restarted nodes still find each other through gossip. A node ignores a file with an
// unrelated secret.
func TestNode_ChangesTheSecret(t *testing.T) {
	testutil.Medium(t)
	for place := range 3 {
		t.Run(fmt.Sprintf("leader is number %d", place+1), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				changeSecret(t, place)
			})
		})
	}
}

func changeSecret(t *testing.T, place int) {
	t.Helper()
	first, next := peer.NewSecret(), peer.NewSecret()
	c := simtest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.SecretFile = cfg.DataDir + ".secret"
		writeSecret(t, cfg.SecretFile, first)
	}))
	agent := c.Client().Agent("a")
	give := func(i int, text string, secrets int) {
		t.Helper()
		writeSecret(t, c.Config(i).SecretFile, text)
		c.Node(i).Reload()
		c.Eventually("the node takes up its file", func() error {
			if got := cluster.Secrets(c.Node(i)); got != secrets {
				return fmt.Errorf("it has %d secrets", got)
			}
			return nil
		})
		if _, err := agent.Save(t.Context(), []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	all := []int{0, 1, 2}
	for _, i := range all {
		give(i, first+"\n"+next, 2)
	}
	leader := c.Leader()
	order := slices.Insert(slices.DeleteFunc(slices.Clone(all), func(i int) bool { return i == leader }), place, leader)
	give(order[0], next, 1)
	for _, i := range order[1:] { // restart one of the other followers, which must then connect with the first secret again
		if i != leader {
			c.Stop(i)
			c.Restart(i)
			break
		}
	}
	for _, i := range all {
		c.Eventually(fmt.Sprintf("node %d hears all by gossip", i), func() error { return allAlive(t, c.Endpoint(i)) })
	}
	give(order[1], next, 1)
	give(order[2], next, 1)
	give(order[2], peer.NewSecret(), 1)
	c.Stop(order[0])
	c.Restart(order[0])
	if _, err := agent.Save(t.Context(), []byte("end")); err != nil {
		t.Fatal(err)
	}
	for _, i := range all {
		c.Eventually(fmt.Sprintf("node %d hears all by gossip", i), func() error { return allAlive(t, c.Endpoint(i)) })
	}
}

// Claim: a node adopts a completely new secret only after another member has that secret. Method:
// the secret files of two nodes are replaced in one step, and a restart brings the new secret into
// the cluster. The third node is cut off until its file also has the new secret.
func TestNode_TakesASecretThatAMemberHas(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		first, next := peer.NewSecret(), peer.NewSecret()
		c := simtest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.SecretFile = cfg.DataDir + ".secret"
			writeSecret(t, cfg.SecretFile, first)
		}))
		await := func(i int, isIgnored bool) {
			t.Helper()
			c.Eventually(fmt.Sprintf("node %d has read its file", i), func() error {
				if why := cluster.SecretIgnored(c.Node(i)); (why != "") != isIgnored {
					c.Node(i).Reload()
					return fmt.Errorf("it ignores the file for the reason %q", why)
				}
				return nil
			})
		}
		refusedBy := func(i, members int) {
			t.Helper()
			c.Eventually(fmt.Sprintf("%d members refuse node %d", members, i), func() error {
				if got := cluster.SecretRefusedBy(c.Node(i)); len(got) != members {
					return fmt.Errorf("%v do", got)
				}
				return nil
			})
		}
		for i := range 2 {
			writeSecret(t, c.Config(i).SecretFile, next)
			await(i, true)
		}
		c.Stop(0)
		c.StartNode(0)
		await(1, false)
		refusedBy(2, 2)
		writeSecret(t, c.Config(2).SecretFile, next)
		c.Node(2).Reload()
		for i := range 3 {
			c.AwaitReady(i)
			refusedBy(i, 0)
			c.Eventually(fmt.Sprintf("node %d hears all by gossip", i), func() error { return allAlive(t, c.Endpoint(i)) })
		}
	})
}

func writeSecret(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// allAlive returns an error unless the node at endpoint sees all members as alive.
func allAlive(t *testing.T, endpoint string) error {
	t.Helper()
	one, err := simtest.Client(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return err
	}
	defer func() { _ = one.Close() }()
	status, err := one.Cluster().Status(t.Context())
	if err != nil {
		return err
	}
	for _, m := range status.Members {
		if m.Liveness != client.LivenessAlive {
			return fmt.Errorf("%s is %v", m.ID, m.Liveness)
		}
	}
	return nil
}
