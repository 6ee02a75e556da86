// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// wakeOf returns the labels with which a save keeps the wake time of a version that has the given labels,
// or nil if it has no wake time.
func wakeOf(labels map[string]string) map[string]string {
	if labels[hawser.LabelWake] == "" || labels[labelFinished] != "" {
		return nil
	}
	return wire.Schedule(labels)
}

// setMetadata sets the schema and the labels of req. Unless o has its own, they are the schema and the wake
// time of the handle's version.
func (a *Agent) setMetadata(req *hawserv1.SaveRequest, o *saveOptions) {
	p := a.position()
	req.Schema = o.schema
	if !o.hasSchema && p.hasState { // the schema of a version that the program has not read says nothing about its state
		req.Schema = p.schema
	}
	labels := o.labels
	if labels == nil && !a.isDue {
		labels = p.wake
	}
	req.Labels = wire.GuardLabels(labels, o.tags)
}
