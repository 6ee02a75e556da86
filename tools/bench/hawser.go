// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// hawserStore is a three-node cluster of the executable under test.
type hawserStore struct {
	nodeProcesses

	program   string
	endpoints []string
	clients   []*client.Client
	agents    sync.Map // name -> *client.Agent
}

func startHawser(ctx context.Context, o options, dir string) (store, error) {
	program, err := filepath.Abs(o.hawser)
	if err != nil {
		return nil, err
	}
	secret := filepath.Join(dir, "secret")
	if out, err := exec.CommandContext(ctx, program, "secret", "generate", "-f", secret).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("create a secret: %w\n%s", err, out)
	}
	plan, err := localcluster.PlanFree(dir, nodes)
	if err != nil {
		return nil, err
	}
	cfg := localcluster.Config{Path: program, Nodes: plan, SecretFile: secret}
	if o.tracer.strace != "" {
		cfg.Wrapper = func(i int) []string { return o.tracer.begin(plan[i].Name) }
	}
	cluster := localcluster.NewCluster(cfg)
	o.link.setClientPorts(cluster.Endpoints())
	if err := cluster.StartAll(); err != nil {
		return nil, err
	}
	s := &hawserStore{program: program, endpoints: cluster.Endpoints()}
	for i := range plan {
		s.nodeProcesses = append(s.nodeProcesses, cluster.Process(i))
	}
	if err := cluster.ReadyAll(ctx); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	for range maxClients / clientsPerConnection {
		c, err := client.Dial(client.Config{Endpoints: s.endpoints})
		if err != nil {
			return nil, errors.Join(err, s.stop(ctx))
		}
		s.clients = append(s.clients, c)
	}
	return s, nil
}

func (s *hawserStore) leader(ctx context.Context) (int, error) {
	status, err := s.clients[0].Cluster().Status(ctx)
	if err != nil {
		return 0, err
	}
	return leaderAmong(s.endpoints, status.LeaderAddress)
}

// connectTo does nothing, because Hawser's client finds the leader by itself.
func (s *hawserStore) connectTo(context.Context, ...int) error { return nil }

func (s *hawserStore) client(n int) *client.Client { return s.clients[connection(n, len(s.clients))] }

func (s *hawserStore) agent(n int, name string) *client.Agent {
	if a, ok := s.agents.Load(name); ok {
		return a.(*client.Agent)
	}
	a, _ := s.agents.LoadOrStore(name, s.client(n).Agent(name))
	return a.(*client.Agent)
}

func (s *hawserStore) save(ctx context.Context, n int, agent string, state []byte) error {
	_, err := s.agent(n, agent).Save(ctx, state)
	return err
}

func (s *hawserStore) load(ctx context.Context, n int, agent string) ([]byte, error) {
	found, err := s.agent(n, agent).Restore(ctx)
	return found.State, err
}

func (s *hawserStore) saveBoth(ctx context.Context, n int, agents [2]string, state []byte) error {
	_, err := s.client(n).SaveAll(ctx,
		client.SaveOf(s.agent(n, agents[0]), state), client.SaveOf(s.agent(n, agents[1]), state))
	return err
}

func (s *hawserStore) version() string {
	out, err := exec.Command(s.program, "version").Output()
	if err != nil {
		return ""
	}
	first, _, _ := strings.Cut(string(out), "\n")
	return strings.TrimPrefix(first, "hawser ")
}

func (s *hawserStore) stop(ctx context.Context) error {
	var errs []error
	for _, c := range s.clients {
		errs = append(errs, c.Close())
	}
	s.end(ctx)
	return errors.Join(errs...)
}
