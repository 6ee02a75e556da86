// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	flagKill   = "kill"
	flagFreeze = "freeze"
	flagPID    = "pid"
	flagFor    = "for"
	flagWithin = "within"
	flagRounds = "rounds"

	maxFreeze = 10 * time.Minute
	maxRounds = 100
	// drillPollInterval is the interval between checks for resumed agents.
	drillPollInterval = 100 * time.Millisecond
)

// DrillCommand returns the "hawser drill" command.
func DrillCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "drill", Usage: "kill and freeze the processes of agents, and measure how soon the agents resume", ArgsUsage: "PREFIX",
		Description: `Kills (SIGKILL) or freezes (SIGSTOP) the processes that own agents below PREFIX,
one at a time. After each fault the drill waits until the affected agents resume. An agent
has resumed when it saves, completes a step, or waits for a message. If an agent does not
resume, the drill stops with exit code 1.

The drill signals only processes on this machine, which must run Linux. It targets commands
started by "hawser agent run" and processes given with --pid, and only while they own an
agent below PREFIX. A freeze stops both the command and its "hawser agent run", as if
the machine had stalled. A kill affects only the command. The drill restarts nothing: your
supervisor restarts the process, or another instance takes over. Frozen processes resume
when the drill ends or is interrupted.

The drill asks for confirmation unless you add --yes.

Examples:
   hawser drill crew --kill
   hawser drill crew --freeze --for 20s --pid 4711 --pid 4712
   hawser drill crew --kill --freeze --rounds 5 --yes -o json`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: flagKill, Usage: "kill each process"},
			&cli.BoolFlag{Name: flagFreeze, Usage: "freeze each process"},
			&cli.DurationFlag{Name: flagFor, Value: 10 * time.Second, Usage: "freeze for this `TIME`, at most 10m"},
			&cli.IntSliceFlag{Name: flagPID, Usage: "also target process `PID`; can be repeated"},
			&cli.DurationFlag{Name: flagWithin, Value: time.Minute, Usage: "fail if an agent has not resumed within this `TIME`"},
			&cli.IntFlag{Name: flagRounds, Value: 1, Usage: "run the drill `N` times"},
			&cli.BoolFlag{Name: cmdutil.FlagYes, Usage: "skip the confirmation prompt"},
		},
		Action: func(c *cli.Context) error {
			switch frozen, rounds := c.Duration(flagFor), c.Int(flagRounds); {
			case !c.Bool(flagKill) && !c.Bool(flagFreeze):
				return cmdutil.UsageErrorf("specify --%s, --%s or both", flagKill, flagFreeze)
			case frozen <= 0 || frozen > maxFreeze || c.Duration(flagWithin) <= 0:
				return cmdutil.UsageErrorf("--%s %s, --%s %s: both must be positive, and the first must be at most %s", flagFor, frozen, flagWithin, c.Duration(flagWithin), maxFreeze)
			case rounds < 1 || rounds > maxRounds:
				return cmdutil.UsageErrorf("--%s %d: must be between 1 and %d", flagRounds, rounds, maxRounds)
			}
			return cmdutil.WithCalls(c, "", func(conn *client.Client, call cmdutil.Caller) error {
				d := &drill{Env: env, conn: conn, call: call, prefix: c.Args().First(), pids: c.IntSlice(flagPID), frozen: c.Duration(flagFor), within: c.Duration(flagWithin)}
				if c.Bool(flagKill) {
					d.faults = append(d.faults, faultKill)
				}
				if c.Bool(flagFreeze) {
					d.faults = append(d.faults, faultFreeze)
				}
				err := d.run(c.Context, c.Int(flagRounds), c.Bool(cmdutil.FlagYes))
				return errors.Join(err, d.report(cmdutil.WantsJSON(c)))
			})
		},
	}
}

// Names of the faults in the report.
const (
	faultKill   = "killed"
	faultFreeze = "frozen"
)

// drill holds the state of one run of "hawser drill".
type drill struct {
	*cmdutil.Env

	conn           *client.Client
	call           cmdutil.Caller
	prefix         string
	pids           []int // from --pid
	faults         []string
	frozen, within time.Duration
	results        []FaultView
}

// FaultView is the JSON form of the result of one fault for one agent. Its keys must never be
// renamed.
type FaultView struct {
	Agent string `json:"agent"`
	PID   int    `json:"pid"`
	Fault string `json:"fault"`
	// WentOn is false if the agent did not resume in time. Seconds is the time that the drill
	// waited.
	WentOn  bool    `json:"went_on"`
	Seconds float64 `json:"seconds"`
}

// target is a local process and the agents that it owns.
type target struct {
	pid     int
	agents  []string
	command string
	// holder is the PID of the "hawser agent run" that started the process, or 0 for a process from
	// --pid.
	holder int
}

func (d *drill) run(ctx context.Context, rounds int, confirmed bool) error {
	targets, otherAgents, err := d.find()
	if err != nil {
		return err
	}
	if len(targets) == 0 {
		return cmdutil.WithHint(fmt.Errorf("no process that the drill can target owns an agent below %q", d.prefix),
			"the drill targets local Linux processes that \"hawser agent run\" started or that --%s names; %s lists the owners",
			flagPID, hawser.Suggest("hawser agent claims", []string{d.prefix}).InText())
	}
	if err := d.confirm(targets, otherAgents, rounds, confirmed); err != nil {
		return err
	}
	for range rounds {
		for _, fault := range d.faults {
			for _, v := range targets {
				if err := d.inject(ctx, v, fault); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// find returns the processes that the drill may signal, and the number of agents that other
// processes own.
func (d *drill) find() (targets []target, otherAgents int, err error) {
	owners := map[string]string{} // keyed by agent name
	err = d.call(func(ctx context.Context) error {
		clear(owners)
		for h, err := range d.conn.Holdings(ctx, hawser.ResourceClaim, d.prefix) {
			if err != nil {
				return err
			}
			for _, holder := range h.Holders {
				owners[h.Resource.Name.Name] = holder.Instance
			}
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	targets = findTargets(d.conn.Namespace(), owners, d.pids)
	slices.SortFunc(targets, func(a, b target) int { return cmp.Compare(a.agents[0], b.agents[0]) })
	otherAgents = len(owners)
	for _, v := range targets {
		otherAgents -= len(v.agents)
	}
	return targets, otherAgents, nil
}

// confirm prints the plan and asks for confirmation, unless confirmed is true.
func (d *drill) confirm(targets []target, otherAgents, rounds int, confirmed bool) error {
	t := cmdutil.NewTable("PROCESS", "AGENTS", "COMMAND")
	for _, v := range targets {
		t.Add(fmt.Sprint(v.pid), cmdutil.Escape(abridge(v.agents)), cmdutil.Escape(v.command))
	}
	if err := t.Write(d.Stderr); err != nil {
		return err
	}
	if otherAgents > 0 {
		cmdutil.Notef(d.Stderr, "Skipping %s owned by other processes.\n", cmdutil.Plural(otherAgents, "agent"))
	}
	cmdutil.Notef(d.Stderr, "Each process will be %s, one at a time, %s.\n", strings.Join(d.faults, " and "), cmdutil.Plural(rounds, "time"))
	if confirmed {
		return nil
	}
	return d.Confirm("Their calls in progress will be interrupted.")
}

// abridge joins the first three names, and counts the rest.
func abridge(names []string) string {
	if more := len(names) - 3; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), more)
	}
	return strings.Join(names, ", ")
}

// inject applies a fault to a process, and waits until its agents resume. It looks the process up
// again, because an earlier fault may have replaced it.
func (d *drill) inject(ctx context.Context, v target, fault string) error {
	targets, _, err := d.find()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(targets, func(now target) bool {
		return now.pid == v.pid || v.holder != 0 && now.holder != 0 && now.agents[0] == v.agents[0]
	})
	if i < 0 {
		cmdutil.Notef(d.Stderr, "%s: skipping process %d, which is no longer the owner\n", cmdutil.Escape(abridge(v.agents)), v.pid)
		return nil
	}
	v = targets[i]
	cmdutil.Notef(d.Stderr, "%s: process %d is %s\n", cmdutil.Escape(abridge(v.agents)), v.pid, fault)
	began := time.Now()
	if fault == faultKill {
		if err := killTarget(v); err != nil {
			return err
		}
		return d.await(ctx, v, fault, began)
	}
	thaw, err := freezeTarget(v)
	if err != nil {
		return err
	}
	timer := time.AfterFunc(d.frozen, thaw)
	defer thaw()
	defer timer.Stop()
	if err := d.await(ctx, v, fault, began); err != nil {
		return err
	}
	async.Sleep(ctx, time.Until(began.Add(d.frozen))) // wait for the full freeze time, even if the agents have already resumed in another process
	return ctx.Err()
}

// await waits until the agents of a process resume, and records how long each took.
func (d *drill) await(ctx context.Context, v target, fault string, began time.Time) error {
	limit := d.within
	if fault == faultFreeze {
		limit += d.frozen
	}
	var before map[string]progress
	left := slices.Clone(v.agents)
	for len(left) > 0 {
		now, err := d.readProgress()
		elapsed := time.Since(began)
		if err == nil && before == nil {
			before = now
		}
		if err == nil {
			left = slices.DeleteFunc(left, func(name string) bool {
				if !now[name].resumed(before[name], elapsed) {
					return false
				}
				d.results = append(d.results, FaultView{Agent: name, PID: v.pid, Fault: fault, WentOn: true, Seconds: elapsed.Seconds()})
				return true
			})
		}
		if len(left) > 0 && elapsed > limit {
			for _, name := range left {
				d.results = append(d.results, FaultView{Agent: name, PID: v.pid, Fault: fault, Seconds: elapsed.Seconds()})
			}
			return errors.Join(cmdutil.WithHint(fmt.Errorf("%s did not resume within %s after process %d was %s", abridge(left), limit, v.pid, fault),
				"%s and %s show what the agent is waiting for",
				hawser.Suggest("hawser agent claims", left[:1]).InText(), hawser.Suggest("hawser agent health", left[:1]).InText()), err)
		}
		if !async.Sleep(ctx, drillPollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// progress is an agent's progress as the cluster sees it.
type progress struct {
	version  uint64
	instance string // the instance that owns the agent, if it sends health reports
	steps    uint64
	waits    bool // whether the agent is waiting for a message
	age      time.Duration
}

// resumed reports whether the agent has made progress since the earlier sample in before. The
// argument elapsed is the time since the fault.
func (p progress) resumed(before progress, elapsed time.Duration) bool {
	if p.version > before.version {
		return true
	}
	isNew := p.instance != "" && p.age < elapsed
	return isNew && (p.waits || p.instance != before.instance && p.steps > 0 || p.instance == before.instance && p.steps > before.steps)
}

// readProgress returns the progress of each agent.
func (d *drill) readProgress() (map[string]progress, error) {
	pulses := map[string]progress{}
	err := d.call(func(ctx context.Context) error {
		for a, err := range d.conn.Agents(ctx, d.prefix) {
			if err != nil {
				return err
			}
			pulses[a.ID.Name] = progress{version: a.Head}
		}
		for h, err := range d.conn.Health(ctx, d.prefix) {
			if err != nil {
				return err
			}
			if h.Token != 0 {
				now := pulses[h.Agent.Name]
				now.instance, now.steps, now.waits, now.age = h.Instance, h.Report.Steps, h.Report.Waiting, h.Age
				pulses[h.Agent.Name] = now
			}
		}
		return nil
	})
	return pulses, err
}

// report prints the faults and their outcomes.
func (d *drill) report(asJSON bool) error {
	if asJSON {
		return d.WriteJSON(append([]FaultView{}, d.results...))
	}
	if len(d.results) == 0 {
		return nil
	}
	t := cmdutil.NewTable("AGENT", "PROCESS", "WAS", "RESUMED AFTER")
	for _, w := range d.results {
		after := fmt.Sprintf("%.1f s", w.Seconds)
		if !w.WentOn {
			after = fmt.Sprintf("not within %.0f s", w.Seconds)
		}
		t.Add(cmdutil.Escape(w.Agent), fmt.Sprint(w.PID), w.Fault, after)
	}
	return t.Write(d.Stdout)
}
