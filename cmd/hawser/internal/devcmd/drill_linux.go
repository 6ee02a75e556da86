// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// findTargets returns the local processes that own agents. It considers the commands under "hawser
// agent run" and the PIDs that the user has named. The argument owners maps each agent of the
// namespace to its owning instance.
func findTargets(namespace string, owners map[string]string, named []int) (targets []target) {
	parents := parents()
	spared := ancestry(parents, os.Getpid())
	host, _ := os.Hostname() // if this fails, the empty host name matches no instance name
	for pid, parent := range parents {
		if slices.Contains(spared, pid) {
			continue
		}
		v := target{pid: pid, command: strings.Join(procfs.Arguments(pid), " ")}
		env := procfs.Environ(pid)
		instance := env[cmdutil.EnvInstance]
		switch {
		case slices.Contains(named, pid):
			for name, owner := range owners {
				if owner == instance || strings.HasPrefix(owner, fmt.Sprintf("%s-%d-", host, pid)) {
					v.agents = append(v.agents, name)
				}
			}
		case isAgentRun(procfs.Arguments(parent)) && !slices.Contains(spared, parent):
			name, ok := strings.CutPrefix(env[cmdutil.EnvAgent], namespace+"/")
			if owner := owners[name]; ok && owner != "" && owner == instance {
				v.agents, v.holder = []string{name}, parent
			}
		}
		if len(v.agents) > 0 {
			slices.Sort(v.agents)
			targets = append(targets, v)
		}
	}
	return targets
}

// isAgentRun reports whether arguments are those of "hawser agent run".
func isAgentRun(arguments []string) bool {
	for i := 2; i < len(arguments); i++ {
		if arguments[i-1] == "agent" && arguments[i] == "run" {
			return strings.HasPrefix(filepath.Base(arguments[0]), "hawser")
		}
	}
	return false
}

// parents maps the PID of each running process to the PID of its parent.
func parents() map[int]int {
	parents := map[int]int{}
	for p := range procfs.Processes() {
		if p.Runs() {
			parents[p.ID] = p.Parent
		}
	}
	return parents
}

// ancestry returns pid and the PIDs of its ancestors.
func ancestry(parents map[int]int, pid int) (line []int) {
	for ; pid > 0 && !slices.Contains(line, pid); pid = parents[pid] {
		line = append(line, pid)
	}
	return line
}

// signalTarget sends a signal to a process. It compares the command line first, because the PID may
// have been reused.
func signalTarget(pid int, command string, s syscall.Signal) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	defer func() { _ = process.Release() }()
	if strings.Join(procfs.Arguments(pid), " ") != command {
		return os.ErrProcessDone
	}
	return process.Signal(s)
}

func killTarget(v target) error {
	if err := signalTarget(v.pid, v.command, syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill process %d: %w", v.pid, err)
	}
	return nil
}

// freezeTarget suspends a process. If the process runs under "hawser agent run", freezeTarget
// suspends that hawser process and all of its descendants. The returned thaw function resumes the
// processes, and is idempotent.
func freezeTarget(v target) (thaw func(), err error) {
	var stopped []*os.Process
	thaw = sync.OnceFunc(func() {
		for _, p := range stopped {
			_ = p.Signal(syscall.SIGCONT) // the process may have been killed
			_ = p.Release()
		}
	})
	stop := func(pid int) error {
		process, err := os.FindProcess(pid)
		if err != nil {
			return err
		}
		if err := process.Signal(syscall.SIGSTOP); err != nil {
			_ = process.Release()
			return err
		}
		stopped = append(stopped, process)
		return nil
	}
	if v.holder == 0 {
		err = stop(v.pid)
	} else if err = stop(v.holder); err == nil {
		parents := parents()
		for pid := range parents {
			if pid != v.holder && slices.Contains(ancestry(parents, pid), v.holder) {
				_ = stop(pid) // the process may have just exited
			}
		}
	}
	if err != nil {
		thaw()
		return nil, fmt.Errorf("freeze process %d: %w", v.pid, err)
	}
	return thaw, nil
}
