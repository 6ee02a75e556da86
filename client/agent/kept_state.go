// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"sync/atomic"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/memo"
	"github.com/hawserdb/hawser/client/internal/unknown"
)

// keptState holds the decoded parts of a served agent's state, which the client caches between claims and
// votes. It only saves work: each state is still migrated, decoded and checked from its stored bytes. It is nil
// outside of [Serve], and is safe for concurrent use.
type keptState struct {
	client *client.Client
	agent  hawser.AgentID
	// tree belongs to the state that was last decoded.
	tree atomic.Pointer[memo.Tree]
}

func newKeptState(c *client.Client, name string) *keptState {
	k := &keptState{client: c, agent: c.Agent(name).ID()}
	k.tree.Store(link.Of(c).Tree(k.agent))
	return k
}

func (k *keptState) hasTree() bool { return k != nil && k.tree.Load() != nil }

// decodeState decodes data, which has the schema of this build.
func decodeState[S any](codec Codec, k *keptState, data []byte) (d decoded[S], err error) {
	switch {
	case codec != JSON:
		d.state = new(S)
		err = codec.Decode(data, d.state)
	case k == nil || !link.Of(k.client).MayHoldTree(len(data)):
		d.state, d.unknown, err = unknown.Decode[S](data)
	default:
		var tree *memo.Tree
		d.state, d.unknown, tree, err = memo.Decode[S](data, k.tree.Load())
		if old := k.tree.Swap(tree); old != nil || tree != nil {
			link.Of(k.client).KeepTree(k.agent, tree)
		}
	}
	return d, err
}

// encodeState encodes a state without its unknown fields.
func encodeState[S any](codec Codec, k *keptState, state *S) ([]byte, error) {
	if codec != JSON || k == nil {
		return codec.Encode(state)
	}
	return memo.Encode(state, k.tree.Load())
}
