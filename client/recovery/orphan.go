// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/proc/procgroup"
)

// envSupervisor is the environment variable that identifies a process's supervisor. All descendants
// inherit it, so a supervisor that restarts after a crash can find them.
const envSupervisor = "HAWSER_SUPERVISOR"

// supervisorID identifies a supervisor process and the cluster of its agents. A PID alone is not
// enough. The start time detects a reused PID, and the PID namespace distinguishes containers.
type supervisorID struct {
	cluster, namespace string
	id                 int
	started            string // in clock ticks since boot
}

// ownSupervisorID returns the supervisor ID of this process. It returns "" if the cluster is
// unknown or if the operating system does not provide the required information. Only Linux provides
// it.
func ownSupervisorID(cluster string) string {
	namespace, err := os.Readlink("/proc/self/ns/pid")
	self, found := procfs.FindProcess(os.Getpid())
	if err != nil || !found || cluster == "" {
		return ""
	}
	return strings.Join([]string{cluster, strings.Trim(namespace, "pid:[]"), strconv.Itoa(self.ID), self.Started}, "/")
}

func parseSupervisorID(text string) (g supervisorID, ok bool) {
	parts := strings.Split(text, "/")
	if len(parts) != 4 {
		return g, false
	}
	id, err := strconv.Atoi(parts[2])
	return supervisorID{parts[0], parts[1], id, parts[3]}, err == nil
}

// hasDied reports whether the process has exited, even if its PID was reused.
func (g supervisorID) hasDied() bool {
	p, found := procfs.FindProcess(g.id)
	return !found || !p.Runs() || p.Started != g.started
}

// orphan is a process whose supervisor has died.
type orphan struct {
	process  *os.Process
	instance string
}

// orphansOf returns the agent's orphans whose supervisors used the same cluster as this process.
func orphansOf(agent, self string) (list []orphan) {
	me, ok := parseSupervisorID(self)
	if !ok {
		return nil
	}
	own := procfs.Environ(os.Getpid())[envSupervisor] // this process may itself have inherited a dead supervisor's ID in its environment
	for p := range procfs.Processes() {
		// Get the process handle before reading the environment, so that the handle cannot refer to
		// a later process with the same PID.
		process, err := os.FindProcess(p.ID)
		if err != nil {
			continue
		}
		env := procfs.Environ(p.ID)
		g, ok := parseSupervisorID(env[envSupervisor])
		if ok && env[EnvAgent] == agent && env[envSupervisor] != own && g.cluster == me.cluster && g.namespace == me.namespace && g.hasDied() {
			list = append(list, orphan{process, env[EnvInstance]})
			continue
		}
		_ = process.Release()
	}
	return list
}

// takeOver sets this supervisor's ID and stops the processes that a dead supervisor of the agent
// left behind.
func (c *Child) takeOver(ctx context.Context) {
	asking, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	status, err := c.Client.Cluster().Status(asking)
	if err != nil {
		return // skip the cleanup: orphans cannot claim the agent while the cluster is unreachable
	}
	c.supervisorID = ownSupervisorID(status.ClusterID)
	c.endOrphans(ctx)
}

// endOrphans stops the processes that dead supervisors of the agent left behind, because those
// processes are unsupervised and may own the agent. Each process gets the usual grace period.
//
// Adopting an orphan is impossible, because only its parent receives its exit code and standard
// error. PR_SET_PDEATHSIG would stop the agent even if no supervisor returns, and would miss the
// orphan's children. A process that has cleared its environment is not found.
func (c *Child) endOrphans(ctx context.Context) {
	const interval = 20 * time.Millisecond
	asked := map[int]bool{}
	instances := map[string]bool{}
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < 2*c.Grace; async.Sleep(ctx, interval) {
		orphans := orphansOf(c.Agent, c.supervisorID)
		if len(orphans) == 0 {
			break
		}
		for _, o := range orphans {
			instances[o.instance] = true
			if time.Since(began) >= c.Grace {
				_ = o.process.Kill()
			} else if !asked[o.process.Pid] {
				asked[o.process.Pid] = true
				terminate(procgroup.Single(o.process))
			}
			_ = o.process.Release()
		}
	}
	for instance := range instances {
		c.releaseDead(ctx, instance)
	}
}
