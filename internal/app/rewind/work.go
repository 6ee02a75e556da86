// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/warning"
)

// checkWork reports the work that starts because of the command. The first rule that applies decides.
func (a *agentCheck) checkWork() {
	current := schedule{wake: never}
	isSame := false
	if head := a.Live.Version; head != nil {
		current = scheduleOf(a.Name, *head, a.isServed)
		isSame = head.SHA256 == a.Version.SHA256 && current == a.next
	}
	trigger := a.trigger(current)
	_, asks := a.Version.Labels[hawser.LabelAsks]
	wasFinished := current.isFinished || a.undone.hasFinished
	switch {
	case a.next.isFinished:
	case a.next.isRun && a.Archived.CopyOf != "":
		a.add(warning.WorkRepeats, "the copy is a durable run, so a worker executes its remaining steps and child runs again, even steps that must run only once; "+
			"a copy outside the prefix runs is not executed")
	case a.next.isRun && a.isOutdated() && !isSame:
		a.add(warning.WorkRepeats, warning.RunRepeats)
	case a.cut != nil && a.cut.Returned > 0:
		a.add(warning.WorkRepeats, fmt.Sprintf("it handles the messages that return to its inbox again (%d)", a.cut.Returned))
	case isSame:
	case a.reopensServerRun():
		a.add(warning.WorkRepeats, "the run has continued after this version, and the server may execute it again if its thread goes back too")
	case trigger != "" && (a.isOutdated() || wasFinished):
		a.add(warning.WorkRepeats, trigger+", and any work that followed this version runs again, except for the effects in its journal")
	case trigger != "" && a.Archived.CopyOf != "":
		a.add(warning.WorkStarts, trigger+", so work that "+a.Archived.CopyOf+" has not recorded yet happens twice")
	case trigger != "":
		a.add(warning.WorkStarts, trigger)
	case asks && a.isOutdated():
		a.add(warning.WorkRepeats, "its question is open again, and an answer repeats any work that followed this version, except for the effects in its journal")
	case wasFinished:
		a.add(warning.WorkRepeats, "it has finished, and runs again from this version when a program or a message starts it")
	case a.Live.Owner != "" && a.isOutdated():
		a.add(warning.WorkRepeats, "it is running, and its next owner may run the steps after this version again, except for the effects in its journal")
	}
}

// reopensServerRun reports whether the record of a LangGraph server's run returns to an outdated version.
// No schedule shows that work, because a restore keeps the thread's served agent and only sends it a message.
func (a *agentCheck) reopensServerRun() bool {
	isKnown := a.Own != 0 || a.Live.Version != nil
	return thread.IsBelow(a.Name, layout.Runs) && isKnown && a.isOutdated()
}

// trigger describes why a worker starts the agent. It returns "" if the command adds no reason to
// those of the current schedule.
func (a *agentCheck) trigger(current schedule) string {
	switch {
	case a.next.wake == 0:
		return "a worker starts it at once"
	case a.hasMessages && a.next.listens && !current.listens:
		return "a worker starts it for its pending messages"
	case a.next.wake != never && a.next.wake != current.wake:
		return "a worker starts it for its wake time " + time.UnixMilli(a.next.wake).UTC().Format(time.RFC3339)
	}
	return ""
}

// isOutdated reports whether the version's agent may have continued after that version.
func (a *agentCheck) isOutdated() bool {
	if a.Archived.CopyOf != "" {
		isReplaced := a.Live.Version != nil // an earlier copy may have continued
		return isReplaced || a.Archived.SourceHead != a.Version.Number
	}
	return a.Own == 0 || a.Own != a.lastSaved()
}
