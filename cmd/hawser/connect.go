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

// action is the work of a command that asks nodes.
type action func(ctx context.Context, c *cli.Context, conn *client.Client) error

// online runs an action with a client, within --timeout.
func online(do action) cli.ActionFunc {
	return func(c *cli.Context) error {
		return withClient(c, func(ctx context.Context, conn *client.Client) error { return do(ctx, c, conn) })
	}
}

// withClient calls f with a client for the endpoints of the command line and
// a context that ends after --timeout.
func withClient(c *cli.Context, f func(context.Context, *client.Client) error) error {
	return withCalls(c, "", func(conn *client.Client, call caller) error {
		return call(func(ctx context.Context) error { return f(ctx, conn) })
	})
}

// withoutTimeout is withClient for a command that bounds its own time, or runs until it is interrupted.
func withoutTimeout(c *cli.Context, f func(*client.Client) error) error {
	return withCalls(c, "", func(conn *client.Client, _ caller) error { return explain(f(conn), endpoints(c)) })
}

// withTransfer is withClient for a command that saves or restores a state.
func withTransfer(c *cli.Context, f func(context.Context, *client.Client) error) error {
	return withCalls(c, "", func(conn *client.Client, _ caller) error {
		return transfer(c, func(ctx context.Context) error { return f(ctx, conn) })
	})
}

// transferContext returns the context of a save or a restore. A --timeout that somebody has set is a
// deadline. Otherwise the client alone decides, which waits for as long as the state moves.
func transferContext(c *cli.Context) (context.Context, context.CancelFunc) {
	if c.IsSet(flagTimeout) {
		return context.WithTimeout(c.Context, c.Duration(flagTimeout))
	}
	return context.WithCancel(c.Context)
}

// transfer is the caller of a save or a restore.
func transfer(c *cli.Context, call func(context.Context) error) error {
	ctx, cancel := transferContext(c)
	defer cancel()
	defer tellOfWait(c, "or for the state to pass the line")()
	return explain(call(ctx), endpoints(c))
}

// timed is the usual caller.
func timed(c *cli.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagTimeout))
	defer cancel()
	defer tellOfWait(c, "for "+c.Duration(flagTimeout).String()+" in all")()
	return explain(call(ctx), endpoints(c))
}

// tellOfWait tells a person at a terminal why nothing happens, unless stop is called soon.
func tellOfWait(c *cli.Context, howLong string) (stop func() bool) {
	return time.AfterFunc(waitUnasked, func() {
		if isTerminal(c.App.ErrWriter) {
			say(c.App.ErrWriter, "hawser: still waiting for an answer of %s, %s\n", c.String(flagEndpoints), howLong)
		}
	}).Stop
}

// caller calls a function with a context that ends after --timeout.
type caller func(func(context.Context) error) error

// withCalls is withClient for a command that does something else between its calls, such
// as waiting for its input: --timeout is for each of them. An empty instance gets a new name.
func withCalls(c *cli.Context, instance string, f func(*client.Client, caller) error) error {
	conn, err := dial(c, endpoints(c), func(cfg *client.Config) { cfg.Instance = instance })
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return f(conn, func(call func(context.Context) error) error { return timed(c, call) })
}

// waitUnasked is after how long a person at a terminal is told why nothing happens.
const waitUnasked = 2 * time.Second

// dial returns a client for addresses, as the global flags say and as changes adjust that.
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

// clientConfig is what the global flags say about a client.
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

// checkPort refuses an address whose port cannot be one: a client would try it until
// --timeout. The client itself judges the rest.
func checkPort(ctx context.Context, address string) error {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil //nolint:nilerr // the client says what is wrong with it
	}
	if number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port); err != nil || number == 0 {
		return usageErrorf("--%s: %q needs a port from 1 to 65535", flagEndpoints, address)
	}
	return nil
}

func endpoints(c *cli.Context) []string { return config.Addresses(c.String(flagEndpoints)) }

// notInACluster is how a node says that it waits to found or join a cluster.
const notInACluster = "does not belong to a cluster yet"

// needsLevel is how a node says that a call has to wait for the end of an upgrade.
const needsLevel = "this needs feature level"

// unknownCall is how gRPC says that a node does not have a call.
const unknownCall = "unknown method"

// noLeader is how a node says that too few others are there for a majority.
const noLeader = "has no leader at the moment"

// explain adds to an error what a person at a terminal does about it.
func explain(err error, endpoints []string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, hawser.ErrOutcomeUnknown):
		return err
	case hawser.CodeOf(err) == hawser.CodeOverloaded:
		return err // a node has answered, and says which limit was reached
	case errors.Is(err, hawser.ErrUnauthenticated):
		return hint(err, "--%s or HAWSER_TOKEN_FILE names the file of your token; an administrator makes one: hawser token create NAME", flagTokenFile)
	case errors.Is(err, hawser.ErrWrongCluster):
		return hint(err, "--endpoints or HAWSER_ENDPOINTS names nodes of another cluster; take them out, or say with --cluster or HAWSER_CLUSTER which one is meant")
	case errors.Is(err, hawser.ErrUnavailable) && (strings.Contains(err.Error(), notInACluster) || strings.Contains(err.Error(), awaitsArchive)):
		return err // a node runs there and says what it waits for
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
