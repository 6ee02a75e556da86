// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Jepsen runs clients against a real cluster, injects faults, and checks the clients' history
// against Hawser's guarantees. See README.md. The packages below it are internal, although Go can
// import them: their names may change in any version.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/jepsen/clientproc"
	"github.com/hawserdb/hawser/jepsen/fencedresource"
	"github.com/hawserdb/hawser/jepsen/nemesis"
	"github.com/hawserdb/hawser/jepsen/workload"
)

func main() {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the clients would warn of every injected fault
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	code, err := command(ctx, os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "jepsen:", err)
	}
	os.Exit(code)
}

// These are the exit codes. codeViolation means that a guarantee was violated or could not be
// checked. codeFailed means that the run itself failed. codeUnproved means that a requested fault
// had no visible effect.
const (
	codeOK          = 0
	codeViolation   = 1
	codeFailed      = 2
	codeUnproved    = 3
	codeInterrupted = 130
)

// processes maps a first command-line argument to the entry point of a child process. The harness
// starts its own executable with that argument.
var processes = map[string]func(ctx context.Context, task string, in io.Reader, out io.Writer) error{
	clientproc.Command: clientproc.Main, fencedresource.Command: fencedresource.Main,
}

func command(ctx context.Context, args []string) (code int, err error) {
	if len(args) == 2 && processes[args[0]] != nil {
		if err := processes[args[0]](ctx, args[1], os.Stdin, os.Stdout); err != nil {
			return codeFailed, err
		}
		return codeOK, nil
	}
	o, err := parse(args)
	if err != nil || o == nil {
		return codeFailed, err
	}
	if err := o.prepare(ctx); err != nil {
		if o.out == "" && o.plan.Dir != "" {
			err = errors.Join(err, os.RemoveAll(o.plan.Dir))
		}
		if ctx.Err() != nil {
			return codeInterrupted, err
		}
		return codeFailed, err
	}
	o.plan.Log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	code, err = o.run(ctx)
	if ctx.Err() != nil && code != codeViolation {
		code, err = codeInterrupted, fmt.Errorf("interrupted; the run is inconclusive, and its files are in %s", o.plan.Dir)
	}
	if o.out == "" && o.soakDuration == 0 && code == codeOK {
		err = errors.Join(err, os.RemoveAll(o.plan.Dir))
	}
	return code, err
}

// options holds the parsed command-line flags.
type options struct {
	plan               Plan
	mutants, out       string
	soakDuration, hold time.Duration
	liveness           bool
}

// parse parses the flags. It returns nil, nil if they are invalid and the error has already been
// printed.
func parse(args []string) (*options, error) {
	var o options
	var workloads, faults string
	flags := flag.NewFlagSet("jepsen", flag.ContinueOnError)
	flags.Uint64Var(&o.plan.Seed, "seed", rand.Uint64(), "random seed for faults and client operations")
	flags.DurationVar(&o.plan.Duration, "duration", time.Minute, "how long to run clients and inject faults")
	flags.IntVar(&o.plan.Nodes, "nodes", 3, "number of nodes")
	flags.IntVar(&o.plan.Clients, "clients", 6, "number of clients per workload")
	flags.StringVar(&workloads, "workloads", "", "comma-separated workloads (default: all)")
	flags.StringVar(&faults, "faults", "", "comma-separated faults, each of which must be injected and have an effect, or none (default: a random choice of the faults that this machine supports)")
	flags.StringVar(&o.plan.Program, "program", "", "the hawser executable (default: built from this checkout)")
	flags.StringVar(&o.plan.Previous, "previous", "", "the previous release's executable, which the cluster starts with and upgrades from (default: built from git for -soak and -faults upgrade; otherwise none)")
	flags.StringVar(&o.mutants, "mutants", "", "instead of a normal run, build and detect these mutants (programs with known defects): comma-separated names, all, or K/N for one of N parts")
	flags.DurationVar(&o.soakDuration, "soak", 0, "repeat with consecutive seeds for this duration, and write soak.md")
	flags.BoolVar(&o.liveness, "liveness", false, "instead of a normal run, hold each lasting fault in turn, and check that clients can still save")
	flags.DurationVar(&o.hold, "hold", 8*time.Second, "how long each lasting fault is held")
	flags.StringVar(&o.out, "out", "", "directory for the report, new or empty (default: a temporary directory, removed on success)")
	if err := flags.Parse(args); err != nil {
		return nil, nil //nolint:nilerr,nilnil // package flag has printed the error
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected arguments: %q", flags.Args())
	}
	if faults != "" {
		o.plan.Faults = strings.Split(faults, ",")
	}
	if workloads != "" {
		o.plan.Workloads = strings.Split(workloads, ",")
	}
	return &o, o.validate()
}

// validate validates all names and numbers before anything starts.
func (o *options) validate() error {
	p := &o.plan
	switch {
	case p.Nodes < 1 || p.Clients < 2 || p.Duration <= 0 || o.soakDuration < 0 || o.hold <= 0:
		return fmt.Errorf("%d nodes, %d clients, duration %v, soak %v, hold %v: need at least one node, two clients, and positive durations",
			p.Nodes, p.Clients, p.Duration, o.soakDuration, o.hold)
	}
	for _, name := range p.Workloads {
		if !slices.Contains(workload.Names(), name) {
			return fmt.Errorf("unknown workload %q", name)
		}
	}
	if o.liveness || len(p.Faults) == 1 && p.Faults[0] == "none" {
		return nil
	}
	_, err := nemesis.Choose(p.Faults)
	return err
}

// prepare creates the output directory and builds the executables.
func (o *options) prepare(ctx context.Context) (err error) {
	p := &o.plan
	p.Dir = o.out
	if o.out == "" {
		p.Dir, err = os.MkdirTemp("", "hawser-jepsen-")
	} else {
		err = os.MkdirAll(o.out, 0o700)
	}
	if err != nil {
		return err
	}
	if entries, err := os.ReadDir(p.Dir); err != nil || len(entries) > 0 {
		return errors.Join(err, fmt.Errorf("%s is not empty; refusing to overwrite its contents", p.Dir))
	}
	if p.Dir, err = filepath.Abs(p.Dir); err != nil {
		return err
	}
	if o.upgrades() {
		if p.Previous, err = buildReleased(ctx, p.Dir); err != nil {
			if ctx.Err() != nil || slices.Contains(p.Faults, "upgrade") {
				return err
			}
			fmt.Fprintln(os.Stderr, "jepsen: skipping upgrades:", err)
		}
	}
	if p.Previous != "" {
		if p.Previous, err = filepath.Abs(p.Previous); err == nil {
			p.Previous, err = filepath.EvalSymlinks(p.Previous)
		}
		if err != nil {
			return err
		}
	}
	if p.Program != "" {
		p.Given = true
		return checkExecutable(ctx, &p.Program)
	}
	if o.mutants == "" {
		p.Program, err = build(ctx, p.Dir)
	}
	return err
}

// checkExecutable makes *program an absolute path, and checks that it is a hawser executable.
func checkExecutable(ctx context.Context, program *string) (err error) {
	if *program, err = filepath.Abs(*program); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, *program, "version").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "hawser") {
		return errors.Join(err, fmt.Errorf("%s is not a hawser executable: \"version\" printed %q", *program, out))
	}
	return nil
}

// run runs the mode that the flags select, and returns the exit code.
func (o *options) run(ctx context.Context) (code int, err error) {
	switch {
	case o.mutants != "":
		return runMutants(ctx, o.plan, o.mutants)
	case o.soakDuration > 0:
		return soak(ctx, o.plan, o.soakDuration)
	case o.liveness:
		return liveness(ctx, o.plan, o.hold)
	}
	report, err := o.plan.Run(ctx)
	report.Print(os.Stdout)
	missing := report.Unproved(o.plan.Faults)
	switch {
	case report.Broken() || err == nil && !report.Good():
		code = codeViolation
	case err != nil:
		code = codeFailed
	case len(missing) > 0:
		code, err = codeUnproved, unprovedError(missing)
	default:
		return codeOK, nil
	}
	fmt.Printf("see %s; run it again with: go run ./jepsen %s\n", o.plan.Dir, o.plan.Again())
	return code, err
}

func unprovedError(missing []string) error {
	return fmt.Errorf("the run is inconclusive for these requested faults, which had no observed effect: %s", strings.Join(missing, ", "))
}

// build builds hawser from this checkout and returns its path.
func build(ctx context.Context, dir string) (string, error) {
	program := filepath.Join(dir, "hawser")
	out, err := exec.CommandContext(ctx, "go", "build", "-o", program, "github.com/hawserdb/hawser/cmd/hawser").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build hawser: %w\n%s", err, out)
	}
	return program, nil
}
