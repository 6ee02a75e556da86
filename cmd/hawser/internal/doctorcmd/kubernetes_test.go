// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"regexp"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// In Kubernetes, every finding has advice, and no advice needs systemd.
func TestReport_AdviseForKubernetes(t *testing.T) {
	systemd := regexp.MustCompile(`systemctl|journalctl|timedatectl|/var/lib|/etc/`)
	for _, k := range slices.Concat(cluster.Conditions(), ProblemKinds, HintKinds) {
		e := &report{}
		e.add(k.Name, "hawser-2-8a5565bc", "")
		e.adviseForKubernetes()
		got := e.Findings[0].Do
		if len(got) == 0 || slices.ContainsFunc(got, systemd.MatchString) {
			t.Errorf("%s: %q", k.Name, got)
		}
		if k.Name == "no-answer" && !slices.Equal(got, []string{"kubectl describe pod hawser-2", "kubectl logs hawser-2 --tail 100"}) {
			t.Errorf("%s: %q", k.Name, got)
		}
	}
}

// The doctor reports no all-clear unless the leader has responded.
func TestReport_NeedsLeader(t *testing.T) {
	for _, leader := range []string{"", "n4"} {
		e := &report{replies: []reply{healthyReply("n1"), healthyReply("n2"), healthyReply("n3")}}
		for i := range e.replies {
			e.replies[i].status.Leader = leader
		}
		e.checkNodes()
		if e.reportIncomplete(); e.exitCode() != cmdutil.ExitFailure {
			t.Errorf("leader %q: found %v", leader, findingNames(e.Findings))
		}
	}
}
