// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the doctor warns about a series name for which workers hold the locks of two definitions,
// and not about series whose names only begin alike.
func TestAgentScan_Series(t *testing.T) {
	t.Parallel()
	conn := hawsertest.StartCluster(t, 1).Client()
	for _, name := range []string{"shop/aa", "shop%2Fclean/aa", "shop%2Fclean/bb", "shop%2Freport/aa"} {
		_, err := conn.Lock(t.Context(), seriesLocks+name, client.TTL(time.Hour))
		cmdtest.NoError(t, err)
	}
	s := &agentScan{counts: map[[2]string]int{}}
	cmdtest.NoError(t, s.checkSeries(t.Context(), conn))
	found := s.findings()
	if len(found) != 1 || found[0].Name != "series-conflict" || found[0].Severity != severityWarning || found[0].About != "default/runs/shop/clean" {
		t.Errorf("%+v", found)
	}
}
