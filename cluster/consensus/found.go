// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
)

// Found makes the complete checkpoint in checkpoint the first state of a new cluster, whose only
// member is the replica cfg.ID in the new directory cfg.Dir. The machine is empty, and the
// checkpoint lies on its file system. Index and term go on from the checkpoint's. Errors are
// those of [Adopt]; the directory is of no use after one.
func Found(cfg Config, checkpoint string, meta fsm.Meta) error {
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(cfg.ID), Address: raft.ServerAddress(cfg.ID)}
	meta.Configuration = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}})
	meta.ConfigurationIndex = meta.Index
	return Adopt(cfg, checkpoint, meta)
}

// ConfigurationOf returns the members of the cluster as a state has them.
func ConfigurationOf(meta fsm.Meta) (Configuration, error) {
	conf, err := decodeConfiguration(meta.Configuration)
	if err != nil {
		return Configuration{}, damaged("state", "configuration: %w", err)
	}
	return configEntry{meta.ConfigurationIndex, conf}.export(), nil
}
