// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Queues is a workload of agents that run only when they are due. Every client serves the agents with
// [agent.Serve], starts jobs, and sends messages that create or wake a few shared agents.
//
// A job wakes, creates two children by message, waits for both replies, sleeps, and finishes. Most
// jobs have a limit. Each step of a job has only one cause, so no later event hides a lost wake-up.
// The shared agents mix messages with timers. Tenants add backlogs of tasks, whose limits change.
type Queues struct {
	recorder *history.Recorder
	site     Site
}

// QueuesName is the name of the workload [Queues].
const QueuesName = "queues"

// DrainTime is the max time in which a healthy cluster must run all due agents at the end of a run. It
// allows for the longest retry delay of [agent.Serve], which is a minute.
const DrainTime = 2 * time.Minute

const (
	sharedAgents, childrenPerJob = 2, 2
	// maxBacklog is the number of pending agents at which clients stop starting jobs.
	maxBacklog = 12
	// maxFailingEpoch is the last epoch in which steps fail on purpose. It bounds the retry delays.
	maxFailingEpoch = 4
	// jobsPerSurge is the average number of jobs that a client starts for each call of startTenants.
	jobsPerSurge = 4

	// These labels record the cause of a step, the message that it consumed, and the recipients and
	// payloads of the messages that it sent.
	labelCause, labelConsumed, labelRecipients, labelSent = "cause", "consumed", "recipients", "sent"
	// labelSentAt holds the cluster time of the consumed message, in Unix nanoseconds.
	labelSentAt = "sent-at"
)

// jobLimits lists the limits that jobs choose from.
var jobLimits = []limit{{}, {Key: "one", Concurrency: 1}, {Key: "two", Concurrency: 2}, {Key: "rate", Interval: 150 * time.Millisecond}}

// job is the state of a job or of a task. The other agents have no state.
type job struct {
	IsStarted bool
	Replies   int
	Task      *task `json:",omitempty"`
}

// Name implements Workload.
func (*Queues) Name() string { return QueuesName }

// Prepare implements Workload.
func (*Queues) Prepare(ctx context.Context, conn *client.Client) error {
	return keepAll(ctx, conn, QueuesName)
}

// Run implements Workload.
func (q *Queues) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var worker sync.WaitGroup
	defer worker.Wait()
	restarts := rand.New(rand.NewPCG(rng.Uint64(), 1))
	worker.Go(func() {
		for ; ctx.Err() == nil; pause(ctx, restarts, 100*time.Millisecond) {
			serving, cancel := context.WithTimeout(ctx, time.Duration(restarts.Int64N(int64(30*time.Second))))
			ttl := hawser.MinTTL + time.Duration(restarts.Int64N(int64(1500*time.Millisecond)))
			_ = q.serve(serving, id, conn, 1+restarts.IntN(4), ttl) // Finish reports permanent errors
			cancel()
		}
	})
	sender := conn.Sender()
	for ; ctx.Err() == nil; pause(ctx, rng, 250*time.Millisecond) {
		switch {
		case rng.IntN(2) == 0:
			q.send(ctx, id, sender, fmt.Sprint(QueuesName, "/shared-", rng.IntN(sharedAgents)))
		case isBehind(ctx, conn):
		case rng.IntN(1+jobsPerSurge) == 0:
			q.startTenants(ctx, id, conn, rng)
		default:
			q.enqueue(ctx, id, conn, fmt.Sprintf("%s/job-%d-%d", QueuesName, id, q.recorder.Next()), 0, nil, oneOf(rng, jobLimits...))
		}
	}
}

// isBehind reports whether many agents are waiting, or the cluster does not respond.
func isBehind(ctx context.Context, conn *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	queues, err := conn.Queues(ctx, QueuesName)
	return err != nil || slices.ContainsFunc(queues, func(q hawser.Queue) bool { return q.Due+q.Limited+q.Running >= maxBacklog })
}

func (q *Queues) send(ctx context.Context, id int, sender *client.Sender, to string) {
	of := history.Op{Client: id, Kind: history.Send, Agent: to, Value: fmt.Sprintf("m%d-%d", id, q.recorder.Next())}
	record(ctx, q.recorder, of, func(ctx context.Context, op *history.Op) error {
		sent, err := sender.Send(ctx, to, []byte(op.Value), client.CreateRecipient())
		op.Version, op.Revision = sent.Number, uint64(sent.Revision)
		return err
	})
}

// enqueue saves an agent whose newest version is head, makes it due at once, and reports whether the save
// was acknowledged.
func (q *Queues) enqueue(ctx context.Context, id int, conn *client.Client, name string, head uint64, state []byte, l limit) bool {
	op := history.Op{Client: id, Kind: history.Save, Agent: name, Value: fmt.Sprint(name, "@", head+1), Key: l.Key}
	return write(ctx, q.recorder, op, func(ctx context.Context) (hawser.Version, error) {
		return conn.Agent(name).Save(ctx, state, client.ExpectVersion(head), client.WakeAt(QueuesName, time.Time{}), l.labels())
	}).Outcome == history.OK
}

// serve runs due agents until ctx is done.
func (q *Queues) serve(ctx context.Context, id int, conn *client.Client, concurrency int, ttl time.Duration) error {
	var deployed sync.WaitGroup
	defer deployed.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deployed.Go(func() { q.serveDeployed(ctx, id, conn, concurrency, ttl) })
	s := agent.Service[job]{
		Prefix: QueuesName, Concurrency: concurrency,
		Config: agent.Config[job]{TTL: ttl, Grace: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)},
	}
	return agent.Serve(ctx, conn, s, func(ctx context.Context, t *agent.Turn[job]) error {
		claim := t.Claim()
		name := claim.Agent().ID().Name
		if t.Version() == claim.Head().Number { // record the ownership only in the claim's first step
			defer own(ctx, q.recorder, id, name, claim)()
		}
		if err := stepOf(ctx, name, t); err != nil {
			return err
		}
		if !async.Sleep(ctx, rand.N(100*time.Millisecond)) {
			return ctx.Err()
		}
		if epochOf(claim) <= maxFailingEpoch && rand.N(12) == 0 {
			return errOnPurpose
		}
		return nil
	})
}

// stepOf runs one step of any agent of the queues workload: a job, a job's child, a task, or an agent
// that all clients send to. It records the step's cause and messages in the labels of the save.
func stepOf(ctx context.Context, name string, t *agent.Turn[job]) error {
	if t.Woke() {
		switch t.With(client.Label(labelCause, check.CauseWake)); {
		case isShared(name):
			return nil
		case t.State.Task != nil:
			return t.State.Task.step(ctx)
		case t.State.IsStarted:
			return agent.Done
		}
		t.State.IsStarted = true
		var children []string
		for i := range childrenPerJob {
			children = append(children, fmt.Sprint(name, "/child-", i))
			t.Send(children[i], []byte(children[i]), client.CreateRecipient())
		}
		t.With(client.Label(labelRecipients, strings.Join(children, " ")), client.Label(labelSent, strings.Join(children, " ")))
		return nil
	}
	t.With(client.Label(labelCause, check.CauseMessage))
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	t.With(client.Label(labelConsumed, string(m.Payload)), client.Label(labelSentAt, fmt.Sprint(m.SentAt.UnixNano())))
	switch parent, _, isChild := strings.Cut(name, "/child-"); {
	case isChild: // a child never finishes, so that a duplicate start message would create a visible version
		reply := "reply-of-" + name
		t.Send(parent, []byte(reply))
		t.With(client.Label(labelRecipients, parent), client.Label(labelSent, reply))
	case isShared(name):
		if rand.N(2) == 0 {
			t.SleepFor(rand.N(time.Second))
		}
	case t.State.IsStarted:
		if t.State.Replies++; t.State.Replies == childrenPerJob {
			t.SleepFor(time.Duration(rand.N(3)) * rand.N(time.Second))
		}
	}
	return nil
}

// isShared reports whether all clients send messages to the named agent.
func isShared(name string) bool { return strings.Contains(name, "/shared-") }

// Finish implements Finisher. It serves the agents until none has work left, or for [DrainTime]. It
// then records all of their versions.
func (q *Queues) Finish(ctx context.Context, conn *client.Client) error {
	serving, stop := context.WithTimeout(ctx, DrainTime)
	var worker sync.WaitGroup
	var serveErr error
	worker.Go(func() { serveErr = q.serve(serving, Harness, conn, 2*maxBacklog, hawser.DefaultTTL) })
	names, isIdle, err := listQueued(ctx, conn)
	for !isIdle && async.Sleep(serving, 500*time.Millisecond) {
		names, isIdle, err = listQueued(ctx, conn)
	}
	stop()
	if worker.Wait(); err != nil || serveErr != nil {
		return errors.Join(err, serveErr)
	}
	for _, name := range names {
		for v, err := range conn.Agent(name).Versions(ctx) {
			if err != nil {
				return err
			}
			q.recordStep(v)
			if err := q.recordLimit(v); err != nil {
				return err
			}
		}
	}
	return nil
}

// listQueued returns the names of the workload's agents, and reports whether all jobs and tasks have
// finished and the shared agents have neither messages nor timers. It does not rely on the index of due
// agents. Children are listed after their job, so the list contains the children of every finished job.
func listQueued(ctx context.Context, conn *client.Client) (names []string, isIdle bool, err error) {
	isIdle = true
	for a, err := range conn.Agents(ctx, QueuesName) {
		if err != nil {
			return nil, false, err
		}
		switch names = append(names, a.ID.Name); {
		case isShared(a.ID.Name):
			cp, err := conn.Agent(a.ID.Name).Restore(ctx)
			if err != nil {
				return nil, false, err
			}
			isIdle = isIdle && len(cp.Messages) == 0 && cp.Version.Labels[hawser.LabelWake] == ""
		case !strings.Contains(a.ID.Name, "/child-"):
			isIdle = isIdle && a.Version != nil && client.Finished(*a.Version)
		}
	}
	return names, isIdle, nil
}

func (q *Queues) recordStep(v hawser.Version) {
	op := history.Op{
		Client: Harness, Kind: history.Step, Agent: v.Agent.Name, Version: v.Number, Epoch: v.Epoch, Machine: v.CreatedAt.UnixNano(),
		Reason: v.Labels[labelCause], Value: v.Labels[labelConsumed],
		Agents: strings.Fields(v.Labels[labelRecipients]), Values: strings.Fields(v.Labels[labelSent]), Outcome: history.OK,
	}
	if wake, err := strconv.ParseUint(v.Labels[hawser.LabelWake], 10, 64); err == nil {
		op.Number = max(wake, 1)
	}
	if sent, err := strconv.ParseInt(v.Labels[labelSentAt], 10, 64); err == nil {
		op.Sent = sent
	}
	q.recorder.Record(op)
}

// Check implements Workload.
func (q *Queues) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.WakeUps(ops), check.Limits(ops, q.site.Hold), check.Fencing(ops, final)}
}
