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
	interrupted := ctx.Err() != nil && code != codeViolation
	if interrupted {
		code, err = codeInterrupted, errors.New("interrupted, which proves nothing")
	}
	if o.out == "" && o.soakDuration == 0 && (interrupted || code == codeOK) {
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
	flags.Uint64Var(&o.plan.Seed, "seed", rand.Uint64(), "decides the faults and what clients do")
	flags.DurationVar(&o.plan.Duration, "duration", time.Minute, "how long clients work and faults happen")
	flags.IntVar(&o.plan.Nodes, "nodes", 3, "nodes of the cluster")
	flags.IntVar(&o.plan.Clients, "clients", 6, "clients of each workload")
	flags.StringVar(&workloads, "workloads", "", "workloads by name, separated by commas (default: all)")
	flags.StringVar(&faults, "faults", "", "faults by name, separated by commas, all of which must be injected and show an effect (default: those that this machine can inject, by chance; none: none)")
	flags.StringVar(&o.plan.Program, "program", "", "the hawser executable (default: built from this checkout)")
	flags.StringVar(&o.plan.Previous, "previous", "", "an executable of an older version, with which the cluster begins and from which it is upgraded (default: the released one, built from git, for -soak and -faults upgrade; else none)")
	flags.StringVar(&o.mutants, "mutants", "", "build programs with known defects instead, by name, separated by commas, or all, and find them")
	flags.DurationVar(&o.soakDuration, "soak", 0, "repeat with one seed after the other for so long, and write soak.md")
	flags.BoolVar(&o.liveness, "liveness", false, "hold lasting faults instead, one after the other, and judge whether clients go on saving")
	flags.DurationVar(&o.hold, "hold", 8*time.Second, "how long each lasting fault is held")
	flags.StringVar(&o.out, "out", "", "directory of the report, new or empty (default: a temporary one, removed when all is well)")
	if err := flags.Parse(args); err != nil {
		return nil, nil //nolint:nilerr,nilnil // flag has printed it
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("arguments that mean nothing: %q", flags.Args())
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
		return fmt.Errorf("%d nodes, %d clients, a duration of %v, a soak of %v, a hold of %v: it needs a node, two clients, and times above 0",
			p.Nodes, p.Clients, p.Duration, o.soakDuration, o.hold)
	}
	for _, name := range p.Workloads {
		if !slices.ContainsFunc(workload.All(nil, workload.Site{}), func(w workload.Workload) bool { return w.Name() == name }) {
			return fmt.Errorf("%q is no workload", name)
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
		return errors.Join(err, fmt.Errorf("%s is not empty: what is in it is not overwritten", p.Dir))
	}
	if p.Dir, err = filepath.Abs(p.Dir); err != nil {
		return err
	}
	if o.upgrades() {
		if p.Previous, err = buildReleased(ctx, p.Dir); err != nil {
			if ctx.Err() != nil || slices.Contains(p.Faults, "upgrade") {
				return err
			}
			fmt.Fprintln(os.Stderr, "jepsen: no upgrades:", err)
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
		return errors.Join(err, fmt.Errorf("%s is no hawser: \"version\" says %q", *program, out))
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
	return fmt.Errorf("no effect was seen of these faults, which were asked for: %s; it proves nothing of them", strings.Join(missing, ", "))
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
