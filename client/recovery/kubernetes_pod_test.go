// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
)

// at returns the timestamp of the moment that is d after the creation of the test pods.
func at(d time.Duration) string {
	return time.Date(2026, 1, 1, 10, 0, 0, 0, time.UTC).Add(d).Format(time.RFC3339)
}

func ended(reason string, from, to time.Duration) string {
	return fmt.Sprintf(`{"terminated":{"exitCode":1,"reason":%q,"startedAt":%q,"finishedAt":%q}}`, reason, at(from), at(to))
}

// reader returns the JSON status of the container named "reader", which runs the agent.
func reader(restarts int, isReady bool, state, last string) string {
	return fmt.Sprintf(`{"name":"reader","restartCount":%d,"ready":%t,"state":%s,"lastState":%s}`, restarts, isReady, state, last)
}

const (
	isRunning = `{"running":{}}`
	loops     = `{"waiting":{"reason":"CrashLoopBackOff"}}`
)

// Claim: a build has failed if it fails to start twice in a row, whatever the pod's earlier
// history. An out-of-memory kill is detected even after the kubelet has restarted the container.
func TestKubernetes_Runs(t *testing.T) {
	const s, m = time.Second, time.Minute
	up := reader(0, true, isRunning, "{}")
	for name, c := range map[string]struct {
		statuses []string // the container's successive statuses
		want     Failure
	}{
		"a second crash, after nine good minutes": {[]string{
			up, reader(0, false, ended("Error", 0, 9*m), "{}"), reader(1, false, isRunning, ended("Error", 0, 9*m)), reader(1, false, ended("Error", 9*m, 18*m), "{}"),
		}, Crash},
		"a start that fails after nine good minutes":    {[]string{up, reader(1, false, loops, ended("Error", 9*m, 9*m+s))}, Crash},
		"and the next one":                              {[]string{up, reader(1, false, loops, ended("Error", 9*m, 9*m+s)), reader(2, false, loops, ended("Error", 10*m, 10*m+s))}, FailedDeployment},
		"a pod of three weeks, seen for the first time": {[]string{reader(7, false, loops, ended("Error", 500*time.Hour, 500*time.Hour+s))}, Crash},
		"a pod that has never come up":                  {[]string{reader(1, false, loops, ended("Error", 2*s, 3*s))}, FailedDeployment},
		"out of memory, and started again":              {[]string{up, reader(1, true, isRunning, ended("OOMKilled", 0, 9*m))}, ExhaustedResources},
		"out of memory long ago":                        {[]string{reader(1, true, isRunning, ended("OOMKilled", 0, 9*m))}, None},
		"a crash long ago":                              {[]string{up, reader(1, true, isRunning, ended("Error", 0, 9*m))}, None},
	} {
		t.Run(name, func(t *testing.T) {
			v := newPodView(agentContainer{deployment: "reader"})
			var kind Failure
			var evidence []string
			for _, status := range c.statuses {
				e := v.see(t, podOf("pod", at(0), status))
				kind, evidence = Classify(e.Evidence, Limits{})
			}
			if kind != c.want {
				t.Errorf("%v from %q, want %v", kind, evidence, c.want)
			}
		})
	}
}

// Claim: a standby pod counts as started, even if only the owner passes the readiness probe. A
// later build that crashes twice before it requests the agent counts as a failed deployment.
func TestKubernetes_PassiveIsNeverReady(t *testing.T) {
	const s = time.Second
	v, p := newPodView(agentContainer{deployment: "reader"}), &progressMonitor{isReplica: true}
	see := func(status string) Evidence {
		e := v.see(t, podOf("pod", at(0), status)).Evidence
		p.complete(&e)
		return e
	}
	see(reader(0, false, isRunning, "{}"))
	p.record(p.incarnation, observation{answered: true, holds: true, reports: true, waits: true}, time.Now())
	if e := see(reader(0, false, isRunning, "{}")); !e.Ready {
		t.Errorf("it waits, and is %+v", e)
	}
	for i, want := range []Failure{Crash, Crash, FailedDeployment} {
		from := time.Duration(i) * 30 * s
		if kind, evidence := Classify(see(reader(i, false, ended("Error", from, from+s), "{}")), Limits{}); kind != want {
			t.Errorf("crash %d: %v from %q, want %v", i+1, kind, evidence, want)
		}
	}
}

// see loads a list of pods into the cache, and returns the evidence as of one hour after the pods
// were created.
func (v *podView) see(t *testing.T, pods ...string) podEvidence {
	t.Helper()
	var list podList
	if err := decode(&list)(strings.NewReader(podListOf(1, pods...))); err != nil {
		t.Fatal(err)
	}
	v.replace(list.Items, nil)
	e, err := v.evidence(time.Date(2026, 1, 1, 11, 0, 0, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// Claim: if an object that the pod needs is missing, the supervisor rolls the deployment back by
// one build. If the older build is missing too, the supervisor assumes that the registry is at
// fault and lets the kubelet keep retrying.
func TestKubernetes_RegistryHasLostAll(t *testing.T) {
	lacks := `{"name":"reader","state":{"waiting":{"reason":"ImagePullBackOff","message":"reader:43: not found"}}}`
	v := newPodView(agentContainer{deployment: "reader"})
	first := v.see(t, podOf("new", at(0), lacks))
	v.noteRedeploy(first)
	then := v.see(t, podOf("older", at(0), lacks))
	if first.Exit == nil || then.Exit != nil {
		t.Errorf("first %+v, then %+v", first, then)
	}
	v.see(t, podOf("older", at(0), reader(0, true, isRunning, "{}")))
	if e := v.see(t, podOf("newest", at(0), lacks)); e.Exit == nil {
		t.Errorf("after one that came up: %+v", e)
	}
	if e := v.see(t, podOf("newest", at(time.Hour-missingAfter/2), lacks)); e.Exit != nil {
		t.Errorf("at first sight: %+v", e)
	}
}

// Claim: a deployment's replicas are halved when the nodes lack the memory for all of its pods. A
// single replica is not removed.
func TestKubernetes_Crowded(t *testing.T) {
	full := `"status":{"conditions":[{"type":"PodScheduled","reason":"Unschedulable","message":"0/3 nodes are available: 3 Insufficient memory.","lastTransitionTime":"` + at(0) + `"}],`
	waits := strings.Replace(podOf("b", at(time.Minute), ""), `"status":{`, full, 1)
	lives := podOf("a", at(0), reader(0, true, isRunning, "{}"))
	evicted := strings.Replace(lives, `"status":{`, `"status":{"reason":"Evicted","message":"The node was low on resource: memory.",`, 1)
	v := newPodView(agentContainer{deployment: "reader"})
	if e := v.see(t, waits); e.crowded {
		t.Errorf("the only one: %+v", e)
	}
	if e := v.see(t, lives, waits); !e.crowded || e.Unhealthy == nil {
		t.Errorf("no room for one of two: %+v", e)
	}
	other := strings.ReplaceAll(lives, `"a"`, `"c"`)
	v.see(t, lives, other)
	if e := v.see(t, evicted, other, podOf("d", at(time.Minute), "")); !e.crowded || e.Instance != "d" {
		t.Errorf("one of two was evicted: %+v", e)
	}
	v.noteShed()
	if e := v.see(t, evicted, other, podOf("d", at(time.Minute), "")); e.crowded {
		t.Errorf("after that was heeded: %+v", e)
	}
	for replicas, want := range map[int]string{5: `{"spec":{"replicas":3}}`, 1: `"HAWSER_SHED"`} {
		a := &apiServer{deployment: fmt.Sprintf(`{"spec":{"replicas":%d,"template":{"spec":{"containers":[{"name":"reader"}]}}}}`, replicas)}
		k := cluster(t, a)
		k.seen.crowded = true
		if err := k.Act(t.Context(), Shed, agent.Decision{}); err != nil {
			t.Fatal(err)
		}
		if did := a.done(); len(did) != 1 || !strings.Contains(did[0], want) {
			t.Errorf("of %d replicas: did %q", replicas, did)
		}
	}
}

// Claim: the kubelet restarts a crashed container in place. Only a pod in backoff is replaced.
func TestKubernetes_RestartsInPlace(t *testing.T) {
	for status, want := range map[string]int{
		reader(0, false, ended("Error", 0, time.Second), "{}"):  0,
		reader(1, false, loops, ended("Error", 0, time.Second)): 1,
	} {
		a := &apiServer{pods: podOf("new", at(0), status)}
		k := cluster(t, a)
		if _, err := k.Observe(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := k.Act(t.Context(), Restart, agent.Decision{}); err != nil || len(a.done()) != want {
			t.Errorf("%s: did %q, %v", status, a.done(), err)
		}
	}
}

// Claim: a restarted supervisor does not return to a build that was rolled back.
func TestKubernetes_BuildBefore(t *testing.T) {
	of := func(number int, history, image string) revision {
		r := revision{}
		r.Metadata.Annotations = map[string]string{revisionLabel: fmt.Sprint(number), revisionHistory: history}
		r.Spec.Template = map[string]any{"spec": map[string]any{"image": image}}
		return r
	}
	for name, c := range map[string]struct {
		revisions []revision
		want      string
	}{
		"none":                {nil, ""},
		"the only one":        {[]revision{of(1, "", "41")}, ""},
		"the one before":      {[]revision{of(1, "", "41"), of(2, "", "42"), of(3, "", "43")}, "42"},
		"43 was left":         {[]revision{of(1, "", "41"), of(4, "2", "42"), of(3, "", "43")}, "41"},
		"43 and 42 were left": {[]revision{of(5, "1", "41"), of(4, "2", "42"), of(3, "", "43")}, ""},
		"44 came after that":  {[]revision{of(1, "", "41"), of(4, "2", "42"), of(3, "", "43"), of(5, "", "44")}, "42"},
		"43 has come again":   {[]revision{of(1, "", "41"), of(4, "2", "42"), of(5, "3", "43"), of(6, "", "44")}, "43"},
	} {
		got := ""
		if r := buildBefore(c.revisions); r != nil {
			got = r.Spec.Template["spec"].(map[string]any)["image"].(string)
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
