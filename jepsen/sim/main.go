// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Sim runs a Hawser cluster and its clients in virtual time, under faults derived from a seed, and
// checks the guarantees. See README.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/jepsen/mutant"
	"github.com/hawserdb/hawser/jepsen/sim/world"
)

func main() {
	maybeRunWorld()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := command(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "sim:", err)
		if errors.Is(err, errFound) {
			os.Exit(1)
		}
		os.Exit(2)
	}
}

// errFound reports a violated guarantee, or a mutant that was not detected.
var errFound = errors.New("FAILED")

// options holds the parsed command-line flags.
type options struct {
	seed            uint64
	seeds, parallel int
	pace, order     int
	// drift is the clock drift in percent. If it is negative, each seed chooses its own drift.
	drift int
	// voters is the number of nodes. If it is 0, each seed chooses the number.
	voters int
	// layout replaces the layout that a seed draws, if hasLayout or isScripted is true.
	layout    world.Layout
	hasLayout bool
	duration  time.Duration
	workloads []string
	// If isScripted is true, script lists the exact faults to inject. Otherwise the seed draws
	// faults from kinds.
	kinds      []string
	script     []world.Fault
	isScripted bool
	shrinkRuns int
	mutants    []mutant.Mutant
	// soak, if positive, is the real time after which no more seeds start.
	soak time.Duration
	// cases names a file of saved cases, which replace the seeds.
	cases   string
	dir     string
	profile bool
}

// plan returns the plan of the i-th seed.
func (o *options) plan(i int) world.Plan {
	p := world.Draw(o.seed+uint64(i), o.duration, o.workloads, o.kinds)
	p.Pace, p.Order = o.pace, o.order
	if o.drift >= 0 {
		p.Drift = o.drift
	}
	if o.voters > 0 {
		p.Voters = o.voters
	}
	if o.isScripted {
		p.Faults = o.script
	}
	if o.hasLayout || o.isScripted {
		p.Layout = o.layout
	}
	return p
}

func parse(args []string) (*options, error) {
	o := new(options)
	flags := flag.NewFlagSet("sim", flag.ContinueOnError)
	flags.Uint64Var(&o.seed, "seed", rand.Uint64N(1e9), "the first seed")
	flags.IntVar(&o.order, "order", 0, "scheduling order; a different number gives a different history for the same plan")
	flags.IntVar(&o.seeds, "seeds", 1, "number of consecutive seeds to run; with -mutants, the maximum per mutant")
	flags.DurationVar(&o.soak, "soak", 0, "instead of -seeds, run consecutive seeds for this real time")
	flags.StringVar(&o.cases, "cases", "", "instead of a normal run, run the saved cases in this file, such as jepsen/sim/cases.txt")
	flags.IntVar(&o.voters, "voters", 0, "number of voters, from 3 to 5; with 0, every fifth seed has 5 and the others have 3")
	flags.DurationVar(&o.layout.RoundTrip, "round-trip", 0, "longest round trip between three zones, or 0s for one site (default: drawn by the seed, or 0s with exact faults or -standbys)")
	flags.IntVar(&o.layout.Standbys, "standbys", 0, "number of standbys (default: drawn by the seed, or 0 with exact faults or -round-trip)")
	flags.DurationVar(&o.duration, "duration", time.Minute, "virtual time of work and faults for each seed")
	flags.IntVar(&o.pace, "pace", world.DefaultPace, "factor by which clients pause longer than in jepsen; 1 is full load")
	flags.IntVar(&o.drift, "drift", -1, fmt.Sprintf("maximum slowdown of monotonic clocks, in percent; with -1 each seed picks 0 or %d", world.MaxDrift))
	flags.Func("workloads", "comma-separated workloads (default: two per seed): "+strings.Join(world.Workloads(), ", "), o.setWorkloads)
	flags.Func("faults", "none, or comma-separated faults such as cut-leader@12.5s+3s, or kinds to pick from (default: a few per seed): "+
		strings.Join(world.Kinds(), ", "), o.setFaults)
	flags.IntVar(&o.shrinkRuns, "shrink", 60, "maximum number of runs for repeating and shrinking a failure")
	flags.IntVar(&o.parallel, "parallel", runtime.GOMAXPROCS(0), "number of seeds to run concurrently")
	flags.Func("mutants", "instead of a normal run, detect known defects: all, or comma-separated names from jepsen/mutant", o.setMutants)
	flags.StringVar(&o.dir, "out", "", "keep the log and history of every run in this directory (default: a temporary one, kept after a failure)")
	flags.BoolVar(&o.profile, "profile", false, "write cpu.prof for each run; needs -out")
	switch err := flags.Parse(args); {
	case err != nil:
		return nil, err
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected arguments %q: sim takes only flags", flags.Args())
	case o.seeds < 1 || o.parallel < 1 || o.pace < 1 || o.duration < time.Second:
		return nil, errors.New("-seeds, -parallel and -pace must be at least 1, and -duration at least 1s")
	case o.drift > 99:
		return nil, errors.New("-drift must be below 100")
	case o.voters != 0 && (o.voters < 3 || o.voters > world.MaxVoters):
		return nil, fmt.Errorf("-voters must be between 3 and %d", world.MaxVoters)
	case o.layout.RoundTrip < 0 || o.layout.Standbys < 0 || o.layout.Standbys > world.MaxStandbys:
		return nil, fmt.Errorf("-round-trip must not be negative, and -standbys must be between 0 and %d", world.MaxStandbys)
	case o.profile && o.dir == "":
		return nil, errors.New("-profile needs -out")
	}
	flags.Visit(func(f *flag.Flag) { o.hasLayout = o.hasLayout || f.Name == "round-trip" || f.Name == "standbys" })
	if o.soak > 0 {
		o.seeds = math.MaxInt32
	}
	return o, nil
}

func (o *options) setWorkloads(text string) error {
	o.workloads = strings.Split(text, ",")
	for _, name := range o.workloads {
		if !slices.Contains(world.Workloads(), name) {
			return fmt.Errorf("unknown workload %q", name)
		}
	}
	return nil
}

func (o *options) setFaults(text string) error {
	o.isScripted = text == "none" || strings.Contains(text, "@")
	for name := range strings.SplitSeq(text, ",") {
		switch {
		case text == "none":
		case o.isScripted:
			f, err := world.ParseFault(name)
			if err != nil {
				return err
			}
			o.script = append(o.script, f)
		case world.IsKind(name):
			o.kinds = append(o.kinds, name)
		default:
			return fmt.Errorf("unknown fault kind %q", name)
		}
	}
	return nil
}

const commandName = "go run ./jepsen/sim"

// replayCommand returns the command that repeats a plan.
func replayCommand(p world.Plan) string {
	faults := make([]string, len(p.Faults))
	for i, f := range p.Faults {
		faults[i] = f.String()
	}
	return fmt.Sprintf("%s -seed %d -order %d -duration %s -pace %d -drift %d -voters %d -standbys %d -round-trip %s -workloads %s -faults %s",
		commandName, p.Seed, p.Order, p.Duration, p.Pace, p.Drift, p.Voters, p.Standbys, p.RoundTrip,
		strings.Join(p.Workloads, ","), cmp.Or(strings.Join(faults, ","), "none"))
}

func command(ctx context.Context, args []string, out io.Writer) (err error) {
	o, err := parse(args)
	if err != nil {
		return err
	}
	r := &runner{dir: o.dir, keepAll: o.dir != "", profile: o.profile}
	if err := r.open(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close(errors.Is(err, errFound))) }()
	if len(o.mutants) > 0 {
		return runMutants(ctx, o, r, out)
	}
	if err := r.build(ctx); err != nil {
		return err
	}
	if o.cases != "" {
		return runCases(ctx, o.cases, r.run, out)
	}
	return explore(ctx, o, r.run, out)
}
