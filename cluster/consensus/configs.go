// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Configuration lists the members of the cluster.
type Configuration struct {
	// Index is the log index of the configuration, or 0 if there is none yet.
	Index   uint64
	Servers []Server
}

// Server is a member of the cluster.
type Server struct {
	ID string
	// Voter is false for a standby.
	Voter bool
}

// Voters returns the IDs of the voting members, in configuration order.
func (c Configuration) Voters() []string {
	var ids []string
	for _, s := range c.Servers {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// configEntry is a configuration and its log index.
type configEntry struct {
	index uint64
	conf  raft.Configuration
}

func (m configEntry) export() Configuration {
	c := Configuration{Index: m.index}
	for _, s := range m.conf.Servers {
		c.Servers = append(c.Servers, Server{ID: string(s.ID), Voter: s.Suffrage == raft.Voter})
	}
	return c
}

// configHistory holds the state machine's configuration followed by the later ones in the log,
// oldest first. A conditional membership change needs the index of the latest configuration, which
// raft does not expose.
type configHistory []configEntry

// add appends l if it is a configuration entry.
func (c *configHistory) add(l *raft.Log) {
	if l.Type != raft.LogConfiguration {
		return
	}
	conf, err := decodeConfiguration(l.Data)
	if err != nil {
		return // raft cannot decode it either, and reports that
	}
	*c = append(*c, configEntry{l.Index, conf})
}

// truncate drops the configurations at and after index.
func (c *configHistory) truncate(index uint64) {
	*c = slices.DeleteFunc(*c, func(m configEntry) bool { return m.index >= index })
}

// committed drops the configurations that precede the one at index.
func (c *configHistory) committed(index uint64) {
	i := slices.IndexFunc(*c, func(m configEntry) bool { return m.index == index })
	if i > 0 {
		*c = slices.Delete(*c, 0, i)
	}
}

func (c configHistory) latest() configEntry {
	if len(c) == 0 {
		return configEntry{}
	}
	return c[len(c)-1]
}

// decodeConfiguration is like raft.DecodeConfiguration, but returns an error instead of panicking.
func decodeConfiguration(data []byte) (conf raft.Configuration, err error) {
	defer func() {
		if p := recover(); p != nil {
			conf, err = raft.Configuration{}, fmt.Errorf("decode configuration of %d bytes: %v", len(data), p)
		}
	}()
	if len(data) == 0 {
		return raft.Configuration{}, nil
	}
	return raft.DecodeConfiguration(data), nil
}
