// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// Action is the body of a command that contacts the cluster.
type Action func(ctx context.Context, c *cli.Context, conn *client.Client) error

// Online returns a cli action that calls the function do with a client and a context limited by
// --timeout.
func Online(do Action) cli.ActionFunc {
	return func(c *cli.Context) error {
		return WithClient(c, func(ctx context.Context, conn *client.Client) error { return do(ctx, c, conn) })
	}
}

// OnlineWorking is like [Online] for a call to which the client grants extra time for the node's work.
// The call has a deadline of its own only if the user has set --timeout.
func OnlineWorking(do Action) cli.ActionFunc {
	return func(c *cli.Context) error {
		return WithoutTimeout(c, func(conn *client.Client) error {
			ctx, cancel := TransferContext(c)
			defer cancel()
			return do(ctx, c, conn)
		})
	}
}

// WithClient calls f with a client for --endpoints and a context limited by --timeout.
func WithClient(c *cli.Context, f func(context.Context, *client.Client) error) error {
	return WithCalls(c, "", func(conn *client.Client, call Caller) error {
		return call(func(ctx context.Context) error { return f(ctx, conn) })
	})
}

// WithoutTimeout is like [WithClient] for a command that sets its own deadlines, or runs until it
// is interrupted.
func WithoutTimeout(c *cli.Context, f func(*client.Client) error) error {
	return WithCalls(c, "", func(conn *client.Client, _ Caller) error { return Explain(f(conn), Endpoints(c)) })
}

// WithTransfer is like [WithClient] for a command that saves or restores a state. See
// [TransferContext].
func WithTransfer(c *cli.Context, f func(context.Context, *client.Client) error) error {
	return WithCalls(c, "", func(conn *client.Client, _ Caller) error {
		return CallTransfer(c, func(ctx context.Context) error { return f(ctx, conn) })
	})
}

// TransferContext returns the context for a save or restore. If the user has set --timeout, the
// context has that deadline. Otherwise the context has no deadline, and the client waits for as
// long as the transfer makes progress.
func TransferContext(c *cli.Context) (context.Context, context.CancelFunc) {
	if c.IsSet(FlagTimeout) {
		return context.WithTimeout(c.Context, c.Duration(FlagTimeout))
	}
	return context.WithCancel(c.Context)
}

// CallTransfer runs a save or restore with a [TransferContext], and adds advice to its error.
func CallTransfer(c *cli.Context, call func(context.Context) error) error {
	ctx, cancel := TransferContext(c)
	defer cancel()
	defer warnIfSlow(c, "or for the transfer of the state")()
	return Explain(call(ctx), Endpoints(c))
}

// CallWithTimeout runs call with a context limited by --timeout, and adds advice to its error.
func CallWithTimeout(c *cli.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(FlagTimeout))
	defer cancel()
	defer warnIfSlow(c, "for "+c.Duration(FlagTimeout).String()+" in total")()
	return Explain(call(ctx), Endpoints(c))
}

// warnIfSlow prints a notice after slowCallDelay if stderr is a terminal. Calling stop cancels the
// notice.
func warnIfSlow(c *cli.Context, howLong string) (stop func() bool) {
	return time.AfterFunc(slowCallDelay, func() {
		if IsTerminal(c.App.ErrWriter) {
			Notef(c.App.ErrWriter, "hawser: still waiting for a response from %s, %s\n", c.String(FlagEndpoints), howLong)
		}
	}).Stop
}

// Caller calls a function with a context limited by --timeout.
type Caller func(func(context.Context) error) error

// WithCalls is like [WithClient] for a command that does other work between its calls, such as
// reading input. --timeout applies to each call. If instance is empty, the client generates an
// instance name.
func WithCalls(c *cli.Context, instance string, f func(*client.Client, Caller) error) error {
	conn, err := Dial(c, Endpoints(c), func(cfg *client.Config) { cfg.Instance = instance })
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return f(conn, func(call func(context.Context) error) error { return CallWithTimeout(c, call) })
}

// slowCallDelay is the delay before warnIfSlow prints its notice.
const slowCallDelay = 2 * time.Second

// Dial returns a client for addresses. It builds the configuration from the global flags, and then
// lets each function in changes modify the configuration.
func Dial(c *cli.Context, addresses []string, changes ...func(*client.Config)) (*client.Client, error) {
	cfg, err := ClientConfig(c, addresses)
	if err != nil {
		return nil, err
	}
	for _, change := range changes {
		change(&cfg)
	}
	if dial, ok := c.Context.Value(dialKey{}).(DialFunc); ok {
		return dial(cfg)
	}
	return client.Dial(cfg)
}

// DialFunc has the type of client.Dial.
type DialFunc func(client.Config) (*client.Client, error)

type dialKey struct{}

// WithDial returns a context whose commands connect with dial. Tests use it for simulated networks.
func WithDial(ctx context.Context, dial DialFunc) context.Context {
	return context.WithValue(ctx, dialKey{}, dial)
}

// ClientConfig returns the client configuration from the global flags.
func ClientConfig(c *cli.Context, addresses []string) (client.Config, error) {
	if c.Duration(FlagTimeout) <= 0 {
		return client.Config{}, UsageErrorf("--%s %s: must be positive", FlagTimeout, c.Duration(FlagTimeout))
	}
	if f := Folder(c); f != nil {
		return f.Configure(client.Config{Namespace: c.String(FlagNamespace), RequestTimeout: c.Duration(FlagTimeout), Stale: c.Bool(FlagStale), Logger: NoLog()}), nil
	}
	if len(addresses) == 0 {
		return client.Config{}, UsageErrorf("--%s: contains no address", FlagEndpoints)
	}
	for _, address := range addresses {
		if err := checkPort(c.Context, address); err != nil {
			return client.Config{}, err
		}
	}
	if id := c.String(FlagCluster); id != "" && (client.Config{Cluster: id}).Validate() != nil {
		return client.Config{}, UsageErrorf("--%s %q: must be 32 hex digits, as shown by \"hawser cluster status\"", FlagCluster, id)
	}
	trust, err := tlsutil.Trust(c.String(FlagTLSCA))
	if err != nil {
		return client.Config{}, fmt.Errorf("--%s: %w", FlagTLSCA, err)
	}
	creds, err := ReadCredentials(c)
	return client.Config{
		Endpoints: addresses, Cluster: c.String(FlagCluster), Namespace: c.String(FlagNamespace), RequestTimeout: c.Duration(FlagTimeout), TLS: trust,
		Token: creds.token, Files: client.Files{CA: c.String(FlagTLSCA), Certificate: c.String(FlagClientCert), Key: c.String(FlagClientKey), Token: creds.file},
		Stale: c.Bool(FlagStale), Logger: NoLog(),
	}, err
}

// NoLog returns the logger for a command's clients. Commands report failures themselves.
func NoLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

// checkPort rejects an address with an invalid port, which the client would retry until --timeout.
// The client validates the rest of the address.
func checkPort(ctx context.Context, address string) error {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil //nolint:nilerr // ignore the error here, because the client reports a malformed address later
	}
	if number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port); err != nil || number == 0 {
		return UsageErrorf("--%s: %q needs a port from 1 to 65535", FlagEndpoints, address)
	}
	return nil
}

// Endpoints returns the addresses in --endpoints.
func Endpoints(c *cli.Context) []string {
	if f := Folder(c); f != nil {
		return []string{f.Node().Endpoint}
	}
	return config.Addresses(c.String(FlagEndpoints))
}
