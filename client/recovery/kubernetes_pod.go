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

// isOutOfMemory reports whether the container exceeded its memory limit.
func (t *terminated) isOutOfMemory() bool { return t.Reason == "OOMKilled" }

// defaultContainer is the annotation that names a pod's main container. kubectl uses it too.
const defaultContainer = "kubectl.kubernetes.io/default-container"

// agentContainer selects the container of a pod that runs the agent.
type agentContainer struct {
	// named is the container name that the user specified, or "". deployment is the name of the
	// Deployment.
	named, deployment string
}

// choose returns the name of the agent's container, or "" if there is none. names must be in the
// order of the pod's spec.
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

// of returns the status of the agent's container, or nil. Kubernetes sorts statuses by name, so
// their order does not identify the first container.
func (a agentContainer) of(p *pod) *containerStatus {
	var names []string
	for _, c := range p.Spec.Containers {
		names = append(names, c.Name)
	}
	statuses := p.Status.ContainerStatuses
	index := func(name string) int {
		return slices.IndexFunc(statuses, func(c containerStatus) bool { return c.Name == name })
	}
	if len(names) == 0 { // the pod's spec is missing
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
	// upAfter is the uptime after which a container counts as having started successfully,
	// regardless of how it exits later.
	upAfter = 2 * time.Minute
	// missingAfter is how long the kubelet must have retried before an image, secret or config map
	// counts as missing. The delay is needed because a registry that is restarting may also answer
	// "not found".
	missingAfter = 30 * time.Second
	// crowdedAfter is the time for which a pod must have been unschedulable before the nodes count
	// as full. An autoscaler may add capacity sooner.
	crowdedAfter = 5 * time.Minute
)

// containerRuns records which runs of a container started successfully. A run's number is the
// number of restarts before it.
type containerRuns struct {
	// first and up identify runs of the container by the number of restarts before them. first is
	// the run that was current when the supervisor first saw the container. up is the newest run
	// that started successfully, or -1.
	first, up int
}

// firstRuns returns the run history of a container that the supervisor sees for the first time. The
// earlier runs of an old pod do not count as failed starts, because their outcome is unknown.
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

// ended returns the container's last termination, or nil, and the number of the run that
// terminated.
func (c *containerStatus) ended() (t *terminated, run int) {
	if c.State.Terminated != nil {
		return c.State.Terminated, c.RestartCount
	}
	if c.State.Waiting != nil { // RestartCount increases only when the container starts again, so it still numbers the run that terminated
		return c.LastState.Terminated, c.RestartCount
	}
	return c.LastState.Terminated, c.RestartCount - 1
}

// podEvidence is the evidence derived from a pod's status.
type podEvidence struct {
	Evidence

	// restarts is true if the kubelet will restart the container at once.
	restarts bool
	// missing is true if an image, secret or config map that the pod needs does not exist.
	missing bool
	// crowded is true if a node lacks the memory for all pods.
	crowded bool
}

// evidence derives evidence from a container's status. created is the pod's creation time. The
// kubelet restarts the container on its own, with backoff.
func (c *containerStatus) evidence(r containerRuns, created, now time.Time) podEvidence {
	up := r.up >= c.RestartCount
	e := podEvidence{Ready: c.Ready || up, Restarts: c.RestartCount, FailedStarts: max(0, c.RestartCount-r.up)}
	t, run := c.ended()
	if w := c.State.Waiting; w != nil && w.Reason != "CrashLoopBackOff" {
		since := created
		if t != nil {
			since = t.FinishedAt
		}
		if e.missing = w.isMissing() && now.Sub(since) >= missingAfter; e.missing || w.Reason == "InvalidImageName" {
			e.Ready = false
			e.Exit = &Exit{Code: ExitSchema, Tail: w.Reason + ": " + w.Message} // report a build that cannot start as a failed deployment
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
	case run >= r.first && t.isOutOfMemory(): // the container was killed for lack of memory, but restarted before the supervisor observed the kill
		e.Unhealthy = []string{fmt.Sprintf("memory: OOMKilled after %v", t.uptime())}
	}
	return e
}

// isMissing reports whether an image, a secret or a config map does not exist. It returns false
// while the registry or the API server is unavailable, because the kubelet then retries on its own.
func (w *waiting) isMissing() bool {
	switch w.Reason {
	case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "CreateContainerConfigError", "CreateContainerError":
		return containsAny(w.Message, missing) && !transient.IsOutageText(w.Message)
	}
	return false
}

// missing lists the phrases with which the kubelet and registries report a missing object.
var missing = []string{"not found", "notfound", "manifest unknown", "does not exist", "couldn't find key", "is not present"}

// isEvicted reports whether the node evicted the pod for lack of memory.
func (p *pod) isEvicted() bool {
	return p.Status.Reason == "Evicted" && strings.Contains(p.Status.Message, "memory")
}

// unschedulableReason returns the scheduler's message if no node has had enough memory for the pod
// for crowdedAfter, and otherwise "".
func (p *pod) unschedulableReason(now time.Time) string {
	for _, c := range p.Status.Conditions {
		if c.Type == "PodScheduled" && c.Reason == "Unschedulable" && strings.Contains(c.Message, "Insufficient memory") && now.Sub(c.LastTransitionTime) >= crowdedAfter {
			return c.Message
		}
	}
	return ""
}
