// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"
	"unicode"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// truncationMark ends a step's error that was truncated.
const truncationMark = "…"

// terminalCodes matches the escape sequences with which programs colour their output. Such a sequence
// ends with a letter, so a secret directly after it would look like the end of a word.
var terminalCodes = regexp.MustCompile(`\x1b\[[0-?]*[@-~]`)

// ReportStepError implements hawserv1.HealthServer.
func (s *Service) ReportStepError(ctx context.Context, r *hawserv1.ReportStepErrorRequest) (*hawserv1.ReportStepErrorResponse, error) {
	const op = "report step error"
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	if r.GetFence() == 0 {
		return nil, invalid(op, agent, "the fence is missing; only the owner of an agent can report the error of its step")
	}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	if b.Machine.Info().Level < table.Level11 { // the leader may not know this call
		return nil, hawser.Errorf(hawser.CodeUnimplemented, op, agent.String(), "the call needs feature level 11; finish the upgrade of all nodes")
	}
	c := &claim.ReportStepError{Agent: agent, Fence: r.GetFence(), Text: stepErrorText(r.GetText())}
	return execute(ctx, s, r, op, agent.String(), c, func(h *hawserv1.Header, _ fsm.Result) *hawserv1.ReportStepErrorResponse {
		return &hawserv1.ReportStepErrorResponse{Header: h}
	})
}

// stepErrorText returns the stored form of a step's error: one line of at most [hawser.MaxProblem] bytes,
// without secrets, and without characters that control a terminal or reorder text.
func stepErrorText(reported string) string {
	isTruncated := len(reported) > wire.MaxStepError
	text := strings.ToValidUTF8(reported[:min(len(reported), wire.MaxStepError)], "")
	// Redact before the final truncation, because a part of a secret may not be recognizable.
	text = config.RedactError(terminalCodes.ReplaceAllString(text, ""))
	text = strings.Join(strings.FieldsFunc(text, isBlankOrControl), " ")
	if isTruncated || len(text) > hawser.MaxProblem {
		return strings.ToValidUTF8(text[:min(len(text), hawser.MaxProblem-len(truncationMark))], "") + truncationMark
	}
	return cmp.Or(text, "an error without a text")
}

func isBlankOrControl(r rune) bool {
	return unicode.In(r, unicode.White_Space, unicode.Cc, unicode.Bidi_Control)
}

// explainFirstStep adds the error of an agent's first step to the error for an agent that has no version.
func explainFirstStep(view *fsm.View, agent hawser.AgentID, err error) error {
	missing, ok := errors.AsType[*hawser.Error](err)
	if !ok || missing.Code != hawser.CodeNotFound {
		return err
	}
	last, readErr := view.LastError(agent)
	if last == nil {
		return cmp.Or(readErr, err)
	}
	explained := *missing
	explained.Msg += "; its first step has failed: " + last.Text
	return &explained
}
