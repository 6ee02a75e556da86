// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
)

// These annotations hold a replicaset's current revision number, and the comma-separated revision
// numbers that the replicaset had before the deployment rolled back to it.
const (
	revisionLabel   = "deployment.kubernetes.io/revision"
	revisionHistory = "deployment.kubernetes.io/revision-history"
)

// revision is a replicaset, which stores one of the deployment's pod templates.
type revision struct {
	Metadata struct {
		Annotations map[string]string `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		Template map[string]any `json:"template"`
	} `json:"spec"`
}

// numbers returns all revision numbers that r has had, including the current one.
func (r *revision) numbers() (list []int) {
	for number := range strings.SplitSeq(r.Metadata.Annotations[revisionHistory]+","+r.Metadata.Annotations[revisionLabel], ",") {
		if n, err := strconv.Atoi(number); err == nil {
			list = append(list, n)
		}
	}
	return list
}

// undo switches the deployment to the pod template of the previous build.
func (k *Kubernetes) undo(ctx context.Context) error {
	var list struct {
		Items []revision `json:"items"`
	}
	if err := k.api().get(ctx, k.selected("/apis/apps/v1", "replicasets"), &list); err != nil {
		return err
	}
	older := buildBefore(list.Items)
	if older == nil {
		return &hawser.Error{Code: hawser.CodeRefused, Op: "redeploy", Key: k.Namespace + "/" + k.Deployment, Msg: "the Deployment has no previous revision"}
	}
	template := older.Spec.Template
	if metadata, ok := template["metadata"].(map[string]any); ok {
		if labels, ok := metadata["labels"].(map[string]any); ok {
			delete(labels, "pod-template-hash")
		}
	}
	return k.patchAs(ctx, "application/json-patch+json", []map[string]any{{"op": "replace", "path": "/spec/template", "value": template}})
}

// buildBefore returns the newest revision whose build differs from the current build, or nil. It
// skips any build from which the deployment was once rolled back, because such a build has failed.
func buildBefore(revisions []revision) *revision {
	type entry struct {
		number   int
		build    string
		revision *revision
	}
	var history []entry
	for i := range revisions {
		build := buildOf(revisions[i].Spec.Template)
		for _, number := range revisions[i].numbers() {
			history = append(history, entry{number, build, &revisions[i]})
		}
	}
	slices.SortFunc(history, func(a, b entry) int { return cmp.Compare(b.number, a.number) })
	made := map[string]int{} // the revision number at which each build first appeared
	for _, t := range history {
		made[t.build] = t.number
	}
	seen := map[string]bool{}
	for i, t := range history {
		if i > 0 && !seen[t.build] && made[history[i-1].build] > made[t.build] {
			return t.revision
		}
		seen[t.build] = true
	}
	return nil
}

// buildOf returns a key for the build that a pod template runs. Templates that differ only in
// HAWSER_SHED have the same key.
func buildOf(template map[string]any) string {
	var t struct {
		Spec map[string]any `json:"spec"`
	}
	data, err := json.Marshal(template)
	if err == nil {
		err = json.Unmarshal(data, &t) // a deep copy, which is modified below
	}
	containers, _ := t.Spec["containers"].([]any)
	for _, c := range containers {
		c, _ := c.(map[string]any)
		env, _ := c["env"].([]any)
		env = slices.DeleteFunc(env, func(e any) bool {
			variable, _ := e.(map[string]any)
			return variable["name"] == EnvShed
		})
		if delete(c, "env"); len(env) > 0 {
			c["env"] = env
		}
	}
	if build, marshalErr := json.Marshal(t.Spec); err == nil && marshalErr == nil {
		return string(build)
	}
	return string(data)
}

// deployment holds the fields of a Deployment that this package reads.
type deployment struct {
	Spec struct {
		Replicas int `json:"replicas"`
		Template struct {
			Metadata struct {
				Annotations map[string]string `json:"annotations"`
			} `json:"metadata"`
			Spec struct {
				Containers []struct {
					Name string `json:"name"`
					Env  []struct {
						Name  string `json:"name"`
						Value string `json:"value"`
					} `json:"env"`
				} `json:"containers"`
			} `json:"spec"`
		} `json:"template"`
	} `json:"spec"`
}

// shed halves the replicas if the nodes lack memory. Otherwise it increments HAWSER_SHED, which
// makes the deployment replace its pods.
func (k *Kubernetes) shed(ctx context.Context, crowded bool) error {
	var d deployment
	if err := k.api().get(ctx, k.path("/apis/apps/v1", "deployments", k.Deployment), &d); err != nil {
		return err
	}
	if n := d.Spec.Replicas; crowded && n > 1 {
		return k.patch(ctx, map[string]any{"spec": map[string]any{"replicas": (n + 1) / 2}})
	}
	var names []string
	sheds := map[string]int{}
	for _, c := range d.Spec.Template.Spec.Containers {
		names = append(names, c.Name)
		for _, e := range c.Env {
			if e.Name == EnvShed {
				sheds[c.Name], _ = strconv.Atoi(e.Value) // 0 if invalid
			}
		}
	}
	name := agentContainer{k.Container, k.Deployment}.choose(d.Spec.Template.Metadata.Annotations, names)
	if name == "" {
		return hawser.Errorf(hawser.CodeNotFound, "shed", k.Namespace+"/"+k.Deployment, "the Deployment has no container %q", k.Container)
	}
	env := []map[string]any{{"name": EnvShed, "value": strconv.Itoa(sheds[name] + 1)}}
	containers := []map[string]any{{"name": name, "env": env}}
	return k.patch(ctx, map[string]any{"spec": map[string]any{"template": map[string]any{"spec": map[string]any{"containers": containers}}}})
}
