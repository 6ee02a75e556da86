// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/nemesis"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/testcluster"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	// progressTimeout is the max time from the start of a lasting fault to each client's first
	// acknowledged save, and the max gap between later saves. It is three Raft election timeouts,
	// plus half a second to repeat an election after a lost vote.
	progressTimeout = 5 * time.Second
	// probeInterval is the delay between two saves of a probe client.
	probeInterval = 20 * time.Millisecond
	// probeClients is the number of probe clients.
	probeClients = 4
)

// livenessResult is the result of one lasting fault.
type livenessResult struct {
	name, what string
	saves      int
	// first is the longest time that any client waited for its first acknowledged save. gap is the
	// longest time that any client spent without an acknowledged save.
	first, gap time.Duration
	within     time.Duration
	err        error
}

func (l livenessResult) good() bool { return l.err == nil && l.gap <= l.within }

// verdict formats the result for the report.
func (l livenessResult) verdict() string {
	switch {
	case l.err != nil:
		return fmt.Sprintf("FAILED: %s: %v", l.name, l.err)
	case !l.good():
		return "BROKEN: " + l.what
	}
	return "ok"
}

// liveness injects lasting faults one at a time, each for at least hold. It reports whether clients
// keep saving and whether their history is consistent. It runs the faults that the plan names, or
// all of them if the plan names none.
func liveness(ctx context.Context, plan Plan, hold time.Duration) (code int, err error) {
	faults, err := lastingFaults(plan.Faults) //nolint:contextcheck // a fault lasts until its Heal function is called, which may be after ctx has ended
	if err != nil {
		return codeFailed, err
	}
	again := fmt.Sprintf("-liveness -hold %s %s", hold, plan.Again())
	recorder, err := history.Create(filepath.Join(plan.Dir, "history.jsonl"))
	if err != nil {
		return codeFailed, err
	}
	h := &livenessRun{Plan: plan, hold: hold, recorder: recorder, report: Report{Plan: again, Seed: plan.Seed}}
	err = h.runAll(ctx, faults)
	ops, closeErr := recorder.Close()
	h.report.Ops = ops
	if err = errors.Join(err, closeErr); err != nil {
		h.report.Failure = err.Error()
	}
	if ctx.Err() == nil {
		h.report.Verdicts = append(h.report.Verdicts, check.Linearizable(ops, workload.SearchTime), check.Revisions(ops))
	}
	text := h.text()
	fmt.Print(text)
	switch {
	case h.report.Broken(), err == nil && !h.report.Good():
		code = codeViolation
	case err != nil:
		code = codeFailed
	}
	if code != codeOK {
		fmt.Printf("see %s; run it again with: go run ./jepsen %s\n", plan.Dir, again)
	}
	return code, errors.Join(err, h.report.Write(plan.Dir), os.WriteFile(filepath.Join(plan.Dir, "liveness.md"), []byte(text), 0o600))
}

// livenessRun is the state of one liveness run.
type livenessRun struct {
	Plan

	hold     time.Duration
	recorder *history.Recorder
	report   Report
	list     []livenessResult
}

// runAll starts a new cluster and injects each of the faults in turn.
func (h *livenessRun) runAll(ctx context.Context, faults []nemesis.Lasting) (err error) {
	cfg := h.clusterConfig()
	cfg.Secure = false
	r, err := testcluster.Start(ctx, cfg)
	if err != nil {
		return err
	}
	h.report.Level = describeCluster(r)
	rng := rand.New(rand.NewPCG(h.Seed, 1))
	progress := check.Verdict{Name: "clients keep saving"}
	defer func() {
		err = errors.Join(err, r.Close(ctx))
		panics, panicsErr := checkPanics(r)
		err = errors.Join(err, panicsErr)
		h.report.Verdicts = append(h.report.Verdicts, progress, panics)
	}()
	for _, f := range faults {
		if f.Network && r.Network == nil || f.Disks && r.WithoutDisks != "" {
			h.report.Skipped = append(h.report.Skipped, f.Name)
			continue
		}
		event := nemesis.Event{Fault: f.Name, Begin: h.recorder.Now()}
		l := h.runFault(ctx, r, f, rng)
		h.Log.Info("lasting fault", "fault", f.Name, "what", l.what, "first", l.first, "gap", l.gap, "good", l.good())
		if event.What, event.End = l.what, h.recorder.Now(); l.err != nil {
			event.Error = l.err.Error()
		}
		h.list, h.report.Events = append(h.list, l), append(h.report.Events, event)
		if progress.Checked++; !l.good() {
			progress.Violations = append(progress.Violations, l.verdict())
		}
		r.Watchdog.Expect("the recovery from "+f.Name, runner.RecoverTime)
		if err := awaitHealthy(ctx, r); err != nil {
			return fmt.Errorf("after %s: %w", f.Name, err)
		}
	}
	return nil
}

// lastingFaults returns the named lasting faults, or all of them if names is empty.
func lastingFaults(names []string) (chosen []nemesis.Lasting, err error) {
	for _, f := range nemesis.AllLasting() {
		if len(names) == 0 || slices.Contains(names, f.Name) {
			chosen = append(chosen, f)
		}
	}
	if len(chosen) < len(names) {
		return nil, fmt.Errorf("unknown lasting fault in %q", strings.Join(names, ","))
	}
	return chosen, nil
}

// runFault runs the probe clients during one fault, and then heals the fault.
func (h *livenessRun) runFault(ctx context.Context, r *testcluster.Cluster, f nemesis.Lasting, rng *rand.Rand) livenessResult {
	l := livenessResult{name: f.Name, within: max(f.Within, progressTimeout)}
	hold := max(h.hold, l.within+time.Second)
	r.Watchdog.Expect("the end of "+f.Name, hold+runner.RecoverTime)
	saving, cancel := context.WithCancel(ctx)
	defer cancel()
	p := &prober{recorder: h.recorder, fault: f.Name}
	defer p.clients.Wait()
	if l.err = p.start(saving, r); l.err != nil {
		cancel()
		return l
	}
	async.Sleep(ctx, time.Second)
	injury, err := f.Begin(ctx, r, rng)
	if err != nil {
		cancel()
		if l.err = err; injury.Heal != nil { // undo a partial injection
			l.err = errors.Join(err, injury.Heal(ctx))
		}
		return l
	}
	begin := h.recorder.Now()
	l.what = injury.What
	async.Sleep(ctx, hold)
	l.saves, l.first, l.gap = p.gaps(begin, h.recorder.Now())
	cancel()
	if injury.Proof != nil {
		l.err = injury.Proof()
	}
	l.err = errors.Join(l.err, injury.Heal(ctx))
	return l
}

// prober runs the probe clients. Each saves its own agent.
type prober struct {
	recorder *history.Recorder
	fault    string // the name of the fault, which is included in the agents' names
	clients  sync.WaitGroup

	mu    sync.Mutex
	saves [][]ackedSave // indexed by client
}

// ackedSave is the start and end of an acknowledged save, on the recorder's clock.
type ackedSave struct{ call, end time.Duration }

func (p *prober) start(ctx context.Context, r *testcluster.Cluster) error {
	p.saves = make([][]ackedSave, probeClients)
	for id := range p.saves {
		conn, err := r.Dial(client.Config{})
		if err != nil {
			return err
		}
		p.clients.Go(func() {
			defer func() { _ = conn.Close() }()
			p.run(ctx, id, conn.Agent(fmt.Sprintf("probe/%s/%d", p.fault, id)))
		})
	}
	return nil
}

// run saves until ctx ends.
func (p *prober) run(ctx context.Context, id int, agent *client.Agent) {
	for async.Sleep(ctx, probeInterval) {
		if op := workload.Save(ctx, p.recorder, id, agent); op.Outcome == history.OK {
			p.mu.Lock()
			p.saves[id] = append(p.saves[id], ackedSave{op.Call, p.recorder.Now()})
			p.mu.Unlock()
		}
	}
}

// gaps returns the number of saves that started and finished between from and to. It also returns
// the longest wait of any client for its first save, and the longest time that any client spent
// without a save.
func (p *prober) gaps(from, to time.Duration) (saves int, first, gap time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, list := range p.saves {
		last, begun := from, false
		for _, s := range list {
			if s.call < from || s.end > to {
				continue
			}
			if !begun {
				first, begun = max(first, s.end-from), true
			}
			saves++
			gap, last = max(gap, s.end-last), s.end
		}
		if gap = max(gap, to-last); !begun {
			first = max(first, to-from)
		}
	}
	return saves, first, gap
}

// awaitHealthy waits until all nodes are ready and there is a leader.
func awaitHealthy(ctx context.Context, r *testcluster.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, runner.RecoverTime)
	defer cancel()
	for {
		if err := (clusterAdapter{r}).Ready(ctx); err != nil {
			return fmt.Errorf("the cluster does not recover: %w", err)
		}
		if r.Leader(ctx) >= 0 {
			return nil
		}
	}
}

// text returns the human-readable report.
func (h *livenessRun) text() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	p("seed %d, nodes %s", h.Seed, h.report.Level)
	for _, name := range h.report.Skipped {
		p("SKIPPED %s", name)
	}
	p("each fault lasts at least %s; every client must get a save acknowledged within the allowed gap\n", h.hold)
	p("| lasting fault | saves | first answered after | longest gap | allowed | |\n|---|---|---|---|---|---|")
	for _, l := range h.list {
		p("| %s | %d | %s | %s | %s | %s |", l.name, l.saves, l.first.Round(time.Millisecond), l.gap.Round(time.Millisecond), l.within, l.verdict())
	}
	p("")
	h.report.printVerdicts(&b)
	return b.String()
}
