// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
)

const (
	// labelDue is the wake label that the job queues of the TypeScript package register. No call lists
	// the wake labels of served prefixes.
	labelDue = "due"
	// never is the wake time of an agent that has none: the year 2200, in Unix milliseconds.
	never = 7_258_118_400_000
)

// schedule predicts when the cluster hands an agent to a worker. It follows the rules of fsm/queue,
// which a client must not import.
type schedule struct {
	// wake is in Unix milliseconds.
	wake int64
	// listens is set if a message makes the agent due.
	listens bool
	// isRun is set for a durable run, which records its steps in its state instead of its journal.
	isRun      bool
	isFinished bool
}

// IsRun reports whether v is a version of a durable run, and workers execute it under this name.
func IsRun(name string, v hawser.Version) bool {
	return strings.HasPrefix(name, "runs/") && v.Labels["run"] != "" && v.Labels["workflow"] != ""
}

// HasWakeTime reports whether a save with these labels gives an agent a wake time, if its name is served.
func HasWakeTime(name string, labels map[string]string) bool {
	return scheduleOf(name, hawser.Version{Labels: labels}, true).wake != never
}

// scheduleOf returns the schedule of an agent whose newest version is head.
func scheduleOf(name string, head hawser.Version, isServed bool) schedule {
	labels := head.Labels
	queue := strings.TrimSuffix(labels[hawser.LabelQueue], "/")
	isQueued := queue != "" && thread.IsBelow(name, queue)
	isRun := IsRun(name, head) && !isQueued
	listens := labels[hawser.LabelListen] != "false"
	switch {
	case client.Finished(head) && !needsCleanup(labels):
		return schedule{wake: never, isRun: isRun, isFinished: true}
	case isRun:
		return scheduleOfRun(labels)
	case isQueued && labels[hawser.LabelLease] != "":
		if head.Origin.IsZero() {
			return schedule{wake: 0}
		}
	case isQueued:
		return schedule{wake: parseWake(labels[hawser.LabelWake], 1), listens: listens}
	case isServed:
		return schedule{wake: parseWake(cmp.Or(labels[hawser.LabelWake], labels[labelDue]), 1), listens: listens}
	case queue == "": // in a new cluster, a worker may register the prefix later
		return schedule{wake: parseWake(labels[hawser.LabelWake], 1)}
	}
	return schedule{wake: never}
}

func scheduleOfRun(labels map[string]string) schedule {
	s := schedule{wake: never, isRun: true, listens: labels[hawser.LabelListen] == "true"}
	switch status := labels["run"]; {
	case needsCleanup(labels) || status == "open":
		s.wake = 0
	case status == "done" || status == "cancelled":
		s.isFinished = !s.listens
	case status == "sleeping" || status == "waiting":
		s.wake = parseWake(labels["wake"], 1000)
		if s.wake == never && status == "waiting" && !strings.Contains(labels["workflow"], ":") {
			s.wake = 0 // a worker checks whether a run of release 0.1.0 waits for a change of code
		}
	}
	return s
}

// needsCleanup reports whether a cancelled run still needs a worker.
func needsCleanup(labels map[string]string) bool {
	hasCleanup := strings.HasPrefix(labels["workflow"], "v3:") || strings.HasPrefix(labels["workflow"], "v4:")
	return labels["run"] == "cancelled" && hasCleanup && labels["cleaned"] == ""
}

// parseWake converts a label to Unix milliseconds. millis is the label's unit.
func parseWake(text string, millis float64) int64 {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(n) {
		return never
	}
	return int64(min(max(n*millis, 0), never))
}
