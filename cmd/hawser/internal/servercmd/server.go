// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// StopTimeout limits a graceful stop: transferring leadership, finishing calls in flight, and
// closing the stores.
const StopTimeout = 30 * time.Second

// haltTimeout is the shutdown timeout of a node that has halted after a fatal error. A timeout is
// needed because the node's goroutines may block on the store indefinitely. It is short because a
// halted leader blocks a new election until its process exits.
const haltTimeout = 2 * time.Second

// Command returns the "hawser server" command.
func Command(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "server", Usage: "run a node",
		Description: `SIGINT or SIGTERM stops the node gracefully: it transfers leadership and
finishes the calls in flight. A second signal stops the node immediately. On SIGHUP, the
node reloads the files of --cluster-secret-file, --encryption-key-file, --tls-cert,
--tls-key, --tls-client-ca and --log-level, and runs --encryption-key-command again.

Examples:
   hawser server --data-dir hawser-data --name n1 --bootstrap-expect 1
   hawser server --data-dir hawser-data --name n1 --cluster-secret-file secret \
      --bootstrap-expect 3 --join 127.0.0.1:7421,127.0.0.1:7431,127.0.0.1:7441
   hawser server --config /etc/hawser/hawser.yaml --check
   hawser server --config /etc/hawser/hawser.yaml`,
		Flags:  serverFlags(),
		Action: func(c *cli.Context) error { return runServer(env, c) },
	}
}

func runServer(env *cmdutil.Env, c *cli.Context) error {
	errs := ReadSettings(env, c)
	if c.Bool(flagCheck) && slices.ContainsFunc(errs, isUnreadableFile) {
		return configError(errs) // further errors would only be caused by the unreadable file
	}
	level := &logLevel{value: c.String(flagLogLevel)}
	cfg, origins, flagErrs := readServerFlags(env, c, level)
	if errs = append(errs, flagErrs...); c.Bool(flagCheck) {
		return checkServer(env, c, cfg, errs)
	}
	if len(errs) > 0 {
		return cmdutil.UsageError(errors.Join(errs...).Error())
	}
	if err := cfg.Validate(); err != nil {
		return cmdutil.UsageError(err.Error())
	}
	logConfig(cfg.Logger, cfg)
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	raiseTimerSlack()
	if env.Getenv("GOMEMLIMIT") == "" {
		defer tuneGC(ctx, env.Getenv("GOGC") != "")()
	}
	if port := c.Int(flagPprof); port != 0 {
		defer openProfiler(ctx, port, cfg.Logger)()
	}
	endTraces, err := openTraces(ctx, c.String(flagTraceTo), env.Getenv, &cfg)
	if err != nil {
		return err
	}
	defer endTraces()
	if c.Bool(cmdutil.FlagOwnUser) {
		ports, err := newOwnUserPorts(ctx, cfg.Logger)
		if err != nil {
			return err
		}
		defer ports.close()
		cfg.Tuning.Ports = ports
	}
	if c.Bool(cmdutil.FlagStopWithStdin) {
		go func() { // runs until the process exits, because a read from stdin cannot be canceled
			_, _ = io.Copy(io.Discard, env.Stdin)
			cancel()
		}()
	}
	return serve(ctx, cfg, origins, level)
}

// readServerFlags returns the configuration from the flags, and all errors in them. It also sets
// level.
func readServerFlags(env *cmdutil.Env, c *cli.Context, level *logLevel) (cfg cluster.Config, origins []string, errs []error) {
	cfg = serverConfig(c)
	cfg.Version = env.NodeVersion
	var badFormat, badHold, badHost, badOrigin error
	cfg.Logger, badFormat = newLogger(env.Stderr, level, c.String(flagLogFormat))
	cfg.HoldUpgrade, badHold = holdFromFlag(c)
	cfg.HTTPHosts, badHost = httpHostsFromFlag(c)
	origins, badOrigin = OriginsFromFlag(c)
	cfg.Backup, errs = backupConfig(c.String)
	cfg.Backup.EncryptionKeyFile = config.ExpandHome(c.String(flagBackupKeyFile))
	if _, err := (encryption.Source{File: cfg.Backup.EncryptionKeyFile}).Read(c.Context); err != nil {
		errs = append(errs, fmt.Errorf("--%s: %w", flagBackupKeyFile, err))
	}
	resources, badResources := resourcesFromFlags(c)
	cfg.Resources, errs = resources, append(errs, badResources...)
	errs = append([]error{level.read(), badFormat, badHold, badHost, badOrigin, checkProfilerPort(c.Int(flagPprof)), checkTraceTo(c.String(flagTraceTo))}, errs...)
	return cfg, origins, slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// serve runs a node until ctx is canceled or the node halts itself.
func serve(ctx context.Context, cfg cluster.Config, origins []string, level *logLevel) error {
	hangups := make(chan os.Signal, 1) // from here on, SIGHUP does not kill the process
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	sigpipe := make(chan os.Signal, 1) // keep running if the process that reads the log exits
	signal.Notify(sigpipe, syscall.SIGPIPE)
	defer signal.Stop(sigpipe)
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return cmdutil.LocalError(err)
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
	return shutDown(ctx, node, cfg, closeAPI)
}

// shutDown closes the HTTP API and the node. It returns the reason if the node has halted itself.
func shutDown(ctx context.Context, node *cluster.Node, cfg cluster.Config, closeAPI func(context.Context) error) error {
	limit := StopTimeout
	if node.Err() != nil {
		limit = haltTimeout
	}
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	closeErr := closeWithin(stopping, func(ctx context.Context) error {
		return errors.Join(closeAPI(ctx), node.Close(ctx))
	})
	if err := node.Err(); err != nil {
		return cmdutil.LocalError(err)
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
		return fmt.Errorf("timed out, possibly because a disk is hung: %w", ctx.Err())
	}
}

// checkTimeout limits the DNS lookups of --check.
const checkTimeout = 10 * time.Second

// checkServer implements --check. It prints a confirmation if the node can start, and otherwise
// returns an error that lists all problems. The argument errs holds the problems already found in
// the flags, the environment and the configuration file.
func checkServer(env *cmdutil.Env, c *cli.Context, cfg cluster.Config, errs []error) error {
	cfg.Logger = nil // --check does not log
	ctx, cancel := context.WithTimeout(c.Context, checkTimeout)
	defer cancel()
	errs = append(errs, cfg.Check(ctx)...)
	if c.String(cmdutil.FlagBackupTo) == "" && (c.IsSet(cmdutil.FlagBackupEvery) || c.IsSet(flagBackupKeep) || c.IsSet(cmdutil.FlagBackupIncrementalEvery)) {
		cmdutil.Notef(env.Stderr, "hawser: scheduled backups are disabled, because --%s is not set\n", cmdutil.FlagBackupTo)
	}
	for _, warning := range cfg.Warnings(ctx) {
		cmdutil.Notef(env.Stderr, "hawser: warning: %s\n", warning)
	}
	if len(errs) == 0 {
		cmdutil.Notef(env.Stdout, "no errors found: node %s can start with this configuration\n", cfg.Name)
		return nil
	}
	return configError(errs)
}

// isUnreadableFile reports whether err means that the configuration file cannot be read at all.
func isUnreadableFile(err error) bool {
	_, unread := errors.AsType[*fs.PathError](err)
	return unread
}

func configError(errs []error) error {
	var text strings.Builder
	fmt.Fprintf(&text, "errors in the configuration: %d", len(errs))
	for _, err := range errs {
		fmt.Fprintf(&text, "\n- %v", err)
	}
	return cmdutil.UsageError(text.String())
}
