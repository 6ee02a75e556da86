// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package oldtext recognizes the texts of releases up to 0.3.0, whose errors have no reasons and
// whose questions have no kinds. The texts are those of the releases, so never change or add one
// for a current message.
package oldtext

import (
	"strings"
	"time"

	"github.com/hawserdb/hawser"
)

// reasons lists parts of error messages. The first match counts.
var reasons = []struct {
	code   hawser.Code
	text   string
	reason hawser.Reason
}{
	{hawser.CodeUnavailable, "cluster secret probably differs", hawser.ReasonSecretDiffers},
	{hawser.CodeUnavailable, "does not belong to a cluster yet: the node is starting", hawser.ReasonStarting},
	{hawser.CodeUnavailable, "does not belong to a cluster yet", hawser.ReasonNotInCluster},
	{hawser.CodeUnavailable, "has no leader at the moment", hawser.ReasonNoLeader},
	{hawser.CodeUnavailable, "waits for its archive", hawser.ReasonAwaitsArchive},
	{hawser.CodeUnavailable, "this needs feature level", hawser.ReasonFeatureLevel},
	{hawser.CodeUnimplemented, "needs feature level", hawser.ReasonFeatureLevel},
	{hawser.CodeInvalid, "tags need feature level", hawser.ReasonFeatureLevel}, // quoted from the label of wire.GuardLabels
	{hawser.CodeUnavailable, "has as many clients as it may", hawser.ReasonConnectionLimit},
	{hawser.CodeOverloaded, "inbox is full", hawser.ReasonInboxFull},
	{hawser.CodeInvalid, "would leave a gap after message", hawser.ReasonSequenceGap},
	{hawser.CodeNotFound, "there is no such transaction, or not any more", hawser.ReasonUnknownTxn},
}

// Reason returns the reason of an old node's error, or "".
func Reason(code hawser.Code, message string) hawser.Reason {
	for _, r := range reasons {
		if r.code == code && strings.Contains(message, r.text) {
			return r.reason
		}
	}
	return ""
}

// Unreported returns the IDs of the members whose status is missing, according to an old node's notes.
func Unreported(notes []string) []string {
	var ids []string
	for _, note := range notes {
		if id, _, ok := strings.Cut(note, " did not report its status"); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

// IsFailure reports whether the label "question" of a durable run asks whether to retry the run.
func IsFailure(question string) bool {
	return strings.HasPrefix(question, "The run has failed:") || strings.HasPrefix(question, "The run was set aside:")
}

// IsUnknownItem reports whether an old node rejected an archive's item because of the item's type.
func IsUnknownItem(err error) bool { return strings.Contains(err.Error(), "a newer Hawser") }

// ClockOffset returns the offset in the condition "clocks-apart" of a leader of release 0.1.0.
func ClockOffset(problem string) (offset time.Duration, ok bool) {
	_, text, _ := strings.Cut(problem, "differs from the leader's by ")
	text, _, _ = strings.Cut(text, ":")
	offset, err := time.ParseDuration(text)
	return offset, err == nil
}

// FailureKind returns the label question_kind for the label question of a worker that sets no kind. The
// result is empty unless the run has failed or crashed.
func FailureKind(questions string) string {
	switch separated := " | " + questions; {
	case strings.Contains(separated, " | The run was set aside: "):
		return "crashed"
	case strings.Contains(separated, " | The run has failed: "):
		return "failed"
	}
	return ""
}
