// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"path"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// runLabel is the label in which the agents of a stream of the Workflow SDK name their run.
const runLabel = "hawser.parent"

// WorkflowStreams returns the live agents that store the streams of the Workflow SDK's run with this
// name, or nil for any other agent. They are no [Members], because several runs can write to one stream.
func WorkflowStreams(ctx context.Context, c *client.Client, name string) ([]string, error) {
	runs := path.Dir(name)
	if path.Base(runs) != "runs" {
		return nil, nil
	}
	isOfRun := func(a hawser.Agent) bool { return a.Version != nil && a.Version.Labels[runLabel] == name }
	prefix := path.Dir(runs)
	index, err := show(ctx, c.Agent(path.Join(prefix, "streams", path.Base(name))))
	if err != nil || !isOfRun(index) {
		return nil, err
	}
	pages, err := listServer(ctx, c, path.Join(prefix, "chunks"), onlyLive)
	var names []string
	for _, page := range pages {
		if isOfRun(*page.Live) {
			names = append(names, page.Name)
		}
	}
	return append(names, index.ID.Name), err
}
