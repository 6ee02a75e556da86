// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"net/http"
	"time"

	"github.com/hawserdb/hawser/client/agent"
)

// Kubernetes is a [Subject] for a deployment that runs an agent, usually in one pod. It calls the
// API server's REST API directly. It needs permission to get, list, watch and delete pods, to list
// replicasets, and to get and patch the deployment. Without permission to watch, it lists the pods
// once per second. It performs the actions as follows:
//
//	restart                leaves it to the kubelet; deletes a pod that is in backoff,
//	                       so that the deployment creates a new one
//	hand over, roll back   deletes the pod
//	redeploy               restores the pod template of the previous build
//	shed                   increments HAWSER_SHED in the pod's environment; halves the
//	                       replicas if there are several and the nodes lack memory
//	quarantine, finish     scales to zero replicas
//
// The supervisor asks the store for the health of the instance that is named after the newest pod,
// which is the default of client.Config.Instance.
type Kubernetes struct {
	// Server is the address of the API server, such as "https://10.0.0.1". Required.
	Server string
	// Client sends the requests and holds the TLS configuration. If nil, http.DefaultClient is
	// used.
	Client *http.Client
	// Token returns the bearer token for a request. If Token is nil, none is sent. Service account
	// tokens rotate, so read the file on every call.
	Token func() (string, error)
	// Namespace and Deployment identify the deployment, and Selector is the label selector of its
	// pods. All three are required. Container names the agent's container. If it is empty, the
	// pod's default or first container is used.
	Namespace, Deployment, Selector, Container string
	// RollBack rolls the agent's state back to an older version. If it is nil, the agent's program
	// must do that itself.
	RollBack func(ctx context.Context) error

	// pods holds the known pods, and busy holds the API server's latest Retry-After. Both are
	// created on first use.
	pods *podView
	busy *holdOff
	// seen is the last result of Observe. next is the earliest time at which Observe may list the
	// pods again, and is used only when no watch is running.
	seen podEvidence
	next time.Time
}

var (
	_ Subject  = (*Kubernetes)(nil)
	_ Finisher = (*Kubernetes)(nil)
	_ Follower = (*Kubernetes)(nil)
)

// podPollInterval is the interval for listing pods that cannot be watched.
const podPollInterval = time.Second

func (k *Kubernetes) view() *podView {
	if k.pods == nil {
		k.pods = newPodView(agentContainer{k.Container, k.Deployment})
	}
	return k.pods
}

// Follow implements [Follower] by watching the pods.
func (k *Kubernetes) Follow(ctx context.Context) (stop func()) {
	w := podWatch{api: k.api(), path: k.podsPath(), view: k.view()}
	return w.start(ctx)
}

// Changed implements [Subject]. It signals changes to the pods while they are watched.
func (k *Kubernetes) Changed() <-chan struct{} { return k.view().changed }

// Observe implements [Subject]. Unless Follow is running, it lists the pods at most once per
// second.
func (k *Kubernetes) Observe(ctx context.Context) (Evidence, error) {
	v := k.view()
	if !v.isFollowed() && !time.Now().Before(k.next) {
		k.next = time.Now().Add(podPollInterval)
		list, err := listPods(ctx, k.api(), k.podsPath())
		v.replace(list.Items, err)
	}
	var err error
	k.seen, err = v.evidence(time.Now())
	return k.seen.Evidence, err
}

// Act implements [Subject].
func (k *Kubernetes) Act(ctx context.Context, action Action, _ agent.Decision) error {
	k.next = time.Time{}
	switch action {
	case Stop:
		return k.Finish(ctx)
	case Redeploy:
		k.view().noteRedeploy(k.seen)
		return k.undo(ctx)
	case Shed:
		k.view().noteShed()
		return k.shed(ctx, k.seen.crowded)
	case RollBack:
		if k.RollBack != nil {
			if err := k.RollBack(ctx); err != nil {
				return err
			}
		}
	case Restart:
		if k.seen.restarts { // the kubelet restarts the container in place, which keeps the previous logs
			return nil
		}
	case HandOver:
	}
	return k.deletePod(ctx)
}

// deletePod deletes the pod that was last observed. It does not delete a newer pod, because the
// purpose of the deletion is to get a new pod.
func (k *Kubernetes) deletePod(ctx context.Context) error {
	if k.seen.Instance == "" {
		if _, err := k.Observe(ctx); err != nil || k.seen.Instance == "" {
			return err
		}
	}
	err := k.api().send(ctx, request{method: http.MethodDelete, path: k.path("/api/v1", "pods", k.seen.Instance)}, nil)
	if isStatus(err, http.StatusNotFound) {
		return nil
	}
	return err
}

// Finish implements [Finisher]. It scales the deployment to zero replicas, because a deployment
// restarts every container that exits.
func (k *Kubernetes) Finish(ctx context.Context) error {
	return k.patch(ctx, map[string]any{"spec": map[string]any{"replicas": 0}})
}
