// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/servercmd"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/sockowner"
)

// startTimeout limits the wait until all nodes of a local cluster are ready.
const startTimeout = time.Minute

// localSecret returns the path of the cluster secret in dir, and creates the file on the first
// start.
func localSecret(dir string) (string, error) {
	path := filepath.Join(dir, "secret")
	err := cmdutil.WriteSecret(path, peer.NewSecret()+"\n")
	if err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return path, nil
}

// NewLocalCluster returns a local cluster in dir, without starting it. Its nodes run this executable, with
// args as additional arguments.
func NewLocalCluster(dir string, nodes []localcluster.Node, args ...string) (*localcluster.Cluster, error) {
	return newLocalCluster(dir, nodes, len(nodes), args...)
}

// newLocalCluster is like [NewLocalCluster], but only the first voters nodes bootstrap the cluster.
func newLocalCluster(dir string, nodes []localcluster.Node, voters int, args ...string) (*localcluster.Cluster, error) {
	if err := checkLocal(dir, len(nodes)); err != nil {
		return nil, err
	}
	if err := localcluster.CheckFree(nodes); err != nil {
		return nil, cmdutil.WithHint(err, "the port is in use, perhaps by another local cluster; stop that program, or choose another --base-port")
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the hawser executable: %w", err)
	}
	secret, err := localSecret(dir)
	if err != nil {
		return nil, err
	}
	return localcluster.NewCluster(localcluster.Config{
		Path: self, Nodes: nodes, BootstrapNodes: voters, SecretFile: secret, Args: args, Env: nodeEnvironment(os.Environ()),
	}), nil
}

// OwnUserArguments returns the arguments that restrict a node to this user and root. It returns none if
// the system cannot identify the user of a connection.
func OwnUserArguments(ctx context.Context) []string {
	if _, err := sockowner.New(ctx); err != nil {
		return nil
	}
	return []string{"--" + cmdutil.FlagOwnUser}
}

// checkLocal rejects a directory that holds a cluster of a different size.
func checkLocal(dir string, nodes int) error {
	found, err := filepath.Glob(filepath.Join(dir, "n[1-9]", "node.json"))
	if err != nil {
		return fmt.Errorf("read the directory %s: %w", dir, err)
	}
	if len(found) != 0 && len(found) != nodes {
		return cmdutil.WithHint(fmt.Errorf("%s contains a cluster of size %d, not %d", dir, len(found), nodes),
			"use --nodes %d, or another --data-dir", len(found))
	}
	return nil
}

// StopLocalCluster stops the nodes of a local cluster gracefully, even if ctx is canceled.
func StopLocalCluster(ctx context.Context, local *localcluster.Cluster) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), servercmd.StopTimeout+5*time.Second)
	defer cancel()
	return local.StopAll(ctx)
}

// StartLocalCluster starts all nodes and waits until they are ready.
func StartLocalCluster(ctx context.Context, local *localcluster.Cluster) error {
	if err := local.StartAll(); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return local.ReadyAll(waiting)
}

// nodeEnvironment removes Hawser's variables from an environment, so that only flags configure the
// nodes of a local cluster.
func nodeEnvironment(all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(v string) bool { return strings.HasPrefix(v, "HAWSER_") })
}
