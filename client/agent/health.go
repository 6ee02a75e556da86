// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/client/internal/watchdog"
)

// Status describes the health of an agent that this process runs.
type Status struct {
	Agent string `json:"agent"`
	// State is "waiting" (for ownership), "restoring" or "active".
	State string    `json:"state"`
	Since time.Time `json:"since"`
	// Version is the newest version that this process restored or saved.
	Version uint64 `json:"version,omitempty"`
	// Steps is the number of steps that this process completed. Step is the running time of the
	// current step, excluding waits for messages, or 0 between steps.
	Steps uint64        `json:"steps"`
	Step  time.Duration `json:"step,omitempty"`
	// Problem describes a failing save, a step that hangs or exceeds Config.StepLimit, a callback
	// that blocks the agent, or a failing check of Config.Health. It is empty if there is no problem.
	Problem string `json:"problem,omitempty"`
	// Ready is true if the agent is waiting or active, the store accepts its saves, no step hangs,
	// and all checks have passed.
	Ready bool `json:"ready"`
	// WaitsFor describes the external outage that ended the last step or blocks its save, and is
	// empty if there is none. The agent resumes when the outage ends. An outage does not count as a
	// problem of this process.
	WaitsFor string `json:"waits_for,omitempty"`
	// refused is true if Problem reports that the store rejects saves, or that a callback waits for
	// another system. Moving the agent to another process would not help.
	refused bool
	// hangs is true if a step or a callback shows no progress.
	hangs bool
	// Checks holds the results of the checks of Config.Health.
	Checks []health.CheckReport `json:"checks,omitempty"`
	// Warnings holds the newest warnings about steps that may have lost their own work or that of a
	// transaction. They do not count as a problem.
	Warnings []string `json:"warnings,omitempty"`
}

// statusTracker tracks the status and progress of one running agent.
type statusTracker struct {
	limit      time.Duration
	byProgress bool            // if true, limit bounds the time without progress instead of the whole step
	monitor    *health.Monitor // may be nil
	callbacks  watchdog.Callbacks

	mu        sync.Mutex
	status    Status
	claim     *client.Claim // the newest claim, or nil before the first
	problem   string        // the error of the failing save, or ""
	refused   bool          // true if the store rejects the save, which is then retried
	blockedBy string        // why a save waits for another agent, or ""
	blockedAt time.Time     // when the save began to wait; valid while blockedBy is set
	began     time.Time     // start time of the step, moved forward by the time that the step has spent waiting; zero between steps
	waiting   time.Time     // when the step began to wait, or zero
	awaited   string        // describes the event that the step is waiting for
	// lastProgress is when the step last showed progress. The end of a wait counts as progress. The
	// next progress is due within timeout.
	lastProgress time.Time
	timeout      time.Duration
	detector     *hangDetector // nil if the program set its own limit
	calls        inFlight
	txnWaits     int // the number of goroutines that wait for a transaction
}

// running holds the trackers of all agents that this process runs.
var running struct {
	mu  sync.Mutex
	all map[*statusTracker]struct{}
}

// register creates a status tracker for the agent and adds it to the process-wide list. Calling
// unregister removes the tracker.
func register[S any](cfg *Config[S]) (v *statusTracker, unregister func()) {
	v = &statusTracker{limit: cfg.StepLimit, byProgress: cfg.Failover, monitor: cfg.Health, status: Status{Agent: cfg.Name, Since: time.Now()}}
	if cfg.StepLimit == 0 && !cfg.Yield {
		v.limit, v.byProgress, v.detector = watchdog.Quiet, true, &hangDetector{}
	}
	running.mu.Lock()
	defer running.mu.Unlock()
	if running.all == nil {
		running.all = map[*statusTracker]struct{}{}
	}
	running.all[v] = struct{}{}
	return v, func() {
		running.mu.Lock()
		defer running.mu.Unlock()
		delete(running.all, v)
	}
}

// record updates the status from an event.
func (v *statusTracker) record(e Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	state := v.status.State
	switch e.Kind {
	case Waiting, Lost:
		state, v.problem, v.status.WaitsFor = "waiting", "", ""
	case Owned:
		state = "restoring"
	case Restored:
		state, v.status.Version = "active", e.Version
	case Saved:
		v.status.Version, v.problem = e.Version, ""
	case SaveFailed:
		v.problem, v.refused = fmt.Sprintf("a save fails: %v", e.Err), transient.Is(e.Err)
	case Bad, RolledBack, Ended, Finished, Stalled:
	}
	if state != v.status.State {
		v.status.State, v.status.Since = state, e.At
	}
}

// setClaim records the claim under which the agent runs.
func (v *statusTracker) setClaim(claim *client.Claim) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.claim = claim
	if v.detector != nil {
		v.detector.begin(epochsOf(claim))
	}
}

// endSave records that a save will not be retried, whether or not it succeeded.
func (v *statusTracker) endSave() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.refused = false
	if v.blockedBy == "" {
		return
	}
	v.blockedBy = ""
	v.lastProgress = time.Now()
	if v.waiting.IsZero() && !v.began.IsZero() { // the wait does not count toward the step's limit
		v.began = v.began.Add(min(time.Since(v.blockedAt), time.Since(v.began)))
	}
}

// blockSave records that a save waits for another agent, until endSave is called. The wait does not
// count as a problem of this process. blockSave reports whether the reason for the wait has
// changed.
func (v *statusTracker) blockSave(err error) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	before := v.blockedBy
	if before == "" {
		v.blockedAt = time.Now()
	}
	v.blockedBy, v.problem, v.refused = err.Error(), "", false
	return v.blockedBy != before
}

// beginStep records the start of a step. The step ends with endStep, and each wait within the step
// lies between calls of pause and resume.
func (v *statusTracker) beginStep() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.began, v.waiting = time.Now(), time.Time{}
	v.lastProgress, v.timeout = v.began, v.limit
}

// progress records that the step made progress. The next progress is due within next or the step
// limit, whichever is longer.
func (v *statusTracker) progress(next time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.learnLocked()
	v.lastProgress, v.timeout = time.Now(), max(next, v.limit)
}

// busy describes how long the current step has run. If the step has asked for more time with
// [Turn.Progress], the description includes how much of that time is left.
func (v *statusTracker) busy() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.began.IsZero() || v.blockedBy != "" {
		return transient.InStep + " that waits for its save"
	}
	text := fmt.Sprintf("%s that has taken %v", transient.InStep, time.Since(v.began).Round(100*time.Millisecond))
	if left := time.Until(v.lastProgress.Add(v.timeout)).Round(time.Second); v.timeout > v.limit && left > 0 {
		text += fmt.Sprintf(" and may need %v more", left)
	}
	return text + "; to vote during a slow call or a transaction of other agents, a step must make it inside Turn.Wait"
}

// overdueLocked returns a description of the problem if the step is overdue, and otherwise "".
func (v *statusTracker) overdueLocked() string {
	if v.limit <= 0 || v.began.IsZero() || v.blockedBy != "" {
		return ""
	}
	now := time.Now()
	if !v.waiting.IsZero() {
		now = v.waiting
	}
	took, quiet := now.Sub(v.began).Round(time.Millisecond), now.Sub(v.lastProgress).Round(time.Millisecond)
	switch {
	case !v.byProgress && took > v.limit:
		return fmt.Sprintf("a step takes %v, more than %v", took, v.limit)
	case !v.byProgress || quiet <= v.allowedLocked() || v.isStalledLocked():
		return ""
	case v.detector != nil:
		return fmt.Sprintf("a step shows no progress for %v and %s", quiet, watchdog.SeemsToHang)
	}
	return fmt.Sprintf("a step shows no progress for %v", quiet)
}

func (v *statusTracker) overdue() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.overdueLocked()
}

func (v *statusTracker) isInStep() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.began.IsZero()
}

func (v *statusTracker) endStep(succeeded bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if succeeded {
		v.learnLocked()
		v.status.Steps++
		v.status.WaitsFor = ""
	}
	v.began, v.calls.begun = time.Time{}, nil
}

// stall records why the last step is retried, and returns the number of completed steps.
func (v *statusTracker) stall(reason string) (steps uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.status.WaitsFor = reason
	return v.status.Steps
}

// outageProbeTime is how long a retried step may run before the agent no longer counts as stalled.
// It gives the step time to find out that the outage continues.
const outageProbeTime = time.Minute

// isStalledLocked reports whether an outage prevents steps from completing.
func (v *statusTracker) isStalledLocked() bool {
	return v.blockedBy != "" || v.status.WaitsFor != "" && (v.began.IsZero() || time.Since(v.began) < outageProbeTime)
}

func (v *statusTracker) pause(awaited string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.learnLocked()
	v.waiting, v.awaited = time.Now(), awaited
}

// waitsForLocked describes what the step waits for, or returns "".
func (v *statusTracker) waitsForLocked() string {
	if !v.waiting.IsZero() && v.blockedBy == "" {
		return v.awaited
	}
	outage := cmp.Or(v.blockedBy, v.status.WaitsFor)
	if outage == "" && v.txnWaits > 0 {
		return aTransaction
	}
	return outage
}

// aTransaction is the text by which nodes recognize a wait for a transaction.
const aTransaction = "a transaction"

// awaitTxn records that the agent waits for a transaction, until done is called.
func (v *statusTracker) awaitTxn() (done func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.txnWaits++
	return func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.txnWaits--
	}
}

// addWarning adds a warning to the status, and drops the oldest one if a report has no space for it.
func (v *statusTracker) addWarning(text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.status.Warnings = append(v.status.Warnings, text)
	if len(v.status.Warnings) > hawser.MaxWarnings {
		v.status.Warnings = v.status.Warnings[1:]
	}
}

func (v *statusTracker) resume() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.began, v.waiting = v.began.Add(time.Since(v.waiting)), time.Time{}
	v.lastProgress = time.Now() // the end of a wait counts as progress
}

// snapshot returns the agent's current status, including the health checks.
func (v *statusTracker) snapshot() Status {
	s := v.baseStatus()
	s.addChecks(v.monitor)
	return s
}

// baseStatus returns the agent's current status without the health checks.
func (v *statusTracker) baseStatus() Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.status
	s.Warnings = slices.Clone(s.Warnings)
	s.WaitsFor = cmp.Or(v.blockedBy, s.WaitsFor)
	if s.State != "" && v.claim != nil && v.claim.Err() != nil {
		s.State = "waiting" // the claim is lost, even if the step has not noticed yet
	}
	if !v.began.IsZero() {
		until := time.Now()
		if !v.waiting.IsZero() {
			until = v.waiting
		}
		s.Step = until.Sub(v.began)
	}
	switch stall := v.callbacks.Stall(v.limit); {
	case v.problem != "":
		s.Problem, s.refused = v.problem, v.refused
	case stall.Problem != "":
		s.Problem, s.refused, s.hangs = stall.Problem, isExternal(stall), true
	default:
		s.Problem = v.overdueLocked()
		s.hangs = v.byProgress && s.Problem != ""
	}
	return s
}

// isExternal reports whether a callback is only slow, or fails because of an outage.
func isExternal(s watchdog.Stall) bool {
	return s.Problem != "" && !s.Hangs && (s.Err == nil || IsTransient(s.Err))
}

// Running returns the status of each agent that this process runs, sorted by name.
func Running() []Status {
	running.mu.Lock()
	defer running.mu.Unlock()
	list := make([]Status, 0, len(running.all))
	for v := range running.all {
		list = append(list, v.snapshot())
	}
	slices.SortFunc(list, func(a, b Status) int { return strings.Compare(a.Agent, b.Agent) })
	return list
}

// HealthHandler returns a handler for probes of the agents that this process runs. /health responds
// with 503 while any agent has a problem that the store did not cause. /ready responds with 503
// while any agent is not ready, or while the process runs no agent. Both return a JSON list of
// [Status].
//
// /ready?active=only also responds with 503 while this process owns none of its agents. Use it as a
// pod's readiness probe to make a Kubernetes Service route traffic to the active instance.
func HealthHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		list := Running()
		writeStatus(w, list, !slices.ContainsFunc(list, func(s Status) bool { return s.Problem != "" && !s.refused }))
	})
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		active := r.URL.Query()["active"]
		if len(active) > 0 && !slices.Equal(active, []string{"only"}) {
			http.Error(w, `the parameter "active" must be "only" or absent`, http.StatusBadRequest)
			return
		}
		list := Running()
		isReady := len(list) > 0 && !slices.ContainsFunc(list, func(s Status) bool { return !s.Ready })
		if len(active) > 0 {
			isReady = isReady && slices.ContainsFunc(list, func(s Status) bool { return s.State == "active" })
		}
		writeStatus(w, list, isReady)
	})
	return mux
}

func writeStatus(w http.ResponseWriter, list []Status, healthy bool) {
	data, err := json.Marshal(list)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if !healthy {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = w.Write(data) // the client may have disconnected
}
