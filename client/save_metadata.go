// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// wakeTime holds the labels with which a save keeps a version's wake time. It is never modified.
type wakeTime struct{ labels map[string]string }

// wakeOf returns the wake time of a version that has the given labels, or nil if it has none.
func wakeOf(labels map[string]string) *wakeTime {
	if labels[hawser.LabelWake] == "" || labels[labelFinished] != "" {
		return nil
	}
	return &wakeTime{wire.Schedule(labels)}
}

// setMetadata sets the schema and the labels of req. Unless o has its own, they are the schema and the wake
// time of the handle's version.
func (a *Agent) setMetadata(req *hawserv1.SaveRequest, o *saveOptions) {
	p := a.position()
	req.Schema = o.schema
	if !o.hasSchema && p.hasState { // the schema of a version that the program has not read says nothing about its state
		req.Schema = p.schema
	}
	req.Labels = o.labels
	if o.labels == nil && p.wake != nil && !a.isDue {
		req.Labels = p.wake.labels
	}
}
