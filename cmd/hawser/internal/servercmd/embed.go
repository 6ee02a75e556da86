// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser/cluster"
)

// ServeWhile runs a node with its HTTP API until use returns, and then stops the node. The context
// of use ends when ctx ends or the node halts.
func ServeWhile(ctx context.Context, cfg cluster.Config, use func(context.Context, *cluster.Node) error) error {
	raiseTimerSlack()
	defer tuneGC(ctx, false)()
	// The node shares its machine with the agents, so its caches do not grow with the machine.
	cfg.Resources.Memory = availableMemory()
	cfg.Resources.CacheSize = min(cluster.ResourcesFor(cfg.Resources.Memory, 1).CacheSize, cluster.DefaultCacheSize)
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		return err
	}
	closeAPI, err := serveAPI(node, cfg, nil, nil)
	if err != nil {
		return errors.Join(err, node.Close(ctx))
	}
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // this goroutine ends when cancel is called
		select {
		case <-node.Done():
			cancel()
		case <-running.Done():
		}
	}()
	useErr := use(running, node)
	if err := shutDown(ctx, node, cfg, closeAPI); err != nil {
		return err
	}
	return useErr
}
