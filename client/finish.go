// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"github.com/hawserdb/hawser"
)

// labelFinished is the label of versions that were saved with [Finish].
const labelFinished = "hawser.finished"

// Finish marks the version as the agent's last, meaning that its work is done. [Finished] reads the
// mark. The mark is a label, so it is omitted if the save already has hawser.MaxLabels labels.
func Finish() SaveOption {
	return saveOption(func(o *saveOptions) {
		if len(o.labels) < hawser.MaxLabels {
			o.labels = labelOption{labelFinished: "true"}.add(o.labels)
		}
	})
}

// Finished reports whether a version was saved with [Finish]. A version created by a rollback or a
// fork is never finished, because the agent is meant to resume from it.
func Finished(v hawser.Version) bool {
	return v.Labels[labelFinished] != "" && v.Origin.IsZero()
}
