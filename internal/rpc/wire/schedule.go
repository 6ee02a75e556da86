// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import "github.com/hawserdb/hawser"

// The labels with which the runners of all languages mark a version.
const (
	// LabelUnfinished marks a version that was saved in the middle of a step. Such a version has the
	// wake time 0, and the label holds the real wake time.
	LabelUnfinished = "hawser.unfinished"
	// LabelUnfinishedMessage marks an unfinished step that a message has caused.
	LabelUnfinishedMessage = "hawser.unfinished-message"
)

// scheduleLabels determine when an agent is due, in which queue, and under which limit.
var scheduleLabels = []string{
	hawser.LabelWake, LabelUnfinished, LabelUnfinishedMessage, hawser.LabelQueue, hawser.LabelTopic, hawser.LabelListen,
	hawser.LabelLimit, hawser.LabelConcurrency, hawser.LabelRate, hawser.LabelLimitDefinition,
}

// Schedule returns the labels with which a save keeps the wake time and the queue of a version that has
// the given labels. It returns nil for a version whose queue belongs to the lease of its writer.
func Schedule(labels map[string]string) map[string]string {
	if labels[hawser.LabelLease] != "" {
		return nil
	}
	var kept map[string]string
	for _, key := range scheduleLabels {
		value, ok := labels[key]
		if !ok {
			continue
		}
		if kept == nil {
			kept = make(map[string]string)
		}
		kept[key] = value
	}
	return kept
}
