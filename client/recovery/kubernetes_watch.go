// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// watchTimeout is the duration of one watch. It also limits how long a silently dead connection
	// stays unnoticed.
	watchTime = time.Minute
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
		async.Sleep(ctx, lookEvery-time.Since(began))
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

// watch applies the changes after version until the watch ends. It returns the version from which
// to resume, or "" if a new list is needed. It returns an error only if the watch did not start.
func (w *podWatch) watch(ctx context.Context, version string) (string, error) {
	path := fmt.Sprintf("%s&watch=1&allowWatchBookmarks=true&timeoutSeconds=%d&resourceVersion=%s", w.path, int(watchTime.Seconds()), version)
	err := w.api.try(ctx, request{method: http.MethodGet, path: path, time: watchTime + apiTime}, func(r io.Reader) error {
		w.view.stands()
		version = w.take(r, version)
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
// the stream breaks before the first event, that event may be the cause, so readEvents returns ""
// to request a new list.
func (w *podWatch) take(r io.Reader, version string) string {
	bounded := &allowance{from: r}
	events := json.NewDecoder(bounded)
	for told := false; ; told = true {
		bounded.left = maxAPI
		var e podEvent
		if err := events.Decode(&e); errors.Is(err, io.EOF) || err != nil && told {
			return version
		} else if err != nil {
			return ""
		}
		var p pod
		if err := json.Unmarshal(e.Object, &p); err != nil || e.Type == "ERROR" { // such as 410 Gone
			return ""
		}
		if e.Type != "BOOKMARK" {
			w.view.change(p, e.Type == "DELETED")
		}
		version = p.Metadata.ResourceVersion
	}
}

// eventLimitReader reads at most left bytes. The caller resets left for each event.
type allowance struct {
	from io.Reader
	left int
}

// Read implements io.Reader.
func (a *allowance) Read(b []byte) (int, error) {
	if a.left <= 0 {
		return 0, errors.New("an event of more than " + strconv.Itoa(maxAPI) + " bytes")
	}
	n, err := a.from.Read(b[:min(len(b), a.left)])
	a.left -= n
	return n, err
}
