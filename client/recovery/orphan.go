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
)

// envSupervisor is what a process has in its environment, and hands down to whatever it
// starts: who supervises it. By that its supervisor, started again after a crash, finds it.
const envSupervisor = "HAWSER_SUPERVISOR"

// guardian names a process that supervises others, and the cluster of its agents. A process
// id is given again when its process has ended, and means something else in another
// container: the time of the start tells the one, the namespace the other.
type guardian struct {
	cluster, namespace string
	id                 int
	started            string // in ticks since the machine's start
}

// thisGuardian returns that of this process, "" where the system does not tell, as on others
// than Linux, or if the cluster is not known.
func thisGuardian(cluster string) string {
	namespace, err := os.Readlink("/proc/self/ns/pid")
	self, found := procfs.FindProcess(os.Getpid())
	if err != nil || !found || cluster == "" {
		return ""
	}
	return strings.Join([]string{cluster, strings.Trim(namespace, "pid:[]"), strconv.Itoa(self.ID), self.Started}, "/")
}

func parseGuardian(text string) (g guardian, ok bool) {
	parts := strings.Split(text, "/")
	if len(parts) != 4 {
		return g, false
	}
	id, err := strconv.Atoi(parts[2])
	return guardian{parts[0], parts[1], id, parts[3]}, err == nil
}

// hasDied reports whether the very process has ended.
func (g guardian) hasDied() bool {
	p, found := procfs.FindProcess(g.id)
	return !found || !p.Runs() || p.Started != g.started
}

// orphan is a process that was left by a supervisor that has died.
type orphan struct {
	process  *os.Process
	instance string
}

// orphansOf returns those of an agent, whose supervisors have served the same cluster as this
// process does.
func orphansOf(agent, self string) (list []orphan) {
	me, ok := parseGuardian(self)
	if !ok {
		return nil
	}
	own := procfs.Environ(os.Getpid())[envSupervisor] // this process may be one itself
	for p := range procfs.Processes() {
		// Found before its environment is read, it cannot be another one of the same id.
		process, err := os.FindProcess(p.ID)
		if err != nil {
			continue
		}
		env := procfs.Environ(p.ID)
		g, ok := parseGuardian(env[envSupervisor])
		if ok && env[EnvAgent] == agent && env[envSupervisor] != own && g.cluster == me.cluster && g.namespace == me.namespace && g.hasDied() {
			list = append(list, orphan{process, env[EnvInstance]})
			continue
		}
		_ = process.Release()
	}
	return list
}

// succeed takes the place of a supervisor of the agent that has died.
func (c *Child) succeed(ctx context.Context) {
	asking, cancel := context.WithTimeout(ctx, recordTime)
	defer cancel()
	status, err := c.Client.Cluster().Status(asking)
	if err != nil {
		return // then no process gets its agent either
	}
	c.guardian = thisGuardian(status.ClusterID)
	c.endOrphans(ctx)
}

// endOrphans ends what a supervisor of the agent has left that died: nobody looks after it, and
// it may own the agent. It gets the grace of any other process.
func (c *Child) endOrphans(ctx context.Context) {
	const look = 20 * time.Millisecond
	asked := map[int]bool{}
	instances := map[string]bool{}
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < 2*c.Grace; async.Sleep(ctx, look) {
		orphans := orphansOf(c.Agent, c.guardian)
		if len(orphans) == 0 {
			break
		}
		for _, o := range orphans {
			instances[o.instance] = true
			if time.Since(began) >= c.Grace {
				_ = o.process.Kill()
			} else if !asked[o.process.Pid] {
				asked[o.process.Pid] = true
				tellToEnd(o.process)
			}
			_ = o.process.Release()
		}
	}
	for instance := range instances {
		c.bury(ctx, instance)
	}
}
