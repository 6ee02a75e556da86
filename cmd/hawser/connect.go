// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// action is the body of a command that contacts the cluster.
type action func(ctx context.Context, c *cli.Context, conn *client.Client) error

// online returns a cli action that calls do with a client and a context limited by --timeout.
func online(do action) cli.ActionFunc {
	return func(c *cli.Context) error {
		return withClient(c, func(ctx context.Context, conn *client.Client) error { return do(ctx, c, conn) })
	}
}

// withClient calls f with a client for --endpoints and a context limited by --timeout.
func withClient(c *cli.Context, f func(context.Context, *client.Client) error) error {
	return withCalls(c, "", func(conn *client.Client, call caller) error {
		return call(func(ctx context.Context) error { return f(ctx, conn) })
	})
}

// withoutTimeout is like [WithClient] for a command that sets its own deadlines, or runs until it
// is interrupted.
func withoutTimeout(c *cli.Context, f func(*client.Client) error) error {
	return withCalls(c, "", func(conn *client.Client, _ caller) error { return explain(f(conn), endpoints(c)) })
}

// withTransfer is like [WithClient] for a command that saves or restores a state. See
// [TransferContext].
func withTransfer(c *cli.Context, f func(context.Context, *client.Client) error) error {
	return withCalls(c, "", func(conn *client.Client, _ caller) error {
		return transfer(c, func(ctx context.Context) error { return f(ctx, conn) })
	})
}

// transferContext returns the context for a save or restore. An explicit --timeout becomes its
// deadline. Otherwise it has none, and the client waits for as long as the transfer makes progress.
func transferContext(c *cli.Context) (context.Context, context.CancelFunc) {
	if c.IsSet(flagTimeout) {
		return context.WithTimeout(c.Context, c.Duration(flagTimeout))
	}
	return context.WithCancel(c.Context)
}

// transfer runs a save or restore with a [TransferContext], and adds advice to its error.
func transfer(c *cli.Context, call func(context.Context) error) error {
	ctx, cancel := transferContext(c)
	defer cancel()
	defer tellOfWait(c, "or for the state to pass the line")()
	return explain(call(ctx), endpoints(c))
}

// timed runs call with a context limited by --timeout, and adds advice to its error.
func timed(c *cli.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagTimeout))
	defer cancel()
	defer tellOfWait(c, "for "+c.Duration(flagTimeout).String()+" in all")()
	return explain(call(ctx), endpoints(c))
}

// tellOfWait prints a notice after slowCallDelay if stderr is a terminal. Calling stop cancels the
// notice.
func tellOfWait(c *cli.Context, howLong string) (stop func() bool) {
	return time.AfterFunc(waitUnasked, func() {
		if isTerminal(c.App.ErrWriter) {
			say(c.App.ErrWriter, "hawser: still waiting for an answer of %s, %s\n", c.String(flagEndpoints), howLong)
		}
	}).Stop
}

// caller calls a function with a context limited by --timeout.
type caller func(func(context.Context) error) error

// withCalls is like [WithClient] for a command that does other work between its calls, such as
// reading input. --timeout applies to each call. If instance is empty, the client generates an
// instance name.
func withCalls(c *cli.Context, instance string, f func(*client.Client, caller) error) error {
	conn, err := dial(c, endpoints(c), func(cfg *client.Config) { cfg.Instance = instance })
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return f(conn, func(call func(context.Context) error) error { return timed(c, call) })
}

// waitUnasked is the delay before warnIfSlow prints its notice.
const waitUnasked = 2 * time.Second

// dial returns a client for addresses. It builds the configuration from the global flags and then
// applies changes.
func dial(c *cli.Context, addresses []string, changes ...func(*client.Config)) (*client.Client, error) {
	cfg, err := clientConfig(c, addresses)
	if err != nil {
		return nil, err
	}
	for _, change := range changes {
		change(&cfg)
	}
	return client.Dial(cfg)
}

// clientConfig returns the client configuration from the global flags.
func clientConfig(c *cli.Context, addresses []string) (client.Config, error) {
	if c.Duration(flagTimeout) <= 0 {
		return client.Config{}, usageErrorf("--%s %s: must be positive", flagTimeout, c.Duration(flagTimeout))
	}
	if len(addresses) == 0 {
		return client.Config{}, usageErrorf("--%s: holds no address", flagEndpoints)
	}
	for _, address := range addresses {
		if err := checkPort(c.Context, address); err != nil {
			return client.Config{}, err
		}
	}
	if id := c.String(flagCluster); id != "" && (client.Config{Cluster: id}).Validate() != nil {
		return client.Config{}, usageErrorf("--%s %q: must be 32 hex digits, as \"hawser cluster status\" shows them", flagCluster, id)
	}
	trust, err := tlsutil.Trust(c.String(flagTLSCA))
	if err != nil {
		return client.Config{}, fmt.Errorf("--%s: %w", flagTLSCA, err)
	}
	proof, err := proofOf(c)
	return client.Config{
		Endpoints: addresses, Cluster: c.String(flagCluster), Namespace: c.String(flagNamespace), RequestTimeout: c.Duration(flagTimeout), TLS: trust,
		Token: proof.token, Files: client.Files{CA: c.String(flagTLSCA), Certificate: c.String(flagCert), Key: c.String(flagKey), Token: proof.file},
		Stale: c.Bool(flagStale),
	}, err
}

// checkPort rejects an address with an invalid port, which the client would retry until --timeout.
// The client validates the rest of the address.
func checkPort(ctx context.Context, address string) error {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil //nolint:nilerr // the client reports the malformed address
	}
	if number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port); err != nil || number == 0 {
		return usageErrorf("--%s: %q needs a port from 1 to 65535", flagEndpoints, address)
	}
	return nil
}

func endpoints(c *cli.Context) []string { return config.Addresses(c.String(flagEndpoints)) }

// notInACluster is part of the error from a node that is waiting to bootstrap or join a cluster.
const notInACluster = "does not belong to a cluster yet"

// needsLevel is part of the error for a call that is unavailable until an upgrade has finished.
const needsLevel = "this needs feature level"

// unknownCall is part of gRPC's error for a method that the node does not implement.
const unknownCall = "unknown method"

// noLeader is part of the error from a node that cannot reach a majority.
const noLeader = "has no leader at the moment"

// explain adds advice for the user to the error of a call. It returns nil for nil.
func explain(err error, endpoints []string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, hawser.ErrOutcomeUnknown):
		return err
	case hawser.CodeOf(err) == hawser.CodeOverloaded:
		return err // a node has responded, and the error names the limit
	case errors.Is(err, hawser.ErrUnauthenticated):
		return hint(err, "--%s or HAWSER_TOKEN_FILE names the file of your token; an administrator makes one: hawser token create NAME", flagTokenFile)
	case errors.Is(err, hawser.ErrWrongCluster):
		return hint(err, "--endpoints or HAWSER_ENDPOINTS names nodes of another cluster; take them out, or say with --cluster or HAWSER_CLUSTER which one is meant")
	case errors.Is(err, hawser.ErrUnavailable) && (strings.Contains(err.Error(), notInACluster) || strings.Contains(err.Error(), awaitsArchive)):
		return err // a node has responded, and the error explains what it is waiting for
	case errors.Is(err, hawser.ErrUnavailable) && strings.Contains(err.Error(), needsLevel):
		return hint(err, "\"hawser cluster members\" shows the version of each node")
	case errors.Is(err, hawser.ErrUnavailable), errors.Is(err, hawser.ErrDeadline), errors.Is(err, context.DeadlineExceeded):
		if strings.Contains(err.Error(), noLeader) {
			return hint(err, "\"hawser cluster status\" says which nodes are missing; commands that only read work without them with --%s", flagStale)
		}
		if reason := withReason(err, endpoints); reason != nil {
			return reason
		}
		return hint(err, "asked %s; check that nodes run there (hawser server, or hawser dev for a local cluster)\n"+
			"and that --endpoints or HAWSER_ENDPOINTS names them", strings.Join(endpoints, ", "))
	}
	return err
}
