// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// podView is a cache of a deployment's pods, fed by a watch or by lists.
type podView struct {
	container agentContainer
	// changed signals that the result of evidence may have changed. Its capacity is 1.
	changed chan struct{}

	mu sync.Mutex
	// followed is true while a watch keeps the view up to date.
	followed bool
	// err is the reason that the pods are currently unknown, or nil.
	err  error
	pods map[string]*knownPod // by name
	// lacked is true if the deployment was rolled back because an object was missing, and no
	// container has started since. If the older build is missing too, the registry is at fault.
	lacked bool
	// evicted is the message of a node that evicted a pod for lack of memory, or "".
	evicted string
}

type knownPod struct {
	pod

	seen bool // the agent's container has been seen
	runs containerRuns
}

func newPodView(container agentContainer) *podView {
	return &podView{container: container, changed: make(chan struct{}, 1), pods: map[string]*knownPod{}}
}

func (v *podView) signal() {
	select {
	case v.changed <- struct{}{}:
	default:
	}
}

func (v *podView) isFollowed() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.followed
}

func (v *podView) setFollowed(is bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.followed = is
}

// replace replaces the view with a complete list of pods, or records the error of the list request.
func (v *podView) replace(pods []pod, err error) {
	defer v.signal()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err = err; err != nil {
		return
	}
	listed := make(map[string]bool, len(pods))
	for _, p := range pods {
		listed[p.Metadata.Name] = true
		v.noteLocked(p)
	}
	maps.DeleteFunc(v.pods, func(name string, _ *knownPod) bool { return !listed[name] })
}

// markWatching records that a watch is established.
func (v *podView) stands() { v.fail(nil) }

// fail records why the pods are no longer known.
func (v *podView) fail(err error) {
	defer v.signal()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.err = err
}

// change records a pod that was added, modified or deleted.
func (v *podView) change(p pod, gone bool) {
	defer v.signal()
	v.mu.Lock()
	defer v.mu.Unlock()
	if gone {
		delete(v.pods, p.Metadata.Name)
		return
	}
	v.noteLocked(p)
}

func (v *podView) noteLocked(p pod) {
	if p.Metadata.DeletionTimestamp != "" {
		delete(v.pods, p.Metadata.Name)
		return
	}
	known := v.pods[p.Metadata.Name]
	if known != nil && p.isEvicted() && !known.isEvicted() {
		v.evicted = p.Metadata.Name + " was evicted: " + p.Status.Message
	}
	if known == nil {
		known = &knownPod{}
		v.pods[p.Metadata.Name] = known
	}
	known.pod = p
	c := v.container.of(&p)
	if c == nil {
		return
	}
	if !known.seen {
		known.seen, known.runs = true, firstRuns(c, p.Metadata.CreationTimestamp)
	}
	known.runs.note(c)
	if known.runs.up >= c.RestartCount {
		v.lacked = false
	}
}

// evidence returns the evidence from the newest pod. It is empty if there is no pod, because the
// deployment then creates one.
func (v *podView) evidence(now time.Time) (podEvidence, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err != nil {
		return podEvidence{}, v.err
	}
	pods := slices.SortedFunc(maps.Values(v.pods), func(a, b *knownPod) int {
		return cmp.Or(b.Metadata.CreationTimestamp.Compare(a.Metadata.CreationTimestamp), strings.Compare(a.Metadata.Name, b.Metadata.Name))
	})
	pods = slices.DeleteFunc(pods, func(p *knownPod) bool { return p.isEvicted() }) // the deployment replaces an evicted pod
	if len(pods) == 0 {
		return podEvidence{}, nil
	}
	newest := pods[0]
	var e podEvidence
	if c := v.container.of(&newest.pod); c != nil {
		e = c.evidence(newest.runs, newest.Metadata.CreationTimestamp, now)
	}
	if e.missing && v.lacked {
		e = podEvidence{}
	}
	if why := cmp.Or(v.evicted, newest.hasNoRoom(now)); why != "" && e.Exit == nil && isOneOfMany(pods) {
		e.crowded, e.Unhealthy = true, append(e.Unhealthy, "memory: "+why)
	}
	e.Instance = newest.Metadata.Name
	return e, nil
}

// isOneOfMany reports whether another pod has the same template as the first pod.
func isOneOfMany(pods []*knownPod) bool {
	const template = "pod-template-hash"
	return slices.ContainsFunc(pods[1:], func(p *knownPod) bool { return p.Metadata.Labels[template] == pods[0].Metadata.Labels[template] })
}

// noteRedeploy records that the evidence seen caused a rollback of the deployment.
func (v *podView) noteRedeploy(seen podEvidence) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.lacked = v.lacked || seen.missing
}

// noteShed records that the load or the number of pods is being reduced.
func (v *podView) noteShed() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.evicted = ""
}
