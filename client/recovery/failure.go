// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/internal/transient"
)

// Failure is a kind of failure.
type Failure uint8

// The kinds of failures.
const (
	// None means that the agent is healthy or has finished.
	None Failure = iota
	// Crash means that the process exited, and that a restart may be enough.
	Crash
	// CorruptState means that the agent's state is damaged or fails its check.
	CorruptState
	// FailedDeployment means that the current build does not start or cannot read the state.
	FailedDeployment
	// ExhaustedResources means that the process needs more memory than it has.
	ExhaustedResources
	// Stuck means that the process is alive but makes no progress.
	Stuck
	// Forbidden means that the agent is quarantined.
	Forbidden
	// Outage means that the process exited because a dependency is unavailable. The supervisor
	// keeps restarting the agent while the outage lasts, and never quarantines an agent because of
	// an outage.
	Outage
)

var failures = [...]string{"none", "crash", "corrupt state", "failed deployment", "exhausted resources", "stuck", "in quarantine", "outage of others"}

// String returns the name of the failure.
func (f Failure) String() string {
	if int(f) < len(failures) {
		return failures[f]
	}
	return fmt.Sprintf("failure %d", uint8(f))
}

// Evidence holds the observations of an agent at one moment.
type Evidence struct {
	// Instance is the client.Config.Instance of the process, or the part of that name before a
	// hyphen. The supervisor uses the name to ask the store whether the agent makes progress. If
	// Instance is empty, the supervisor does not ask the store, and uses Idle and Well as given. An
	// action creates a new instance. When the supervisor checks the action's outcome, it ignores
	// evidence about the old instance.
	Instance string
	// Restarts counts the in-place restarts of the instance, if its platform performs them. Each
	// restart begins a new incarnation.
	Restarts int
	// Exit describes how the process exited. It is nil while the process runs.
	Exit *Exit
	// Ready is true if the process has owned the agent, saved, or reported that it is ready, at any
	// time since it started.
	Ready bool
	// Well is true if the process has completed a step, saved, or been evaluated as healthy, at any
	// time since it started. An action has succeeded once Well is true.
	Well bool
	// FailedStarts counts the consecutive starts of this build that ended before the process was
	// ready, including this start.
	FailedStarts int
	// Idle is how long the process has shown no progress although progress was expected. Idle is 0
	// if no progress is expected or if the duration is unknown.
	Idle time.Duration
	// Hang explains why the process appears to hang, compared with its usual pace. Hang is empty if
	// the process does not appear to hang.
	Hang string
	// Tail is the end of the running process's standard error, or empty if unknown.
	Tail string
	// Unhealthy lists the process's failing health checks, with their messages.
	Unhealthy []string
	// ShortOfMemory describes the signs of memory pressure, or is empty if there are none. If it is
	// set, a stuck process is classified as ExhaustedResources.
	ShortOfMemory string
}

// Limits holds the thresholds for classifying evidence.
type Limits struct {
	// IdleAfter is the longest time that an agent may show no progress. If zero, the agent is stuck
	// when Evidence.Hang is set. A negative value means no limit.
	IdleAfter time.Duration
	// Starts is the number of consecutive failed starts that count as a failed deployment. If zero,
	// it is 2.
	Starts int
}

// outOfMemory lists the messages that Go, C++, Python, Node.js and Java print when they run out of
// memory, and the text of ENOMEM.
var outOfMemory = []string{"out of memory", "cannot allocate memory", "bad_alloc", "memoryerror", "heap out of memory", "outofmemoryerror"}

// Classify returns the kind of failure that the evidence indicates, and the observations that
// support it.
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
	case x.Code == ExitOutage, transient.IsOutageText(lastLine(x.Tail)):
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

// trailerPrefixes match the lines that runtimes and their tools print after a program's own last
// output.
var trailerPrefixes = []string{"Node.js v", "(Use `node --trace-", "Bun v", "note: run with `RUST_BACKTRACE", "exit status ", "make: *** "}

// lastLine returns the most informative line of tail. If tail contains a panic or a fatal error,
// that is its first line. Otherwise it is the last line, ignoring empty lines, lines that match
// trailerPrefixes, and JavaScript and Java stack traces.
func lastLine(tail string) (line string) {
	const maxLen = 200
	inTrace := false
	for raw := range strings.Lines(tail) {
		l := strings.TrimSpace(raw)
		isIndented := raw[0] == ' ' || raw[0] == '\t'
		inTrace = isIndented && (inTrace || strings.HasPrefix(l, "at ")) || inTrace && (l == "}" || l == "")
		isTrailer := slices.ContainsFunc(trailerPrefixes, func(begin string) bool { return strings.HasPrefix(l, begin) })
		if l == "" || line != "" && (inTrace || isTrailer) {
			continue
		}
		line = l
		if isFatalLine([]byte(l)) {
			break
		}
	}
	if len(line) > maxLen {
		line = strings.ToValidUTF8(line[:maxLen], "")
	}
	return line
}

// Action is a remedy for a failure.
type Action uint8

// The recovery actions.
const (
	// Restart starts the agent again.
	Restart Action = iota + 1
	// RollBack rolls the agent back to the newest readable version that its program has not
	// rejected, and restarts it.
	RollBack
	// Redeploy starts the previous build.
	Redeploy
	// Shed restarts the agent with less load or with more memory.
	Shed
	// HandOver makes the process save its state and exit, so that a waiting instance gets the
	// agent. The process is then restarted as a standby.
	HandOver
	// Stop stops the agent and quarantines it.
	Stop
)

var actions = [...]string{"", "restart", "roll back", "redeploy", "shed", "hand over", "quarantine"}

// String returns the name of the action.
func (a Action) String() string {
	if int(a) < len(actions) && a > 0 {
		return actions[a]
	}
	return fmt.Sprintf("action %d", uint8(a))
}

// For returns the default action for a kind of failure.
func For(f Failure) Action {
	switch f {
	case CorruptState:
		return RollBack
	case FailedDeployment:
		return Redeploy
	case ExhaustedResources:
		return Shed
	case Stuck:
		return HandOver
	case Forbidden:
		return Stop
	case None, Crash, Outage:
	}
	return Restart
}

// Exit codes with which a process reports why it exited. They come from sysexits.h of 4.3BSD. See
// [ExitCode].
const (
	ExitCorruptState = 65 // EX_DATAERR in sysexits.h
	ExitOutage       = 75 // EX_TEMPFAIL in sysexits.h
	ExitQuarantined  = 77 // EX_NOPERM in sysexits.h
	ExitSchema       = 78 // EX_CONFIG in sysexits.h
)

// Exit describes how a process exited.
type Exit struct {
	// Code is the exit code, or -1 if Signal terminated the process.
	Code   int
	Signal string
	// Tail is the end of the process's standard error.
	Tail string
	// Uptime is the time for which the process ran.
	Uptime time.Duration
}

// ExitCode maps the result of [agent.Run] to the exit code that a process should return to its
// supervisor.
func ExitCode(err error) int {
	if err == nil {
		return 0
	}
	if agent.IsTransient(err) {
		return ExitOutage
	}
	if _, ok := errors.AsType[*agent.StepError](err); ok {
		return 1
	}
	if _, ok := errors.AsType[*agent.SchemaError](err); ok {
		return ExitSchema
	}
	if _, ok := errors.AsType[*agent.QuarantinedError](err); ok {
		return ExitQuarantined
	}
	if errors.Is(err, hawser.ErrCorrupt) {
		return ExitCorruptState
	}
	return 1
}
