// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

// podView is a cache of a deployment's pods, fed by a watch or by lists.
type podView struct {
	container agentContainer
	// changed signals that the result of the evidence method may have changed. Its capacity is 1.
	changed chan struct{}

	mu sync.Mutex
	// followed is true while a Kubernetes watch keeps the cached pods up to date.
	followed bool
	// err is the reason that the pods are currently unknown, or nil.
	err  error
	pods map[string]*knownPod // by name
	// lacked is true if the deployment was rolled back because an image, secret or config map was
	// missing, and no container has started since. If the older image then seems to be missing too,
	// the supervisor blames the image registry and does not roll back again.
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
func (v *podView) markWatching() { v.fail(nil) }

// fail records an error that prevents the cache of pods from being updated. A nil error clears it.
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
	if why := cmp.Or(v.evicted, newest.unschedulableReason(now)); why != "" && e.Exit == nil && isOneOfMany(pods) {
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

// noteRedeploy records that the deployment was rolled back because of the given evidence.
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

const (
	// watchTimeout is the duration of one watch. It also limits how long a silently dead connection
	// stays unnoticed.
	watchTimeout = time.Minute
	// watchAgainAfter is the delay before retrying a watch that the API server forbade.
	watchAgainAfter = 5 * time.Minute
)

type podList struct {
	Metadata struct {
		ResourceVersion string `json:"resourceVersion"`
	} `json:"metadata"`
	Items []pod `json:"items"`
}

func listPods(ctx context.Context, api *apiClient, path string) (list podList, err error) {
	err = api.try(ctx, request{method: http.MethodGet, path: path}, decode(&list))
	return list, err
}

// podWatch keeps a view of pods up to date.
type podWatch struct {
	api  *apiClient
	path string // the path and query that list the pods
	view *podView
}

// start runs the watch in a goroutine until ctx ends or stop is called.
func (w *podWatch) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	w.view.setFollowed(true)
	var task sync.WaitGroup
	task.Go(func() { w.run(ctx) })
	return func() {
		cancel()
		task.Wait()
		w.view.setFollowed(false)
	}
}

// run lists the pods, and then watches them from the resource version of that list. It lists them
// again if that version has expired, and once per second while the API server forbids the watch.
func (w *podWatch) run(ctx context.Context) {
	version := "" // the resource version of the newest known change, or ""
	var again time.Time
	for ctx.Err() == nil {
		began := time.Now()
		if version == "" {
			list, err := listPods(ctx, w.api, w.path)
			if ctx.Err() != nil {
				return
			}
			w.view.replace(list.Items, err)
			version = list.Metadata.ResourceVersion
		}
		if version != "" && began.After(again) {
			var err error
			if version, err = w.watch(ctx, version); isForbidden(err) {
				again = time.Now().Add(watchAgainAfter)
			} else if err != nil && ctx.Err() == nil {
				w.view.fail(err)
			}
		} else {
			version = ""
		}
		async.Sleep(ctx, podPollInterval-time.Since(began))
	}
}

// isForbidden reports whether err means that the API server does not permit the watch.
func isForbidden(err error) bool {
	return isStatus(err, http.StatusForbidden) || isStatus(err, http.StatusMethodNotAllowed)
}

// podEvent is one event of a watch stream.
type podEvent struct {
	Type   string          `json:"type"`
	Object json.RawMessage `json:"object"`
}

// watch applies the changes to pods after the given Kubernetes resource version, until the watch
// ends. It returns the resource version from which to resume, or "" if the pods must be listed
// again. It returns an error only if the watch did not start.
func (w *podWatch) watch(ctx context.Context, version string) (string, error) {
	path := fmt.Sprintf("%s&watch=1&allowWatchBookmarks=true&timeoutSeconds=%d&resourceVersion=%s", w.path, int(watchTimeout.Seconds()), version)
	err := w.api.try(ctx, request{method: http.MethodGet, path: path, timeout: watchTimeout + apiTimeout}, func(r io.Reader) error {
		w.view.markWatching()
		version = w.readEvents(r, version)
		return nil
	})
	if isStatus(err, http.StatusGone) {
		return "", nil
	}
	if isForbidden(err) {
		return "", err
	}
	return version, err
}

// readEvents applies events until the stream ends, and returns the version from which to resume. If
// the stream breaks before any event is applied, readEvents returns "" to request a new list. The
// first event may have caused the failure, and a resumed watch would receive it again.
func (w *podWatch) readEvents(r io.Reader, version string) string {
	bounded := &eventLimitReader{from: r}
	events := json.NewDecoder(bounded)
	for received := false; ; received = true {
		bounded.left = maxAPI
		var e podEvent
		if err := events.Decode(&e); errors.Is(err, io.EOF) || err != nil && received {
			return version
		} else if err != nil {
			return ""
		}
		var p pod
		if err := json.Unmarshal(e.Object, &p); err != nil || e.Type == "ERROR" { // an ERROR event reports, for example, 410 Gone
			return ""
		}
		if e.Type != "BOOKMARK" {
			w.view.change(p, e.Type == "DELETED")
		}
		version = p.Metadata.ResourceVersion
	}
}

// eventLimitReader reads at most left bytes. The caller resets left for each event.
type eventLimitReader struct {
	from io.Reader
	left int
}

// Read implements io.Reader.
func (a *eventLimitReader) Read(b []byte) (int, error) {
	if a.left <= 0 {
		return 0, errors.New("a watch event is larger than " + strconv.Itoa(maxAPI) + " bytes")
	}
	n, err := a.from.Read(b[:min(len(b), a.left)])
	a.left -= n
	return n, err
}
