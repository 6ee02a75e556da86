// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client/agent"
)

// podServer is a fake API server that serves one pod list and watches on it. It needs no network,
// so it can use the clock of synctest.
type podServer struct {
	mu    sync.Mutex
	asked []string // the requests received, such as "list", "watch 7" or "DELETE pod"
	list  string   // the response to a list; "" for no pods
	// events are sent to the watcher. An empty event ends the watch.
	events chan string
	// refuse can override the server's normal response to a request. It returns nil to keep the
	// normal response.
	refuse func(asked string) *http.Response
}

func newPodServer() (*podServer, *Kubernetes) {
	s := &podServer{events: make(chan string)}
	return s, &Kubernetes{Server: "http://kubernetes", Client: &http.Client{Transport: s}, Namespace: "crew", Deployment: "reader", Selector: "app=reader"}
}

func (s *podServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	asked := r.Method + " " + r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	switch query := r.URL.Query(); {
	case query.Get("watch") != "":
		asked = "watch " + query.Get("resourceVersion")
	case r.Method == http.MethodGet:
		asked = "list"
	}
	s.asked = append(s.asked, asked)
	if s.refuse != nil {
		if resp := s.refuse(asked); resp != nil {
			return resp, nil
		}
	}
	if strings.HasPrefix(asked, "watch") {
		return answer(http.StatusOK, "", &eventStream{ctx: r.Context(), events: s.events}), nil
	}
	return answer(http.StatusOK, "", strings.NewReader(s.list)), nil
}

func answer(code int, retryAfter string, body io.Reader) *http.Response {
	return &http.Response{StatusCode: code, Status: http.StatusText(code), Header: http.Header{"Retry-After": {retryAfter}}, Body: io.NopCloser(body)}
}

// took returns the requests since the last call.
func (s *podServer) took() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.asked = nil }()
	return strings.Join(s.asked, ", ")
}

// eventStream is the response body of a watch.
type eventStream struct {
	ctx    context.Context // the request's context
	events chan string
	rest   string
}

func (e *eventStream) Read(b []byte) (int, error) {
	for e.rest == "" {
		select {
		case e.rest = <-e.events:
			if e.rest == "" {
				return 0, io.EOF
			}
		case <-e.ctx.Done():
			return 0, e.ctx.Err()
		}
	}
	n := copy(b, e.rest)
	e.rest = e.rest[n:]
	return n, nil
}

func podListOf(version int, pods ...string) string {
	return fmt.Sprintf(`{"metadata":{"resourceVersion":"%d"},"items":[%s]}`, version, strings.Join(pods, ","))
}

func event(kind string, version int, status string) string {
	object := strings.Replace(podOf("pod-1", "2026-01-01T10:00:00Z", status), `"metadata":{`, fmt.Sprintf(`"metadata":{"resourceVersion":"%d",`, version), 1)
	return fmt.Sprintf(`{"type":%q,"object":%s}`+"\n", kind, object)
}

const (
	runs    = `{"name":"reader","ready":true,"state":{"running":{}}}`
	crashed = `{"name":"reader","state":{"terminated":{"exitCode":1}}}`
)

func (k *Kubernetes) look(t *testing.T) Failure {
	t.Helper()
	e, err := k.Observe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	kind, _ := Classify(e, Limits{})
	return kind
}

// Claim: the pods are listed once, and then watched from the newest known version. They are listed
// again when that version has expired.
func TestKubernetes_Watches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, k := newPodServer()
		s.list = podListOf(7, podOf("pod-1", "2026-01-01T10:00:00Z", runs))
		defer k.Follow(t.Context())()
		expect := func(what string, kind Failure, asked string) {
			t.Helper()
			synctest.Wait()
			if got := k.look(t); got != kind {
				t.Errorf("%s: %v, want %v", what, got, kind)
			}
			if took := s.took(); took != asked {
				t.Errorf("%s: asked %q, want %q", what, took, asked)
			}
		}
		expect("it runs", None, "list, watch 7")
		<-k.Changed()
		s.events <- event("MODIFIED", 8, crashed)
		<-k.Changed()
		expect("it has crashed", Crash, "")
		s.events <- event("MODIFIED", 9, runs)
		s.events <- event("BOOKMARK", 12, "")
		expect("it runs again", None, "")
		s.events <- "" // the watch ends normally
		time.Sleep(podPollInterval)
		expect("it is watched again", None, "watch 12")
		s.events <- `{"type":"MODI`
		s.events <- ""
		time.Sleep(podPollInterval)
		expect("the stream has broken", None, "list, watch 7")
		s.events <- `{"type":"ERROR","object":{"kind":"Status","code":410}}`
		time.Sleep(podPollInterval)
		expect("the version is forgotten", None, "list, watch 7")
		s.events <- event("DELETED", 13, runs)
		synctest.Wait()
		if e, err := k.Observe(t.Context()); err != nil || e.Instance != "" {
			t.Errorf("its pod is gone: %+v, %v", e, err)
		}
		time.Sleep(watchTimeout + apiTimeout + podPollInterval) // the stream is silent and never ends
		expect("the connection is dead", None, "watch 13")
	})
}

// Claim: without permission to watch, the pods are listed once per second.
func TestKubernetes_MayNotWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, k := newPodServer()
		s.list = podListOf(7, podOf("pod-1", "2026-01-01T10:00:00Z", runs))
		s.refuse = func(asked string) *http.Response {
			if strings.HasPrefix(asked, "watch") {
				return answer(http.StatusForbidden, "", strings.NewReader("no"))
			}
			return nil
		}
		defer k.Follow(t.Context())()
		time.Sleep(3500 * time.Millisecond)
		if took := s.took(); took != "list, watch 7, list, list, list" || k.look(t) != None {
			t.Errorf("asked %q", took)
		}
	})
}

// Claim: no request is sent before Retry-After, given in seconds or as a date. An action waits
// until then, and the pods' state is unknown in the meantime.
func TestKubernetes_RetryAfter(t *testing.T) {
	for name, header := range map[string]func() string{
		"seconds": func() string { return "20" },
		"a date":  func() string { return time.Now().Add(20 * time.Second).UTC().Format(http.TimeFormat) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, k := newPodServer()
				s.list = podListOf(7, podOf("pod-1", "2026-01-01T10:00:00Z", runs))
				busyUntil := time.Now().Add(20 * time.Second)
				s.refuse = func(string) *http.Response {
					if time.Now().Before(busyUntil) {
						return answer(http.StatusTooManyRequests, header(), strings.NewReader("slow down"))
					}
					return nil
				}
				stop := k.Follow(t.Context())
				time.Sleep(5 * time.Second)
				if _, err := k.Observe(t.Context()); err == nil {
					t.Error("the pods are known")
				}
				k.seen.Instance = "pod-1"
				if err := k.Act(t.Context(), HandOver, agent.Decision{}); err != nil || time.Now().Before(busyUntil) {
					t.Errorf("the action has waited %v too short: %v", time.Until(busyUntil), err)
				}
				time.Sleep(2 * time.Second)
				stop()
				asked := strings.Split(s.took(), ", ")
				slices.Sort(asked)
				if want := []string{"DELETE pod-1", "list", "list", "watch 7"}; !slices.Equal(asked, want) {
					t.Errorf("asked %q, want %q", asked, want)
				}
			})
		})
	}
}
