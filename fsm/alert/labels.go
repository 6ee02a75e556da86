// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/layout"
)

const (
	// Runs is the name prefix of durable runs.
	Runs = "runs/"
	// Workers is the name prefix of the locks by which workers announce themselves. A worker holds
	// one such lock for each workflow that it can run.
	Workers = Runs + "workflows/"
	// Records is the name prefix under which supervisors store their records of agents.
	Records = layout.RecordPrefix
	// HangAfter is the time without progress after which a run counts as hung.
	HangAfter = 10 * time.Minute
	// lineLength is the maximum length of a message excerpt. lockLength is the maximum length of
	// the workflow name within a lock name.
	lineLength, lockLength = 200, 400
	// labelDeclined accompanies [hawser.LabelCrashed]. It holds the reason why a LangGraph saver
	// cannot resume a run.
	labelDeclined = "hawser.declined"
)

// Labels are the labels of an agent's newest version. For a durable run, the Python package sets
// the labels.
type Labels map[string]string

// Question reports whether the agent is asking a person a question. It also returns the question's
// text if the labels contain it.
func (l Labels) Question(name string) (text string, asks bool) {
	if text, asks = l[hawser.LabelAsks]; asks || !strings.HasPrefix(name, Runs) || l["run"] != "waiting" {
		return text, asks
	}
	return l["question"], true
}

// IsQuarantine reports whether the labels of a supervisor's record put its agent in quarantine.
func (l Labels) IsQuarantine() bool { return layout.IsQuarantine(l) }

// CrashText returns the description of an agent that is no longer resumed, or "" if head is
// not the version of such an agent. A rollback or a fork of such a version does not count.
func CrashText(head *table.VersionRecord) string {
	label := head.Labels[hawser.LabelCrashed]
	if label == "" || !head.Origin.IsZero() {
		return ""
	}
	crashes, err := strconv.ParseUint(label, 10, 32)
	if err != nil {
		return ""
	}
	if reason := Excerpt([]byte(head.Labels[labelDeclined])); reason != "" {
		return Clip("its run is not resumed: " + reason)
	}
	return fmt.Sprintf("its process died %d times at the same step, so it is no longer resumed", crashes)
}

// IsOpen reports whether a run is unfinished and is not waiting for a person or a timer.
func (l Labels) IsOpen() bool { return l["run"] == "open" }

// MayHang reports whether a run is open and its running steps have no timeouts of their own.
func (l Labels) MayHang() bool { return l.IsOpen() && l["timed"] == "" }

// Due returns the time at which a durable run needs a worker; the zero time means now. It returns
// false if the run will not need a worker without outside input.
func (l Labels) Due() (time.Time, bool) {
	if state := l["run"]; state != "sleeping" && state != "waiting" {
		return time.Time{}, l.IsOpen()
	}
	seconds, err := strconv.ParseFloat(l["wake"], 64)
	if err != nil || !(seconds >= 0 && seconds < 1<<40) {
		return time.Time{}, false
	}
	return time.Unix(int64(math.Ceil(seconds)), 0), true
}

// formatPrefix matches a format version, such as "v3:", at the start of a run's "workflow" label.
var formatPrefix = regexp.MustCompile(`^v[0-9]+:`)

// Workflow returns the name of a run's workflow for display: MODULE:FUNCTION, without a prefix such as "v3:".
func (l Labels) Workflow() string {
	name := l["workflow"]
	if rest := name[len(formatPrefix.FindString(name)):]; strings.Contains(rest, ":") {
		name = rest
	}
	return strings.TrimPrefix(name, ":")
}

// NoWorkerText returns the text of the alert for a durable run whose workflow no worker can
// execute.
func (l Labels) NoWorkerText() string {
	return fmt.Sprintf("no worker knows the workflow %q, so its runs wait", l.Workflow())
}

// WorkersLock returns the name of the lock that all workers of a run's workflow share. It returns
// "" for a run started by release 0.1.0, whose workers hold no such lock.
func (l Labels) WorkersLock() string {
	workflow := l["workflow"]
	if !strings.Contains(workflow, ":") {
		return ""
	}
	var name []byte
	for _, c := range []byte(workflow) {
		if c <= ' ' || c > '~' || c == '/' {
			name = fmt.Appendf(name, "%%%02X", c)
		} else {
			name = append(name, c)
		}
	}
	return Workers + string(name[:min(len(name), lockLength)])
}

// Excerpt returns the start of the first line of payload, or "" if payload is not UTF-8. It ends with
// "..." if the payload has more text.
func Excerpt(payload []byte) string {
	if !utf8.Valid(payload) {
		return ""
	}
	line, _, _ := strings.Cut(strings.ToValidUTF8(string(payload[:min(len(payload), lineLength)]), ""), "\n")
	if len(bytes.TrimSpace(payload[len(line):])) > 0 {
		return line + "..."
	}
	return line
}

// Clip returns text as valid UTF-8 of at most [MaxText] bytes. A truncated text ends with "...".
func Clip(text string) string {
	if len(text) > MaxText {
		text = text[:MaxText-len("...")] + "..."
	}
	return strings.ToValidUTF8(text, "")
}

// Subject returns the agent that a supervisor's record describes. For any other agent it returns
// id.
func Subject(id hawser.AgentID) hawser.AgentID {
	id.Name = strings.TrimPrefix(id.Name, Records)
	return id
}
