// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Bench compares Hawser with etcd, NATS JetStream and PostgreSQL on one machine. It runs the same
// workloads against each in turn, with an fsync on two nodes per save. "make bench-peers" runs it
// and writes results/peers.md, which describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// options holds the parsed command-line flags.
type options struct {
	hawser         string
	baseline       string
	dir, out       string
	systems, works []string
	rounds         int
	duration       time.Duration
	again, fsyncs  bool
	tracer         tracer // set for the runs that count or delay fsyncs
	roundTrip      time.Duration
	link           *link // set if roundTrip is positive
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 {
		if serve := peers[args[0]]; serve != nil { // run as a node of another system
			return serve(args[1:])
		}
	}
	var o options
	var systems, works string
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.StringVar(&o.hawser, "hawser", "", "the hawser `program` to measure (required)")
	flags.StringVar(&o.baseline, "baseline", "", "also measure the nodes of this other hawser `program`, in alternating rounds")
	flags.StringVar(&o.dir, "dir", "", "store the nodes' data under `DIR` during the run (default: the temporary directory)")
	flags.StringVar(&o.out, "out", ".", "write peers.json, peers.md and peers.svg into `DIR`")
	flags.StringVar(&systems, "systems", strings.Join(names(defaultSystems), ","), "measure these `SYSTEMS`")
	flags.StringVar(&works, "works", strings.Join(names(defaultWorkloads), ","), "run these `WORKLOADS`")
	flags.BoolVar(&o.again, "again", false, "do not measure; regenerate peers.md and peers.svg from the peers.json in -out")
	flags.BoolVar(&o.fsyncs, "fsyncs", true, "run one extra round per system, in which strace counts fsyncs")
	flags.BoolVar(&o.tracer.delays, "delays", false, fmt.Sprintf("add %v to each fsync and %v to each packet; needs strace, root and a new network namespace", fsyncDelay, hopDelay))
	flags.DurationVar(&o.roundTrip, "round-trip", 0, "add this `TIME` to each round trip between the nodes of hawser and etcd; needs root and a new network namespace")
	flags.IntVar(&o.rounds, "rounds", 3, "run each system `N` times, and report the median")
	flags.DurationVar(&o.duration, "duration", 5*time.Second, "run each open-ended workload for this `TIME`")
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) { // package flag has printed the help
		return nil
	} else if err != nil {
		return err
	}
	if o.again {
		return regenerate(o.out)
	}
	o.systems, o.works = strings.Split(systems, ","), strings.Split(works, ",")
	if o.baseline != "" && !slices.Contains(o.systems, baseline) {
		o.systems = append(o.systems, baseline)
	}
	if err := o.check(flags.Args()); err != nil {
		return err
	}
	if o.tracer.delays {
		return o.runDelayed(ctx)
	}
	if o.roundTrip > 0 {
		return o.runDistant(ctx)
	}
	return o.run(ctx)
}

// runDelayed is like run, with slower disks and a slower network.
func (o options) runDelayed(ctx context.Context) error {
	if o.tracer.strace = newTracer().strace; o.tracer.strace == "" {
		return errors.New("-delays needs strace; install it")
	}
	stop, err := delayPackets(ctx, &link{delay: hopDelay, mtu: 65535})
	if err != nil {
		return err
	}
	defer stop()
	o.fsyncs = false
	return o.run(ctx)
}

func (o options) check(rest []string) error {
	var errs []error
	if o.hawser == "" {
		errs = append(errs, errors.New("-hawser is required: specify the program to measure, or run make bench-peers"))
	}
	if len(rest) > 0 {
		errs = append(errs, fmt.Errorf("unexpected arguments %q", rest))
	}
	if o.rounds < 1 || o.duration <= 0 {
		errs = append(errs, errors.New("-rounds and -duration must be greater than 0"))
	}
	if o.roundTrip > 0 {
		errs = append(errs, known("-systems with -round-trip", o.systems, []string{"hawser", baseline, "etcd"}))
	}
	if o.roundTrip < 0 || (o.roundTrip > 0 && o.tracer.delays) {
		errs = append(errs, errors.New("-round-trip must not be negative, and excludes -delays"))
	}
	errs = append(errs, known("-systems", o.systems, names(allSystems)), known("-works", o.works, names(allWorkloads)))
	return errors.Join(errs...)
}

func known(flag string, given, all []string) error {
	for _, name := range given {
		if !slices.Contains(all, name) {
			return fmt.Errorf("%s: unknown value %q; expected one of %s", flag, name, strings.Join(all, ", "))
		}
	}
	return nil
}

// named is a system or a workload, which the command line selects by ID.
type named interface{ id() string }

func names[T named](all []T) []string {
	ids := make([]string, len(all))
	for i, x := range all {
		ids[i] = x.id()
	}
	return ids
}

// run measures the systems one after another, and writes the results after each measurement.
func (o options) run(ctx context.Context) error {
	if err := os.MkdirAll(o.out, 0o755); err != nil { // fail now instead of after the first measurement
		return err
	}
	r, err := newReport(o)
	if err != nil {
		return err
	}
	for round := range o.rounds {
		if o.tracer.delays {
			floor, err := o.measureFloor(ctx)
			if err != nil {
				return err
			}
			r.FloorMs = append(r.FloorMs, floor)
		}
		for i := range o.systems { // each round starts with a different system
			id := o.systems[(i+round)%len(o.systems)]
			s := allSystems[slices.Index(names(allSystems), id)]
			if r.Skipped[id] != "" {
				continue
			}
			fmt.Fprintf(os.Stderr, "round %d of %d: %s\n", round+1, o.rounds, s.title)
			if err := o.turn(ctx, s, r, &r.Results); err != nil {
				return err
			}
		}
	}
	if err := o.countFsyncs(ctx, r); err != nil {
		return err
	}
	fmt.Print(r.table(), r.cpuRatios(), r.roundTrips(o.roundTrip))
	return r.failures()
}

// countFsyncs runs the workloads against each system once more, and measures only the fsyncs.
func (o options) countFsyncs(ctx context.Context, r *report) error {
	if !o.fsyncs {
		r.Skipped["fsyncs"] = "not requested"
		return r.write(o.out)
	}
	if o.tracer = newTracer(); o.tracer.strace == "" {
		r.Skipped["fsyncs"] = "install strace to count them"
		fmt.Fprintln(os.Stderr, "skipping fsyncs:", r.Skipped["fsyncs"])
		return r.write(o.out)
	}
	o.duration = min(o.duration, tracedTime)
	for _, s := range allSystems {
		if !slices.Contains(o.systems, s.name) || r.Skipped[s.name] != "" {
			continue
		}
		fmt.Fprintf(os.Stderr, "fsyncs: %s\n", s.title)
		if err := o.turn(ctx, s, r, &r.Traced); err != nil {
			return err
		}
	}
	return nil
}

// tracedTime is the duration of each workload while fsyncs are counted.
const tracedTime = 2 * time.Second

// plan groups the selected workloads of a system by the cluster that runs them. Each failover trial
// needs its own cluster. Traced runs have no such trials, because the signal would reach only strace.
func (o options) plan(s system) (clusters [][]workload) {
	var shared []workload
	for _, w := range allWorkloads {
		switch {
		case !slices.Contains(o.works, w.name) || !s.runs(w.name):
		case !w.isFailover():
			shared = append(shared, w)
		case o.tracer.strace == "":
			clusters = append(clusters, []workload{w})
		}
	}
	if len(shared) > 0 {
		clusters = append(clusters, shared)
	}
	return clusters
}

// turn runs all workloads against a system, and appends the measurements to results.
func (o options) turn(ctx context.Context, s system, r *report, results *[]result) (err error) {
	for _, works := range o.plan(s) {
		if err = o.measureAll(ctx, s, works, r, results); err != nil {
			break
		}
	}
	if errors.Is(err, errMissing) {
		r.Skipped[s.name] = err.Error()
		fmt.Fprintln(os.Stderr, "  skipped:", err)
	} else if err != nil {
		return fmt.Errorf("%s: %w", s.title, err)
	}
	return r.write(o.out)
}

// measureAll starts an empty system, runs the workloads against it, and removes it. It keeps the
// logs of a system that fails to start.
func (o options) measureAll(ctx context.Context, s system, works []workload, r *report, results *[]result) (err error) {
	dir, err := os.MkdirTemp(o.dir, "hawser-bench-")
	if err != nil {
		return err
	}
	keep := false
	defer func() {
		if !keep {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	o.tracer.dir = dir
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	st, err := s.start(starting, o, dir)
	if err != nil {
		if keep = ctx.Err() == nil && !errors.Is(err, errMissing); keep {
			err = fmt.Errorf("%w\nthe logs are in %s; delete them when you no longer need them", err, dir)
		}
		return err
	}
	defer func() { err = errors.Join(err, st.stop(ctx)) }()
	if version := st.version(); version != "" {
		r.Versions[s.name] = version
	}
	for _, w := range works {
		x, err := measure(ctx, st, w, o)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			x = result{Error: err.Error()}
		}
		x.System, x.Work = s.name, w.name
		fmt.Fprintf(os.Stderr, "  %-13s %s\n", w.name, x.summary())
		*results = append(*results, x)
	}
	return nil
}
