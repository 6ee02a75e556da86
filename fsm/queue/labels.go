// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Runs is the prefix of the queues of durable runs.
const Runs = "runs"

// A durable run's topic is the name of its workflow, after a prefix for the run's storage format.
const (
	RunFormat3 = "v3:"
	RunFormat4 = "v4:" // the rules for this prefix are part of [table.Level5]
)

// These rules for labels are part of [table.Level4] and must not change.
const (
	// maxLabel is the max length of a topic, a limit key and the name of a wake label.
	maxLabel = 512
	// maxWakeMillis is the start of the year 2200. A later wake time means never.
	maxWakeMillis = 7_258_118_400_000
	// MaxDelay limits a postponement, and the period of a rate.
	MaxDelay = 366 * 24 * time.Hour
	// never is the wake time of an agent that has none. It is later than all other times.
	never = math.MaxInt64
)

// IsFinished reports whether a version marks its agent as finished. A fork or a rollback of one
// agent is never finished, because the agent is meant to run from it. A cancelled run is not finished
// until its cleanup has ended. level is the cluster's feature level.
func IsFinished(v *table.VersionRecord, level uint32) bool {
	return v.HasFinished() && !needsCleanup(v.Labels, level)
}

// rules holds the queue settings that an agent's labels specify.
type rules struct {
	prefix, topic string
	// wake is the agent's wake time in Unix nanoseconds, or the constant never.
	wake               int64
	listen, isFinished bool
	// hasLease is set if the agent becomes due when the lease in the field lease ends; see
	// [hawser.LabelLease].
	hasLease bool
	lease    hawser.LeaseID
}

// rulesOf returns the queue settings of an agent whose newest version is head. ok is false if the
// agent is in no queue.
func (x Index) rulesOf(id hawser.AgentID, head *table.VersionRecord) (r rules, ok bool, err error) {
	labels := head.Labels
	r = rules{isFinished: IsFinished(head, x.State.Level), listen: labels[hawser.LabelListen] != "false"}
	prefix := strings.TrimSuffix(labels[hawser.LabelQueue], "/")
	switch workflow := labels["workflow"]; {
	case prefix != "" && IsUnder(id.Name, prefix):
		r.prefix, r.wake = prefix, parseTime(labels[hawser.LabelWake], 1)
		if topic := labels[hawser.LabelTopic]; isKeyText(topic) {
			r.topic = topic
		}
		if labels[hawser.LabelLease] != "" {
			if r.lease, r.hasLease = head.RunLease(); !r.hasLease && !head.Origin.IsZero() {
				return r, false, nil
			}
		}
	case strings.HasPrefix(id.Name, Runs+"/") && labels["run"] != "" && isKeyText(workflow):
		r.prefix, r.topic, r.listen = Runs, workflow, labels[hawser.LabelListen] == "true"
		r.wake = runWake(labels, x.State.Level)
	default:
		s, err := x.servedAbove(id)
		if err != nil || s == nil {
			return r, false, err
		}
		wake, has := labels[hawser.LabelWake]
		if !has && s.wakeLabel != "" {
			wake = labels[s.wakeLabel]
		}
		r.prefix, r.wake = s.prefix, parseTime(wake, 1)
	}
	return r, true, nil
}

// runWake returns the wake time of a durable run in Unix nanoseconds. The run's label "wake" gives
// that time in seconds.
func runWake(labels map[string]string, level uint32) int64 {
	if needsCleanup(labels, level) {
		return 0
	}
	switch status := labels["run"]; status {
	case "open":
		return 0
	case "sleeping", "waiting":
		wake := parseTime(labels["wake"], 1000)
		if wake == never && status == "waiting" && !strings.Contains(labels["workflow"], ":") {
			return 0 // the run was started by release 0.1.0 and may be waiting for a code change, which only a worker can check
		}
		return wake
	}
	return never
}

// needsCleanup reports whether a cancelled run needs a worker for its cleanup.
func needsCleanup(labels map[string]string, level uint32) bool {
	_, isCleaned := labels["cleaned"]
	workflow := labels["workflow"]
	hasCleanup := strings.HasPrefix(workflow, RunFormat3) || level >= table.Level5 && strings.HasPrefix(workflow, RunFormat4)
	return labels["run"] == "cancelled" && hasCleanup && !isCleaned
}

// parseTime converts a decimal number to Unix nanoseconds, rounded up to a millisecond. millis is
// the number's unit. A missing or malformed number yields never.
func parseTime(text string, millis float64) int64 {
	if text == "" {
		return never
	}
	n, err := strconv.ParseFloat(text, 64)
	if n = math.Ceil(n * millis); err != nil || math.IsNaN(n) || n > maxWakeMillis {
		return never
	}
	return int64(max(n, 0)) * int64(time.Millisecond)
}

// bounds holds the concurrency limit and the rate limit that an agent's labels set.
type bounds struct {
	// concurrency is the max number of agents that may be claimed at once, or 0 for no limit.
	// interval is the min time between claims in nanoseconds, or 0 for no limit.
	concurrency uint64
	interval    int64
}

// Fields implements [table.Record].
func (b *bounds) Fields(f *table.Fields) {
	f.Uint(&b.concurrency)
	f.Int63(&b.interval)
}

// limitOf returns the key of the limit that an agent's labels name, with its concurrency and rate.
// The key is empty if the agent has no limit.
func limitOf(labels map[string]string) (key string, b bounds) {
	if key = labels[hawser.LabelLimit]; !isKeyText(key) {
		return "", b
	}
	return key, bounds{parseCount(labels[hawser.LabelConcurrency]), parseRate(labels[hawser.LabelRate])}
}

// parseRate returns the interval of a [hawser.LabelRate] in nanoseconds, or 0 for a malformed rate.
func parseRate(text string) int64 {
	count, period, _ := strings.Cut(text, "/")
	if n, ms := int64(parseCount(count)), int64(parseCount(period)); n > 0 && ms <= MaxDelay.Milliseconds() {
		return (ms*int64(time.Millisecond) + n - 1) / n
	}
	return 0
}

// parseCount returns 0 for a malformed number.
func parseCount(text string) uint64 {
	if text == "" {
		return 0
	}
	n, err := strconv.ParseUint(text, 10, 48)
	if err != nil {
		return 0
	}
	return n
}

// IsTopic reports whether s can be the topic of a queue.
func IsTopic(s string) bool { return s == "" || isKeyText(s) }

func isKeyText(s string) bool { return len(s) <= maxLabel && table.ValidPart(s) }

// IsUnder reports whether prefix is whole leading segments of name. The empty prefix matches all
// names.
func IsUnder(name, prefix string) bool {
	rest, ok := strings.CutPrefix(name, prefix)
	return ok && (prefix == "" || rest == "" || rest[0] == '/')
}
