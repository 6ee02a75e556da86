// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm/alert"
)

// seriesLocks is the name prefix of the locks by which workers announce their series. The name of a
// lock continues with the escaped name of the series, a slash, and a digest of the series' workflow
// and schedule.
const seriesLocks = alert.Runs + "series/"

// checkSeries finds series names for which running workers have different definitions.
func (s *agentScan) checkSeries(ctx context.Context, conn *client.Client) error {
	workers := map[hawser.AgentID][]string{} // by series, one worker of each definition
	for h, err := range conn.Holdings(ctx, hawser.ResourceLock, seriesLocks) {
		if errors.Is(err, hawser.ErrPermissionDenied) {
			return nil // the doctor reports missing permissions separately, as the finding "rights-missing"
		}
		if err != nil {
			return err
		}
		escaped, _, hasDigest := strings.Cut(strings.TrimPrefix(h.Resource.Name.Name, seriesLocks), "/")
		if !hasDigest || len(h.Holders) == 0 {
			continue
		}
		name, err := url.PathUnescape(escaped)
		if err != nil {
			name = escaped // a long name is truncated, possibly within an escape sequence
		}
		series := hawser.AgentID{Namespace: h.Resource.Name.Namespace, Name: alert.Runs + name}
		workers[series] = append(workers[series], h.Holders[0].Instance)
	}
	byName := func(a, b hawser.AgentID) int { return strings.Compare(a.Name, b.Name) }
	for _, series := range slices.SortedFunc(maps.Keys(workers), byName) {
		if instances := workers[series]; len(instances) > 1 {
			problem := fmt.Sprintf("%d different series have the name %q, in the workers %s",
				len(instances), strings.TrimPrefix(series.Name, alert.Runs), strings.Join(instances, ", "))
			s.add(s.agentFinding("series-conflict", series, problem))
		}
	}
	return nil
}
