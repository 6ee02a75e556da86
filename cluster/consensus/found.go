// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
)

// Found bootstraps a new cluster from the complete checkpoint in the directory checkpoint. The only
// member is the replica cfg.ID, in the new directory cfg.Dir. The state machine must be empty and
// on the same file system as the checkpoint. The index and term continue from the checkpoint's.
// Found returns the same errors as [Adopt], and the directory is unusable after an error.
func Found(cfg Config, checkpoint string, meta fsm.Meta) error {
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(cfg.ID), Address: raft.ServerAddress(cfg.ID)}
	meta.Configuration = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}})
	meta.ConfigurationIndex = meta.Index
	return Adopt(cfg, checkpoint, meta)
}

// ConfigurationOf returns the cluster configuration recorded in meta.
func ConfigurationOf(meta fsm.Meta) (Configuration, error) {
	conf, err := decodeConfiguration(meta.Configuration)
	if err != nil {
		return Configuration{}, damaged("state", "configuration: %w", err)
	}
	return configEntry{meta.ConfigurationIndex, conf}.export(), nil
}
