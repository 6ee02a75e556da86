// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/client/internal/transient"
)

type pod struct {
	Metadata struct {
		Name              string            `json:"name"`
		ResourceVersion   string            `json:"resourceVersion"`
		CreationTimestamp time.Time         `json:"creationTimestamp"`
		DeletionTimestamp string            `json:"deletionTimestamp"`
		Annotations       map[string]string `json:"annotations"`
		Labels            map[string]string `json:"labels"`
	} `json:"metadata"`
	Spec struct {
		Containers []struct {
			Name string `json:"name"`
		} `json:"containers"`
	} `json:"spec"`
	Status struct {
		Reason     string `json:"reason"`
		Message    string `json:"message"`
		Conditions []struct {
			Type               string    `json:"type"`
			Reason             string    `json:"reason"`
			Message            string    `json:"message"`
			LastTransitionTime time.Time `json:"lastTransitionTime"`
		} `json:"conditions"`
		ContainerStatuses []containerStatus `json:"containerStatuses"`
	} `json:"status"`
}

type containerStatus struct {
	Name         string         `json:"name"`
	Ready        bool           `json:"ready"`
	RestartCount int            `json:"restartCount"`
	State        containerState `json:"state"`
	LastState    containerState `json:"lastState"`
}

type containerState struct {
	Waiting    *waiting    `json:"waiting"`
	Running    *running    `json:"running"`
	Terminated *terminated `json:"terminated"`
}

type waiting struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

type running struct {
	StartedAt time.Time `json:"startedAt"`
}

type terminated struct {
	ExitCode   int       `json:"exitCode"`
	Reason     string    `json:"reason"`
	Message    string    `json:"message"`
	StartedAt  time.Time `json:"startedAt"`
	FinishedAt time.Time `json:"finishedAt"`
}

func (t *terminated) uptime() time.Duration { return t.FinishedAt.Sub(t.StartedAt) }

// isOutOfMemory reports whether the container has met its limit.
func (t *terminated) isOutOfMemory() bool { return t.Reason == "OOMKilled" }

// defaultContainer is the annotation that names the container that counts, for kubectl too.
const defaultContainer = "kubectl.kubernetes.io/default-container"

// agentContainer says which container of a pod is the agent's.
type agentContainer struct {
	// named is what the user says, "" for nothing; deployment is the deployment's name.
	named, deployment string
}

// choose returns the name of the agent's container, "" for none. The names are in the order
// of the specification.
func (a agentContainer) choose(annotations map[string]string, names []string) string {
	if a.named != "" {
		if slices.Contains(names, a.named) {
			return a.named
		}
		return ""
	}
	if name := annotations[defaultContainer]; slices.Contains(names, name) {
		return name
	}
	if len(names) == 0 {
		return ""
	}
	return names[0]
}

// of returns the status of the agent's container, nil for none. Statuses are sorted by name.
func (a agentContainer) of(p *pod) *containerStatus {
	var names []string
	for _, c := range p.Spec.Containers {
		names = append(names, c.Name)
	}
	statuses := p.Status.ContainerStatuses
	index := func(name string) int {
		return slices.IndexFunc(statuses, func(c containerStatus) bool { return c.Name == name })
	}
	if len(names) == 0 { // it is not told
		for _, c := range statuses {
			names = append(names, c.Name)
		}
		if i := index(a.deployment); i > 0 {
			names[0], names[i] = names[i], names[0]
		}
	}
	if i := index(a.choose(p.Metadata.Annotations, names)); i >= 0 {
		return &statuses[i]
	}
	return nil
}

const (
	// upAfter is how long a container has run that has come up, whatever became of it then.
	upAfter = 2 * time.Minute
	// missingAfter is for how long the kubelet must have tried to get what is not found: a
	// registry that is restarted may say that, too.
	missingAfter = 30 * time.Second
	// crowdedAfter is for how long no node must have had room for a pod: an autoscaler may make some.
	crowdedAfter = 5 * time.Minute
)

// containerRuns says which starts of a container have come up. They are numbered by the
// restarts before them.
type containerRuns struct {
	// first is the newest one when the container was first seen, up the newest one that has
	// come up, -1 for none.
	first, up int
}

// firstRuns is for a container that was not seen before. If it has been there for long, what
// its first starts came to nobody knows, and they do not count.
func firstRuns(c *containerStatus, created time.Time) containerRuns {
	r := containerRuns{first: c.RestartCount, up: -1}
	var began time.Time
	if c.State.Running != nil {
		began = c.State.Running.StartedAt
	} else if t, _ := c.ended(); t != nil {
		began = t.StartedAt
	}
	if began.Sub(created) >= upAfter {
		r.up = c.RestartCount - 1
	}
	return r
}

func (r *containerRuns) note(c *containerStatus) {
	if c.Ready {
		r.up = max(r.up, c.RestartCount)
	}
	if t, run := c.ended(); t != nil && t.uptime() >= upAfter {
		r.up = max(r.up, run)
	}
}

// ended returns how the container has ended last, nil for not yet, and which run that was.
func (c *containerStatus) ended() (t *terminated, run int) {
	if c.State.Terminated != nil {
		return c.State.Terminated, c.RestartCount
	}
	if c.State.Waiting != nil { // it counts as started again when it is
		return c.LastState.Terminated, c.RestartCount
	}
	return c.LastState.Terminated, c.RestartCount - 1
}

// podEvidence is what the status of a pod says.
type podEvidence struct {
	Evidence

	// restarts: the kubelet starts the container again at once.
	restarts bool
	// missing: what it is made of is not to be had.
	missing bool
	// crowded: a node has too little memory for all pods.
	crowded bool
}

// evidence reads the status of a container of a pod that was created then. The kubelet starts
// it again by itself, and waits longer each time.
func (c *containerStatus) evidence(r containerRuns, created, now time.Time) podEvidence {
	up := r.up >= c.RestartCount
	e := podEvidence{Evidence: Evidence{Ready: c.Ready || up, Restarts: c.RestartCount, FailedStarts: max(0, c.RestartCount-r.up)}}
	t, run := c.ended()
	if w := c.State.Waiting; w != nil && w.Reason != "CrashLoopBackOff" {
		since := created
		if t != nil {
			since = t.FinishedAt
		}
		if e.missing = w.isMissing() && now.Sub(since) >= missingAfter; e.missing || w.Reason == "InvalidImageName" {
			e.Ready = false
			e.Exit = &Exit{Code: ExitSchema, Tail: w.Reason + ": " + w.Message} // this build cannot be started at all
		}
		return e
	}
	switch {
	case t == nil:
	case run == c.RestartCount:
		e.restarts = c.State.Terminated != nil
		e.Exit = &Exit{Code: t.ExitCode, Tail: t.Message, Uptime: t.uptime()}
		if t.isOutOfMemory() {
			e.Exit.Tail = strings.TrimSpace(t.Message + "\nout of memory: OOMKilled")
		}
	case run >= r.first && t.isOutOfMemory(): // it was started again before that was seen
		e.Unhealthy = []string{fmt.Sprintf("memory: OOMKilled after %v", t.uptime())}
	}
	return e
}

// isMissing reports whether an image, a secret or a map of settings is not there. While its
// registry or the API server is away the kubelet tries again by itself.
func (w *waiting) isMissing() bool {
	switch w.Reason {
	case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "CreateContainerConfigError", "CreateContainerError":
		return containsAny(w.Message, missing) && !transient.Says(w.Message)
	}
	return false
}

// missing is what the kubelet and the registries say of what is not there.
var missing = []string{"not found", "notfound", "manifest unknown", "does not exist", "couldn't find key", "is not present"}

// isEvicted reports whether its node has ended a pod for want of memory.
func (p *pod) isEvicted() bool {
	return p.Status.Reason == "Evicted" && strings.Contains(p.Status.Message, "memory")
}

// hasNoRoom returns why no node has had memory for a pod for long, "" if one has, or may soon.
func (p *pod) hasNoRoom(now time.Time) string {
	for _, c := range p.Status.Conditions {
		if c.Type == "PodScheduled" && c.Reason == "Unschedulable" && strings.Contains(c.Message, "Insufficient memory") && now.Sub(c.LastTransitionTime) >= crowdedAfter {
			return c.Message
		}
	}
	return ""
}
