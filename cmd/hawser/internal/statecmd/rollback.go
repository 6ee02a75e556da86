// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// RollbackCommand returns the "hawser state rollback" command.
func RollbackCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "append a new version with the content of an older version", ArgsUsage: "AGENT [VERSION]",
		Description: `Nothing is removed: the agent's head becomes a new version with the content of
the old one. The command rolls back only if the head has not changed since the command
started, or is the version in --expect-version. Instead of VERSION, --at chooses the
version that the agent had at a given time. A LangGraph thread is rolled back with its subgraphs.

An agent whose saves need a claim needs --force, unless it is served and idle. --force also undoes
the saves that follow the start of the command, and reports them afterwards. --expect-version still applies.

A rollback brings back a state, and does not undo work. Warnings name what happens again.
On a terminal, the command asks before finished work reopens.

Examples:
   hawser state rollback researcher-7 1 --dry-run
   hawser state rollback researcher-7 1
   hawser state rollback researcher-7 2 --force
   hawser state rollback researcher-7 --at 14:05`,
		Flags: []cli.Flag{
			cmdutil.AtFlag("roll back to the version that the agent had at this"),
			&cli.Uint64Flag{Name: cmdutil.FlagExpectVersion, Usage: "roll back only if the head is version `N`", DefaultText: "the head when the command starts"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "roll back even if a process owns the agent: its claim ends, and the next owner resumes from the new head"},
			&cli.StringFlag{Name: cmdutil.FlagRequestID, Usage: "retry the rollback that printed this request `ID`, with the same arguments"},
			&cli.BoolFlag{Name: cmdutil.FlagDryRun, Usage: "print what would happen, without changing anything"},
			cmdutil.YesFlag(),
		},
		Action: func(c *cli.Context) error {
			return cmdutil.WithCalls(c, "", func(conn *client.Client, call cmdutil.Caller) error { return rollback(env, c, conn, call) })
		},
	}
}

// rollbackPlan describes the rollback of one agent.
type rollbackPlan struct {
	conn      *client.Client
	agent     *client.Agent
	number    uint64
	condition thread.Condition
	// before describes the agent when the command starts. It is zero if a flag sets the condition.
	before hawser.Agent
	// isForcedOnHead is set by --force without --expect-version and --request-id.
	isForcedOnHead bool
}

// rollbackView is the JSON result of a rollback. In a dry run, it describes the older version.
type rollbackView struct {
	cmdutil.VersionView
	DryRun bool          `json:"dry_run"`
	Report rewind.Report `json:"report"`
}

func rollback(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller) error {
	p := rollbackPlan{conn: conn, agent: conn.Agent(c.Args().First())}
	if err := call(func(ctx context.Context) error { return p.parse(ctx, c) }); err != nil {
		return err
	}
	checker := cmdutil.Checker(c, conn)
	// The report contains any error, and the rollback itself may still succeed.
	report, _ := checker.Rollbacks(c.Context, []hawser.VersionRef{{Agent: p.agent.ID(), Number: p.number}})
	var v hawser.Version
	run := func(step func(context.Context) (hawser.Version, error)) error {
		return call(func(ctx context.Context) (err error) {
			v, err = step(ctx)
			return p.explain(err)
		})
	}
	isDryRun := c.Bool(cmdutil.FlagDryRun)
	asks := report.Repeats() && env.MayAsk(c) && !c.IsSet(cmdutil.FlagRequestID)
	if isDryRun || asks {
		if err := run(p.check); err != nil {
			return err
		}
		if err := env.ConfirmReport(c, report); err != nil {
			return err
		}
	}
	if isDryRun {
		warnAboutRestOfThread(env, conn, call, v.Agent.Name)
		return env.Result(c, rollbackView{cmdutil.NewVersionView(v), true, report}, "dry run: %s would return to version %d\n", cmdutil.Escape(v.Agent.String()), v.Number)
	}
	if err := run(p.apply); err != nil {
		return err
	}
	report.SetRollback(v.Agent.Namespace, v.Revision)
	var added rewind.Report
	if p.condition.Expect == nil {
		report, added = report.Update(checker.RecheckRollback(c.Context, p.before, p.number, v))
	}
	if p.isForcedOnHead {
		env.NoteLaterSaves(p.before, v)
	}
	if asks {
		env.PrintReport(added)
	} else {
		env.PrintReport(report)
	}
	warnAboutRestOfThread(env, conn, call, v.Agent.Name)
	return env.Result(c, rollbackView{cmdutil.NewVersionView(v), false, report}, "version %d of %s is version %d again: %d bytes, sha256 %s\n",
		v.Number, cmdutil.Escape(v.Agent.String()), p.number, v.Size, v.SHA256)
}

// parse completes the plan from the command line.
func (p *rollbackPlan) parse(ctx context.Context, c *cli.Context) (err error) {
	if p.number, err = p.selectVersion(ctx, c); err != nil {
		return err
	}
	p.condition.Force = c.Bool(cmdutil.FlagForce)
	switch {
	case c.IsSet(cmdutil.FlagRequestID) && c.IsSet(cmdutil.FlagExpectVersion):
		return cmdutil.UsageErrorf("--%s and --%s are mutually exclusive", cmdutil.FlagExpectVersion, cmdutil.FlagRequestID)
	case c.IsSet(cmdutil.FlagRequestID):
		id, err := cmdutil.ParseRequestID(c, hawser.RequestRollback)
		p.condition.Request = &id
		p.condition.Expect = id.Expect
		return err
	case c.IsSet(cmdutil.FlagExpectVersion):
		p.condition.Expect = new(c.Uint64(cmdutil.FlagExpectVersion))
		return nil
	}
	p.isForcedOnHead = p.condition.Force
	p.before, err = p.agent.Show(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	p.condition.Expect = new(uint64)
	if p.before.Version != nil {
		*p.condition.Expect = p.before.Version.Number
	}
	return nil
}

// expected returns the head that the rollback requires of an agent, or nil for none. A working owner
// would always move the head first, so --force expects none of an agent whose saves need a claim.
func (p *rollbackPlan) expected(info hawser.Agent) *uint64 {
	if p.isForcedOnHead && info.Fenced {
		return nil
	}
	return p.condition.Expect
}

// options returns the client's options for the plan's condition.
func (p *rollbackPlan) options() (options []client.WriteOption) {
	if p.condition.Force {
		options = append(options, client.Force())
	}
	switch {
	case p.condition.Request != nil:
		return append(options, client.WithRequestID(*p.condition.Request))
	case p.condition.Expect != nil:
		return append(options, client.ExpectVersion(*p.condition.Expect))
	}
	return append(options, client.Overwrite())
}

func (p *rollbackPlan) selectVersion(ctx context.Context, c *cli.Context) (uint64, error) {
	at, err := cmdutil.AtFromFlag(ctx, c, p.conn)
	switch {
	case err != nil:
		return 0, err
	case at.IsZero() == (c.NArg() < 2):
		return 0, cmdutil.UsageErrorf("specify either a version number or --%s", cmdutil.FlagAt)
	case at.IsZero():
		return versionArgument(c, 1)
	}
	v, err := p.agent.VersionAt(ctx, at)
	return v.Number, err
}

// check returns the older version, or the error that it predicts for apply.
func (p *rollbackPlan) check(ctx context.Context) (hawser.Version, error) {
	v, err := p.agent.ShowVersion(ctx, p.number)
	if err != nil {
		return v, err
	}
	info, err := p.agent.Show(ctx)
	switch expect := p.expected(info); {
	case err != nil:
		return v, err
	case info.Fenced && !p.condition.Force && !isIdleInQueue(ctx, p.conn, info):
		return v, &hawser.FencedError{Agent: info.ID, Epoch: info.Epoch, Owner: info.Owner}
	case expect != nil && (info.Version == nil || info.Version.Number != *expect):
		return v, hawser.Errorf(hawser.CodeConflict, "rollback", info.ID.String(), "the head is not version %d", *expect)
	}
	return v, nil
}

func (p *rollbackPlan) apply(ctx context.Context) (v hawser.Version, err error) {
	if p.isForcedOnHead { // read again, because a worker may have claimed the agent during the question
		info, err := p.agent.Show(ctx)
		if err != nil && !errors.Is(err, hawser.ErrNotFound) {
			return v, err
		}
		p.condition.Expect = p.expected(info)
	}
	err = thread.Rollback(ctx, p.conn, p.agent.ID().Name, p.number, p.condition, func() (err error) {
		v, err = p.agent.Rollback(ctx, p.number, p.options()...)
		if errors.Is(err, hawser.ErrFenced) && !p.condition.Force {
			v, err = p.applyIfIdle(ctx, err)
		}
		return err
	})
	return v, err
}

// applyIfIdle rolls back an idle served agent under a claim of its own, so that it interrupts no step. For any
// other agent it returns fenced, the error of the attempt without a claim.
func (p *rollbackPlan) applyIfIdle(ctx context.Context, fenced error) (hawser.Version, error) {
	info, err := p.agent.Show(ctx)
	if err != nil || !isIdleInQueue(ctx, p.conn, info) {
		return hawser.Version{}, fenced
	}
	claim, err := p.agent.Claim(ctx, client.NoWait())
	if errors.Is(err, hawser.ErrBusy) {
		return hawser.Version{}, fenced
	}
	if err != nil {
		return hawser.Version{}, err
	}
	defer func() { _ = claim.Release(ctx) }() // if the release fails, the claim expires
	return claim.Rollback(ctx, p.number, p.options()...)
}

// isIdleInQueue reports whether an agent is under a served prefix and has no owner. That is the normal state of
// such an agent, whereas any other fenced agent may be between two owners.
func isIdleInQueue(ctx context.Context, conn *client.Client, info hawser.Agent) bool {
	if info.Owner != "" {
		return false
	}
	name := info.ID.Name
	first, _, _ := strings.Cut(name, "/")
	queues, err := conn.Queues(ctx, first)
	return err == nil && slices.ContainsFunc(queues, func(q hawser.Queue) bool {
		return q.Served && strings.HasPrefix(name+"/", q.Prefix+"/")
	})
}

func (p *rollbackPlan) explain(err error) error {
	switch {
	case errors.Is(err, hawser.ErrFenced):
		return cmdutil.WithHint(err, "--%s ends the claim: the next owner resumes from the old version", cmdutil.FlagForce)
	case errors.Is(err, hawser.ErrConflict) && p.before.Fenced && !p.condition.Force: // a served agent may win every retry
		return cmdutil.WithHint(err, "the agent has worked in the meantime; --%s also undoes that work", cmdutil.FlagForce)
	case errors.Is(err, hawser.ErrConflict):
		return cmdutil.WithHint(err, "another writer has saved in the meantime; check the new head before you retry")
	}
	return err
}

// warnAboutRestOfThread warns if a rollback changes only a part of a thread.
func warnAboutRestOfThread(env *cmdutil.Env, conn *client.Client, call cmdutil.Caller, name string) {
	var members []thread.Member
	_ = call(func(ctx context.Context) (err error) { // the warning is optional
		members, err = thread.Members(ctx, conn, name)
		return err
	})
	rest := thread.Names(slices.DeleteFunc(thread.Live(members), func(m thread.Member) bool { return m.IsRolledBackWith(name) }))
	if len(rest) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: warning: the rollback covers only a part of a thread, which also has these agents: %s\n", cmdutil.Escape(thread.List(rest)))
	}
}
