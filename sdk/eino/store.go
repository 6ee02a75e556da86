// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package eino keeps the checkpoints of Eino's graphs and agents in Hawser:
//
//	c, err := client.Dial(client.Config{})
//	...
//	run, err := graph.Compile(ctx, compose.WithCheckPointStore(eino.Store{Client: c}))
//
// Another process, on any machine, continues a graph that was interrupted.
package eino

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/cloudwego/eino/adk"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// DefaultPrefix is the default name prefix of the agents that hold checkpoints.
const DefaultPrefix = "eino"

// Store is a CheckPointStore for compose.WithCheckPointStore, adk.RunnerConfig and
// adk.TurnLoopConfig. Each checkpoint id has its own agent, and each Set saves a new version of
// that agent as a delta. It is safe for concurrent use.
type Store struct {
	// Client is connected to the cluster. The caller closes it.
	Client *client.Client
	// Prefix is the prefix of the agents' names, as in "eino/order-7". If it is empty,
	// [DefaultPrefix] is used.
	Prefix string
}

var (
	_ adk.CheckPointStore   = Store{}
	_ adk.CheckPointDeleter = Store{}
)

// Get returns the newest checkpoint of an id, and reports whether there is one. It sees every Set
// that has returned, in any process.
func (s Store) Get(ctx context.Context, id string) ([]byte, bool, error) {
	agent, err := s.agent(id)
	if err != nil {
		return nil, false, err
	}
	found, err := agent.Restore(ctx)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, fmt.Errorf("get checkpoint %q: %w", id, err)
	}
	return found.State, true, nil
}

// Set saves a checkpoint on a majority of the nodes. If several processes save, the last write
// wins, and the others remain in the agent's history. Set can be retried after any error.
func (s Store) Set(ctx context.Context, id string, checkpoint []byte) error {
	agent, err := s.agent(id)
	if err != nil {
		return err
	}
	if _, err := agent.Save(ctx, checkpoint, client.Overwrite(), client.Label("conversation.kind", "eino")); err != nil {
		return fmt.Errorf("save checkpoint %q: %w", id, err)
	}
	return nil
}

// Delete removes the checkpoint of an id and its history. Deleting a missing checkpoint is not an
// error.
func (s Store) Delete(ctx context.Context, id string) error {
	agent, err := s.agent(id)
	if err != nil {
		return err
	}
	if err := agent.Delete(ctx, client.Overwrite()); err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return fmt.Errorf("delete checkpoint %q: %w", id, err)
	}
	return nil
}

// agent returns the Hawser agent that stores the checkpoint with the given id. If the id is too
// long for an agent name, the name contains a hash of the id instead.
func (s Store) agent(id string) (*client.Agent, error) {
	if s.Client == nil {
		return nil, errors.New("eino.Store has no Client: set it to the result of client.Dial")
	}
	if id == "" {
		return nil, errors.New("the checkpoint id is empty: set one with compose.WithCheckPointID or adk.WithCheckPointID")
	}
	prefix := cmp.Or(s.Prefix, DefaultPrefix)
	name := prefix + "/" + segment(id)
	if len(name) > hawser.MaxAgentName {
		name = fmt.Sprintf("%s/%%-%x", prefix, sha256.Sum256([]byte(id))) // cannot collide, because no escaped id begins with "%-"
	}
	return s.Client.Agent(name), nil
}

// segment escapes a text so that it forms one segment of an agent's name.
func segment(text string) string {
	name := url.PathEscape(text)
	if strings.Trim(text, ".") == "" { // the segments "." and ".." are invalid in a name
		name = strings.ReplaceAll(name, ".", "%2E")
	}
	return name
}
