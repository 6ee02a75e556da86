// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/queue"
)

// A workflow without a worker has one signal, whether a single run or a recurring series of runs is
// due. The signal survives an election, and ends when a worker takes the workflow's lock.
func TestFinder_WorkflowWithoutWorker(t *testing.T) {
	const text = ` worker-missing: no worker knows the workflow "shop:order", so its runs wait`
	l := newTestLeader(t)
	l.hold(hawser.ResourceLock, "runs/workflows/v3:jobs:known")
	l.save("runs/queued", "run=open", "workflow=v3:jobs:known")
	l.save("runs/old", "run=open", "workflow=order")
	l.save("runs/daily", "hawser.queue=runs", "hawser.topic=v3:jobs:report", fmt.Sprint("hawser.wake=", l.now.Add(3*time.Hour).UnixMilli()))
	l.save("runs/b", "run=open", "workflow=v3:shop:order")
	l.after(time.Second, 0)
	l.save("runs/a", "run=open", "workflow=v3:shop:order")
	l.after(alert.Poll-queuePoll, 0)
	l.after(queuePoll, 1, "runs/b"+text)
	l.elect()
	l.after(time.Second, 1)
	l.after(alert.Poll, 1)

	l.save("runs/b", "run=done", "workflow=v3:shop:order")
	l.after(queuePoll, 1, "runs/a"+text)
	l.hold(hawser.ResourceLock, "runs/workflows/v3:shop:order")
	l.after(queuePoll, 0)

	l.after(3*time.Hour, 0)
	l.after(alert.Poll, 1, `runs/daily worker-missing: no worker knows the workflow "jobs:report", so its runs wait`)
}

// A queue's prefix raises the signal for a missing worker only while none of the agents under the
// prefix is claimed.
func TestFinder_PrefixWithoutWorker(t *testing.T) {
	l := newTestLeader(t)
	l.save("chat/a", "hawser.queue=chat", "hawser.wake=0")
	l.save("chat/b", "hawser.queue=chat", "hawser.wake=0")
	l.after(time.Second, 0)
	l.after(alert.Poll, 1, `chat/a worker-missing: no worker serves the prefix "chat", so its due agents wait`)
	l.hold(hawser.ResourceClaim, "chat/a")
	l.after(queuePoll, 0)
	l.after(alert.Poll, 0)
}

// Each topic of a job queue has its own workers, so a claim in one topic does not hide that another
// topic has no worker. The topics of any other prefix share their workers.
func TestFinder_TopicWithoutWorker(t *testing.T) {
	l := newTestLeader(t)
	l.apply(&queue.Serve{Prefix: named("jobs"), WakeLabel: "due"})
	for _, prefix := range []string{"graphs", "jobs"} {
		l.save(prefix+"/a", "hawser.queue="+prefix, "hawser.topic=v1", "hawser.wake=0")
		l.save(prefix+"/b", "hawser.queue="+prefix, "hawser.topic=v2", "hawser.wake=0")
		l.save(prefix+"/c", "hawser.queue="+prefix, "hawser.topic=v2", "hawser.wake=0")
		l.hold(hawser.ResourceClaim, prefix+"/b")
	}
	l.after(time.Second, 0)
	l.after(alert.Poll, 1, `jobs/a worker-missing: no worker serves the topic "v1" of the prefix "jobs", so its due agents wait`)
}

// The Finder schedules no check for an agent that is in a queue, and does not scan all agents again
// while the state is unchanged.
func TestFinder_IgnoresSleepingAgents(t *testing.T) {
	l := newTestLeader(t)
	l.save("runs/sleeps", "run=sleeping", "workflow=v3:a:b", fmt.Sprint("wake=", l.now.Add(90*time.Minute).Unix()))
	l.hold(hawser.ResourceLock, "runs/workflows/v3:a:b")
	l.save("runs/queued", "run=open", "workflow=v3:a:b")
	l.after(time.Second, 0)
	first := l.term.sweep.next
	if l.after(sweepInterval, 0); len(l.term.later) > 0 || !l.term.sweep.next.Equal(first) {
		t.Errorf("scheduled checks %v and sweep %+v", l.term.later, l.term.sweep)
	}
	l.save("other")
	if l.after(time.Second, 0); l.term.sweep.next.Equal(first) {
		t.Error("no sweep after a change")
	}
}
