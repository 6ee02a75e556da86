// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config"
)

// redact removes the secrets from the texts of reports. Those texts quote the applications' errors, and end
// up in logs and events.
func (m *Manager) redact(reports []Report) {
	for i, before := range m.recorded(reports) {
		r := &reports[i]
		r.Problem = redactUnless(r.Problem, before.Problem)
		r.WaitsFor = redactUnless(r.WaitsFor, before.WaitsFor)
		for k, warning := range r.Warnings {
			r.Warnings[k] = redactUnless(warning, before.Warnings...)
		}
	}
}

// recorded returns the previous report of each reporting instance, or the zero value.
func (m *Manager) recorded(reports []Report) []hawser.HealthReport {
	previous := make([]hawser.HealthReport, len(reports))
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return previous
	}
	for i := range reports {
		if e := m.table.find(reports[i].Agent, reports[i].Lease); e != nil {
			previous[i] = e.report
		}
	}
	return previous
}

// redactUnless returns text without secrets, and within its limit. Redaction is slow, and an instance repeats
// its texts every second, so a text that equals an already redacted one is kept.
func redactUnless(text string, redacted ...string) string {
	if slices.Contains(redacted, text) {
		return text
	}
	text = config.RedactError(text)
	return strings.ToValidUTF8(text[:min(len(text), hawser.MaxProblem)], "")
}
