// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/client/internal/transient"
)

// Failure is a kind of failure.
type Failure uint8

// The kinds.
const (
	// None: nothing is wrong, or the agent is done.
	None Failure = iota
	// Crash: the process has ended, and starting it again may do.
	Crash
	// CorruptState: the agent's state is damaged, or does not pass its check.
	CorruptState
	// FailedDeployment: this build does not come up, or cannot read the state.
	FailedDeployment
	// ExhaustedResources: it needs more memory than there is for it.
	ExhaustedResources
	// Stuck: it lives and gets nothing done.
	Stuck
	// Forbidden: it is in quarantine.
	Forbidden
	// Outage: it has ended because somebody else is away. It is started again for as long as
	// that takes, and never put into quarantine for it.
	Outage
)

var failures = [...]string{"none", "crash", "corrupt state", "failed deployment", "exhausted resources", "stuck", "in quarantine", "outage of others"}

// String returns the kind in words.
func (f Failure) String() string {
	if int(f) < len(failures) {
		return failures[f]
	}
	return fmt.Sprintf("failure %d", uint8(f))
}

// Evidence is what is known of an agent at one moment.
type Evidence struct {
	// Instance is the client.Config.Instance of its process, or what that begins with
	// and a hyphen follows: by it the store is asked whether the agent gets anything done.
	// Empty: it is not, and Idle and Well are as they are here. After an action there is a
	// new one; what is known of the old one says nothing about what came of the action.
	Instance string
	// Restarts counts how often the instance was started again in its place, if whoever runs
	// it does that: each time is another life of it.
	Restarts int
	// Exit is how its process has ended, nil while it runs.
	Exit *Exit
	// Ready: since its start it has owned the agent, or saved, or said that it is ready.
	Ready bool
	// Well: since its start it has done a step or saved, or who judges it calls it
	// healthy. That is what an action has to come to.
	Well bool
	// FailedStarts counts the starts of this build in a row that have ended before it
	// was ready, this one included.
	FailedStarts int
	// Idle is for how long it has shown no progress while it was to show some; 0 when
	// it need not, or when nobody knows.
	Idle time.Duration
	// Hang says why it seems to hang by its own habits, empty if it does not.
	Hang string
	// Tail is the end of what it has written to standard error while it runs, empty if nobody knows.
	Tail string
	// Unhealthy names the checks of its own that fail, with what they say.
	Unhealthy []string
	// ShortOfMemory is what says that it has too little memory, empty for nothing. If it gets
	// nothing done that is why.
	ShortOfMemory string
}

// Limits are what evidence is measured by.
type Limits struct {
	// IdleAfter is how long an agent may show no progress. With 0 it is stuck when it seems to
	// hang by its own habits (Evidence.Hang). A negative time is for ever.
	IdleAfter time.Duration
	// Starts is how many failed starts in a row make a failed deployment; 0 is 2.
	Starts int
}

// outOfMemory is what processes write when they get no memory: Go, the C++ and
// Python runtimes, Node.js and Java, and the kernel's words for ENOMEM.
var outOfMemory = []string{"out of memory", "cannot allocate memory", "bad_alloc", "memoryerror", "heap out of memory", "outofmemoryerror"}

// Classify derives the kind of failure from what is known, and says from what.
func Classify(e Evidence, l Limits) (Failure, []string) {
	if e.Exit != nil {
		return classifyExit(e, max(l.Starts, 0))
	}
	var evidence []string
	kind := None
	if l.IdleAfter > 0 && e.Idle >= l.IdleAfter {
		kind = Stuck
		evidence = append(evidence, fmt.Sprintf("no progress for %v", e.Idle.Round(time.Millisecond)))
	}
	if l.IdleAfter == 0 && e.Hang != "" {
		kind, evidence = Stuck, append(evidence, e.Hang)
	}
	for _, check := range e.Unhealthy {
		evidence = append(evidence, "unhealthy: "+check)
		if kind = max(kind, Stuck); strings.HasPrefix(check, "memory") {
			kind = ExhaustedResources
		}
	}
	if last := lastLine(e.Tail); kind != None && last != "" {
		evidence = append(evidence, "last words: "+last)
	}
	if kind == Stuck && e.ShortOfMemory != "" {
		return ExhaustedResources, append(evidence, "memory: "+e.ShortOfMemory)
	}
	return kind, evidence
}

func classifyExit(e Evidence, starts int) (Failure, []string) {
	starts = cmp.Or(starts, 2)
	x := e.Exit
	evidence := []string{fmt.Sprintf("exit code %d after %v", x.Code, x.Uptime.Round(time.Millisecond))}
	if x.Signal != "" {
		evidence[0] = fmt.Sprintf("ended by signal %s after %v", x.Signal, x.Uptime.Round(time.Millisecond))
	}
	if last := lastLine(x.Tail); last != "" {
		evidence = append(evidence, "last words: "+last)
	}
	if !e.Ready {
		evidence = append(evidence, "it was not ready")
	}
	if !e.Ready && e.FailedStarts > 1 {
		evidence = append(evidence, fmt.Sprintf("%d starts of this build in a row have ended so", e.FailedStarts))
	}
	switch {
	case x.Code == 0:
		return None, evidence
	case x.Code == ExitCorruptState:
		return CorruptState, evidence
	case x.Code == ExitQuarantined:
		return Forbidden, evidence
	case x.Code == ExitSchema:
		return FailedDeployment, evidence
	case containsAny(x.Tail, outOfMemory):
		return ExhaustedResources, evidence
	case x.Code == ExitOutage, transient.Says(lastLine(x.Tail)):
		return Outage, evidence
	case !e.Ready && e.FailedStarts >= starts:
		return FailedDeployment, evidence
	}
	return Crash, evidence
}

func containsAny(text string, words []string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

// farewells begin the lines that runtimes and their tools write after a program's last words.
var farewells = []string{"Node.js v", "(Use `node --trace-", "Bun v", "note: run with `RUST_BACKTRACE", "exit status ", "make: *** "}

// lastLine returns the line that says most: the first one of a panic or fatal error, else the last
// one that is not empty, no farewell, and no part of a stack trace of JavaScript or Java.
func lastLine(tail string) (line string) {
	const most = 200
	inTrace := false
	for raw := range strings.Lines(tail) {
		l := strings.TrimSpace(raw)
		isIndented := raw[0] == ' ' || raw[0] == '\t'
		inTrace = isIndented && (inTrace || strings.HasPrefix(l, "at ")) || inTrace && (l == "}" || l == "")
		isFarewell := slices.ContainsFunc(farewells, func(begin string) bool { return strings.HasPrefix(l, begin) })
		if l == "" || line != "" && (inTrace || isFarewell) {
			continue
		}
		line = l
		if says([]byte(l)) {
			break
		}
	}
	if len(line) > most {
		line = strings.ToValidUTF8(line[:most], "")
	}
	return line
}
