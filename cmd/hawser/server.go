// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
)

// stopTimeout limits a graceful stop: transferring leadership, finishing calls in flight, and
// closing the stores.
const stopTimeout = 30 * time.Second

// haltTimeout limits the shutdown of a node that has halted itself. Its goroutines may wait for the
// store indefinitely, and if it is the leader, no other node can lead until it exits.
const haltTimeout = 2 * time.Second

func (p *program) server() *cli.Command {
	return &cli.Command{
		Name: "server", Usage: "run one node until it is told to stop",
		Description: `SIGINT or SIGTERM stops the node gracefully: it hands over the leadership and
answers what is in flight. A second signal ends it at once. On SIGHUP the node reloads the
files of --cluster-secret-file, --encryption-key-file, --tls-cert, --tls-key,
--tls-client-ca and --log-level, and runs --encryption-key-command again.

Examples:
   hawser server --data-dir hawser-data --name n1 --bootstrap-expect 1
   hawser server --data-dir hawser-data --name n1 --cluster-secret-file secret \
      --bootstrap-expect 3 --join 127.0.0.1:7421,127.0.0.1:7431,127.0.0.1:7441
   hawser server --config /etc/hawser/hawser.yaml --check
   hawser server --config /etc/hawser/hawser.yaml`,
		Flags:  serverFlags(),
		Action: p.runServer,
	}
}

func (p *program) runServer(c *cli.Context) error {
	faults := p.readSettings(c)
	if c.Bool(flagCheck) && slices.ContainsFunc(faults, isUnread) {
		return mistakes(faults) // all other errors would only follow from the missing file
	}
	level := &logLevel{given: c.String(flagLogLevel)}
	cfg, origins, wrong := p.readServerFlags(c, level)
	if faults = append(faults, wrong...); c.Bool(flagCheck) {
		return p.checkServer(c, cfg, faults)
	}
	if len(faults) > 0 {
		return usageError(errors.Join(faults...).Error())
	}
	if err := cfg.Validate(); err != nil {
		return usageError(err.Error())
	}
	logConfig(cfg.Logger, cfg)
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	if p.getenv("GOMEMLIMIT") == "" {
		defer boundGarbage(ctx, p.getenv("GOGC") != "")()
	}
	if port := c.Int(flagPprof); port != 0 {
		defer openProfiler(ctx, port, cfg.Logger)()
	}
	endTraces, err := openTraces(ctx, c.String(flagTraceTo), p.getenv, &cfg)
	if err != nil {
		return err
	}
	defer endTraces()
	if c.Bool(flagStopWithStdin) {
		go func() { // exits with the process, because a read of stdin cannot be canceled
			_, _ = io.Copy(io.Discard, p.stdin)
			cancel()
		}()
	}
	return serve(ctx, cfg, origins, level)
}

// readServerFlags returns the configuration from the flags, and all errors in them. It also sets
// level.
func (p *program) readServerFlags(c *cli.Context, level *logLevel) (cfg cluster.Config, origins []string, faults []error) {
	cfg = serverConfig(c)
	cfg.Version = p.nodeVersion
	var badFormat, badHold, badHost, badOrigin error
	cfg.Logger, badFormat = newLogger(p.stderr, level, c.String(flagLogFormat))
	cfg.HoldUpgrade, badHold = holdOf(c)
	cfg.HTTPHosts, badHost = httpHostsOf(c)
	origins, badOrigin = originsOf(c)
	cfg.Backup, faults = backupConfig(c)
	faults = append([]error{level.read(), badFormat, badHold, badHost, badOrigin, checkProfilerPort(c.Int(flagPprof)), checkTraceTo(c.String(flagTraceTo))}, faults...)
	return cfg, origins, slices.DeleteFunc(faults, func(err error) bool { return err == nil })
}

// serve runs a node until ctx is canceled or the node halts itself.
func serve(ctx context.Context, cfg cluster.Config, origins []string, level *logLevel) error {
	hangups := make(chan os.Signal, 1) // from here on, SIGHUP does not kill the process
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	unheard := make(chan os.Signal, 1) // the node outlives the reader of its log
	signal.Notify(unheard, syscall.SIGPIPE)
	defer signal.Stop(unheard)
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return markLocal(err)
	}
	closeAPI, err := serveAPI(node, cfg, cfg.HTTPHosts, origins)
	if err != nil {
		return errors.Join(err, node.Close(ctx))
	}
	for runs := true; runs; {
		select {
		case <-hangups:
			level.reload(ctx, cfg.Logger)
			node.Reload()
		case <-ctx.Done():
			cfg.Logger.Info("stopping")
			runs = false
		case <-node.Done():
			runs = false
		}
	}
	limit := stopTimeout
	if node.Err() != nil {
		limit = haltTimeout
	}
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	closeErr := closeWithin(stopping, func(ctx context.Context) error {
		return errors.Join(closeAPI(ctx), node.Close(ctx))
	})
	if err := node.Err(); err != nil {
		return markLocal(err)
	}
	if closeErr != nil {
		return fmt.Errorf("stop the node: %w", closeErr)
	}
	cfg.Logger.Info("stopped")
	return nil
}

// closeWithin calls end, and stops waiting one second after ctx is done. A hung disk can block end
// indefinitely, but the process must still exit.
func closeWithin(ctx context.Context, end func(context.Context) error) error {
	done := make(chan error, 1)
	go func() { done <- end(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(time.Second):
		return fmt.Errorf("it did not end in time, a disk may hang: %w", ctx.Err())
	}
}
