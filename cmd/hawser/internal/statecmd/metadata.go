// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"errors"
	"maps"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	flagContentType = "content-type"
	flagSchema      = "schema"
	flagClearWake   = "clear-wake"
)

// headOf returns an agent's head, or the zero value if it has none.
func headOf(ctx context.Context, agent *client.Agent) (hawser.Version, error) {
	info, err := agent.Show(ctx)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return hawser.Version{}, nil
	case err != nil || info.Version == nil:
		return hawser.Version{}, err
	}
	return *info.Version, nil
}

// metadataOptions returns the schema, content type and labels of a manual save that follows head.
// labels holds the labels from the flags.
func metadataOptions(c *cli.Context, head hawser.Version, labels map[string]string) []client.SaveOption {
	if c.IsSet(flagSchema) {
		head.Schema = c.String(flagSchema)
	}
	if c.IsSet(flagContentType) {
		head.ContentType = c.String(flagContentType)
	}
	kept := keptLabels(head)
	if _, hasWake := labels[hawser.LabelWake]; hasWake || c.Bool(flagClearWake) {
		for _, key := range []string{hawser.LabelWake, wire.LabelUnfinished, wire.LabelUnfinishedMessage, labelRunWake} {
			delete(kept, key)
		}
	}
	return []client.SaveOption{client.Schema(head.Schema), client.ContentType(head.ContentType), client.Labels(kept), client.Labels(labels)}
}

// labelRunWake holds the wake time of a durable run.
const labelRunWake = "wake"

// keptLabels returns the labels that determine when the agent of head runs.
func keptLabels(head hawser.Version) map[string]string {
	switch {
	case client.Finished(head):
		return nil // the save revives the agent, but must not revive an obsolete wake time
	case rewind.IsRun(head.Agent.Name, head):
		kept := maps.Clone(head.Labels) // a worker needs all labels of a run to resume it
		delete(kept, wire.LabelArchive)
		return kept
	}
	return wire.Schedule(head.Labels)
}
