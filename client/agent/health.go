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

// Status is how an agent does that is run by this process.
type Status struct {
	Agent string `json:"agent"`
	// State is "waiting" for the ownership, "restoring" or "active".
	State string    `json:"state"`
	Since time.Time `json:"since"`
	// Version is the newest that was restored or saved here.
	Version uint64 `json:"version,omitempty"`
	// Steps were done by this process. Step is for how long the one under way has been
	// done, without the time in which it has waited for a message; 0 for none.
	Steps uint64        `json:"steps"`
	Step  time.Duration `json:"step,omitempty"`
	// Problem is what is wrong, "" for nothing: a save that fails, a step that hangs or
	// takes longer than Config.StepLimit, a check of Config.Health that fails.
	Problem string `json:"problem,omitempty"`
	// Ready: it waits for the ownership or is active, the store takes its saves, no
	// step hangs, and all checks have passed.
	Ready bool `json:"ready"`
	// WaitsFor is the outage of others that has ended the last step or holds up its save, "" for
	// none. The agent goes on when the outage is over, and that is no problem of this process.
	WaitsFor string `json:"waits_for,omitempty"`
	// refused: the problem is that the store takes no saves, which another process would
	// not do better.
	refused bool
	// hangs: a step shows no progress.
	hangs bool
	// Checks are those of Config.Health.
	Checks []health.CheckReport `json:"checks,omitempty"`
}

// vitals are kept of each agent that is run.
type vitals struct {
	limit   time.Duration
	byQuiet bool            // the limit is for a time without progress, not for the whole step
	monitor *health.Monitor // nil for none

	mu      sync.Mutex
	status  Status
	claim   *client.Claim // the newest one, nil before the first
	problem string        // that a save has
	refused bool          // that is the store's, and the save is tried again
	heldUp  string        // why a save waits for another agent, "" if none does
	began   time.Time     // of the step, zero for none; moved on by what it has waited
	waiting time.Time     // since when it waits for others, zero for not
	awaited string        // for what
	// gotOn is when the step has shown progress last, moved on as began is; the next sign may
	// take until patience is over.
	gotOn    time.Time
	patience time.Duration
	habit    *habit // nil if the program has set how it is judged
	calls    inFlight
}

// running are the agents that this process runs.
var running struct {
	mu  sync.Mutex
	all map[*vitals]struct{}
}

// admit notes an agent that is run, until discharge is called.
func admit[S any](cfg *Config[S]) (v *vitals, discharge func()) {
	v = &vitals{limit: cfg.StepLimit, byQuiet: cfg.Failover, monitor: cfg.Health, status: Status{Agent: cfg.Name, Since: time.Now()}}
	if cfg.StepLimit == 0 && !cfg.Yield {
		v.limit, v.byQuiet, v.habit = watchdog.Quiet, true, &habit{}
	}
	running.mu.Lock()
	defer running.mu.Unlock()
	if running.all == nil {
		running.all = map[*vitals]struct{}{}
	}
	running.all[v] = struct{}{}
	return v, func() {
		running.mu.Lock()
		defer running.mu.Unlock()
		delete(running.all, v)
	}
}

// note notes what an event says.
func (v *vitals) note(e Event) {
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

// hold notes under which claim the agent is run.
func (v *vitals) hold(claim *client.Claim) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.claim = claim
	if v.habit != nil {
		var saved uint64
		if head := claim.Head(); head != nil {
			saved = head.Epoch
		}
		_, epoch := hawser.SplitToken(claim.Fence().Token)
		v.habit.begin(epoch, saved)
	}
}

// endSave is called when a save is not tried again, whatever came of it.
func (v *vitals) endSave() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.refused = false
	if v.heldUp != "" {
		v.heldUp, v.gotOn = "", time.Now()
	}
}

// holdUp notes that a save waits for another agent, until endSave. That is no problem of this
// process. It reports whether the reason is new.
func (v *vitals) holdUp(err error) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	before := v.heldUp
	v.heldUp, v.problem, v.refused = err.Error(), "", false
	return v.heldUp != before
}

// beginStep and endStep are called around each step, pause and resume around its wait
// for a message. A step that failed is no progress.
func (v *vitals) beginStep() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.began, v.waiting = time.Now(), time.Time{}
	v.gotOn, v.patience = v.began, v.limit
}

// progress notes that the step gets on, and how long the next sign of that may take.
func (v *vitals) progress(next time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.learnLocked()
	v.gotOn, v.patience = time.Now(), max(next, v.limit)
}

// busy says for how long the step works, and how long it may still need if it has said so.
func (v *vitals) busy() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.began.IsZero() || v.heldUp != "" {
		return transient.InStep + " that waits for its save"
	}
	text := fmt.Sprintf("%s that has taken %v", transient.InStep, time.Since(v.began).Round(100*time.Millisecond))
	if left := time.Until(v.gotOn.Add(v.patience)).Round(time.Second); v.patience > v.limit && left > 0 {
		text += fmt.Sprintf(" and may need %v more", left)
	}
	return text
}

// overdueLocked says that the step takes too long, "" if it does not.
func (v *vitals) overdueLocked() string {
	if v.limit <= 0 || v.began.IsZero() || v.heldUp != "" {
		return ""
	}
	now := time.Now()
	if !v.waiting.IsZero() {
		now = v.waiting
	}
	took, quiet := now.Sub(v.began).Round(time.Millisecond), now.Sub(v.gotOn).Round(time.Millisecond)
	switch {
	case !v.byQuiet && took > v.limit:
		return fmt.Sprintf("a step takes %v, more than %v", took, v.limit)
	case !v.byQuiet || quiet <= v.allowedLocked() || v.isStalledLocked():
		return ""
	case v.habit != nil:
		return fmt.Sprintf("a step shows no progress for %v and %s", quiet, watchdog.SeemsToHang)
	}
	return fmt.Sprintf("a step shows no progress for %v", quiet)
}

func (v *vitals) endStep(succeeded bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if succeeded {
		v.learnLocked()
		v.status.Steps++
		v.status.WaitsFor = ""
	}
	v.began, v.calls.begun = time.Time{}, nil
}

// stall notes why the last step is done again, and returns how many were done.
func (v *vitals) stall(reason string) (steps uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.status.WaitsFor = reason
	return v.status.Steps
}

// triedFor is for how long a step that an outage has ended before may take to find out that
// it lasts.
const triedFor = time.Minute

// isStalledLocked reports whether no step is to be expected because of an outage.
func (v *vitals) isStalledLocked() bool {
	return v.heldUp != "" || v.status.WaitsFor != "" && (v.began.IsZero() || time.Since(v.began) < triedFor)
}

func (v *vitals) pause(awaited string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.learnLocked()
	v.waiting, v.awaited = time.Now(), awaited
}

// waitsForLocked says what the step waits for, "" for nothing.
func (v *vitals) waitsForLocked() string {
	if !v.waiting.IsZero() && v.heldUp == "" {
		return v.awaited
	}
	return cmp.Or(v.heldUp, v.status.WaitsFor)
}

func (v *vitals) resume() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.began, v.waiting = v.began.Add(time.Since(v.waiting)), time.Time{}
	v.gotOn = time.Now() // it has a message
}

// now returns the status of an agent.
func (v *vitals) now() Status {
	s := v.own()
	s.checked(v.monitor)
	return s
}

// own is the status without the checks.
func (v *vitals) own() Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.status
	s.WaitsFor = cmp.Or(v.heldUp, s.WaitsFor)
	if s.State != "" && v.claim != nil && v.claim.Err() != nil {
		s.State = "waiting" // or about to: a step may take long to notice that the agent is lost
	}
	if !v.began.IsZero() {
		until := time.Now()
		if !v.waiting.IsZero() {
			until = v.waiting
		}
		s.Step = until.Sub(v.began)
	}
	switch {
	case v.problem != "":
		s.Problem, s.refused = v.problem, v.refused
	default:
		s.Problem = v.overdueLocked()
		s.hangs = v.byQuiet && s.Problem != ""
	}
	return s
}

// Running returns how the agents do that this process runs, by name.
func Running() []Status {
	running.mu.Lock()
	defer running.mu.Unlock()
	list := make([]Status, 0, len(running.all))
	for v := range running.all {
		list = append(list, v.now())
	}
	slices.SortFunc(list, func(a, b Status) int { return strings.Compare(a.Agent, b.Agent) })
	return list
}

// HealthHandler serves probes about the agents that this process runs: /health answers
// 503 while one of them has a problem that is not the store's, /ready while one is not
// ready, or none is run. Both answer with a JSON list of [Status].
//
// /ready?active=only also answers 503 while this process owns none of its agents: as the
// readiness probe of a pod it has a Kubernetes Service send traffic to the active instance.
func HealthHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		list := Running()
		answer(w, list, !slices.ContainsFunc(list, func(s Status) bool { return s.Problem != "" && !s.refused }))
	})
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		active := r.URL.Query()["active"]
		if len(active) > 0 && !slices.Equal(active, []string{"only"}) {
			http.Error(w, `the parameter "active" can be "only"`, http.StatusBadRequest)
			return
		}
		list := Running()
		isReady := len(list) > 0 && !slices.ContainsFunc(list, func(s Status) bool { return !s.Ready })
		if len(active) > 0 {
			isReady = isReady && slices.ContainsFunc(list, func(s Status) bool { return s.State == "active" })
		}
		answer(w, list, isReady)
	})
	return mux
}

func answer(w http.ResponseWriter, list []Status, well bool) {
	data, err := json.Marshal(list)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if !well {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = w.Write(data) // who asked may have gone
}
