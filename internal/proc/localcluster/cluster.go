// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Config describes a local cluster.
type Config struct {
	// Path is the hawser executable.
	Path string
	// Nodes is the layout of the nodes, from [Plan] or [PlanFree].
	Nodes []Node
	// BootstrapNodes is the number of nodes, counted from the start of Nodes, that bootstrap the
	// cluster. The other nodes join when the caller starts them individually. Zero means all nodes.
	BootstrapNodes int
	// SecretFile holds the cluster secret.
	SecretFile string
	// Args are added to every node's arguments.
	Args []string
	// Env is the environment of the nodes. If it is nil, the nodes inherit the environment of this
	// process.
	Env []string
	// Wrapper returns a wrapper command for node i, such as nsenter, to which the node's command
	// line is appended. The wrapper must exec the node, so that signals reach it. Nil runs nodes
	// directly.
	Wrapper func(i int) []string
}

// Cluster is a local cluster. Its methods may be called from any goroutine.
type Cluster struct {
	cfg Config

	mu        sync.Mutex // guards all below, and cfg.Nodes
	paths     []string   // the executable of each node
	processes []*Process // each node's latest process; nil before its first start
}

// NewCluster returns a cluster without starting any node.
func NewCluster(cfg Config) *Cluster {
	if cfg.BootstrapNodes == 0 {
		cfg.BootstrapNodes = len(cfg.Nodes)
	}
	paths := slices.Repeat([]string{cfg.Path}, len(cfg.Nodes))
	return &Cluster{cfg: cfg, paths: paths, processes: make([]*Process, len(cfg.Nodes))}
}

func (c *Cluster) bootstrapNodes() []Node { return c.Nodes()[:c.cfg.BootstrapNodes] }

// Nodes returns the layout of the nodes. The caller must not modify it.
func (c *Cluster) Nodes() []Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg.Nodes
}

// Move changes the peer and gossip addresses of node i, starting with its next start.
func (c *Cluster) Move(i int, peer, gossip string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	nodes := slices.Clone(c.cfg.Nodes) // callers of Nodes may still read the old slice
	nodes[i].Peer, nodes[i].Gossip = peer, gossip
	c.cfg.Nodes = nodes
}

// Endpoints returns the client addresses of the bootstrap nodes.
func (c *Cluster) Endpoints() []string {
	endpoints := make([]string, c.cfg.BootstrapNodes)
	for i, n := range c.bootstrapNodes() {
		endpoints[i] = n.Client
	}
	return endpoints
}

// Args returns the arguments with which node i is started.
func (c *Cluster) Args(i int) []string {
	nodes := c.Nodes()
	n := nodes[i]
	args := []string{
		"server", "--stop-with-stdin", "--name", n.Name, "--data-dir", n.Dir,
		"--client-addr", n.Client, "--peer-addr", n.Peer, "--gossip-addr", n.Gossip, "--http-addr", n.HTTP,
		"--cluster-secret-file", c.cfg.SecretFile,
	}
	if i < c.cfg.BootstrapNodes {
		args = append(args, "--bootstrap-expect", strconv.Itoa(c.cfg.BootstrapNodes))
	}
	if len(nodes) > 1 {
		peers := make([]string, c.cfg.BootstrapNodes)
		for i, n := range c.bootstrapNodes() {
			peers[i] = n.Peer
		}
		args = append(args, "--join", strings.Join(peers, ","))
	}
	return append(args, c.cfg.Args...)
}

// Use sets the executable for future starts of node i.
func (c *Cluster) Use(i int, path string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paths[i] = path
}

// Start starts node i, creating its data directory if necessary.
func (c *Cluster) Start(i int) error {
	n := c.Nodes()[i]
	if err := os.MkdirAll(filepath.Dir(n.Dir), 0o700); err != nil {
		return fmt.Errorf("node %s: %w", n.Name, err)
	}
	c.mu.Lock()
	path := c.paths[i]
	c.mu.Unlock()
	line := append([]string{path}, c.Args(i)...)
	if c.cfg.Wrapper != nil {
		line = append(c.cfg.Wrapper(i), line...)
	}
	p, err := Start(Command{Path: line[0], Args: line[1:], Env: c.cfg.Env, Log: n.Log})
	if err != nil {
		return fmt.Errorf("node %s: %w", n.Name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.processes[i] = p
	return nil
}

// StartAll starts all bootstrap nodes. If one fails to start, it kills the others.
func (c *Cluster) StartAll() error {
	for i := range c.bootstrapNodes() {
		if err := c.Start(i); err != nil {
			return errors.Join(err, c.KillAll())
		}
	}
	return nil
}

// Process returns the newest process of node i, nil when it was never started.
func (c *Cluster) Process(i int) *Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.processes[i]
}

// readyPoll is the interval between readiness checks.
const readyPoll = 50 * time.Millisecond

// Ready waits until node i reports that it is ready. If the process exits, the error includes the
// end of its log. If ctx is done, the error includes the node's last response.
func (c *Cluster) Ready(ctx context.Context, i int) error {
	n, p := c.Nodes()[i], c.Process(i)
	if p == nil {
		return fmt.Errorf("node %s was not started", n.Name)
	}
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for {
		last := checkReady(ctx, "http://"+n.HTTP+"/readyz")
		if last == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-p.Done():
			return fmt.Errorf("node %s ended with code %d; the end of %s:\n%s", n.Name, p.ExitCode(), n.Log, p.Tail(2000))
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready (%w); see %s", n.Name, last, n.Log)
		}
	}
}

// ReadyAll waits until all bootstrap nodes are ready.
func (c *Cluster) ReadyAll(ctx context.Context) error {
	for i := range c.bootstrapNodes() {
		if err := c.Ready(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

func checkReady(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		text := make([]byte, 200)
		n, _ := response.Body.Read(text)
		return fmt.Errorf("%s: %s", response.Status, strings.TrimSpace(string(text[:n])))
	}
	return nil
}

// StopAll stops all nodes gracefully, and kills any that are still running when ctx is done.
func (c *Cluster) StopAll(ctx context.Context) error {
	return c.each(func(p *Process) error { return p.Stop(ctx) })
}

// KillAll kills all running nodes.
func (c *Cluster) KillAll() error {
	return c.each((*Process).Kill)
}

func (c *Cluster) each(end func(*Process) error) error {
	c.mu.Lock()
	running := append([]*Process(nil), c.processes...)
	c.mu.Unlock()
	errs := make([]error, len(running))
	var group sync.WaitGroup
	for i, p := range running {
		if p != nil {
			group.Go(func() { errs[i] = end(p) })
		}
	}
	group.Wait()
	return errors.Join(errs...)
}
