// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package evaluator

import (
	"math"

	"github.com/hawserdb/hawser"
)

// Minimum success rates for the healthy and degrading states.
const (
	healthyShare   = 0.95
	degradingShare = 0.7
)

// trend returns the health trend of the results.
func (b *summary) trend(minSample int) hawser.HealthTrend {
	t := hawser.HealthTrend{State: b.state(minSample), Sample: b.sample, AtLeast: wilson(b.good, b.sample)}
	if b.sample > 0 {
		t.Share = float64(b.good) / float64(b.sample)
	}
	return t
}

// state maps the success rate to a health state. After an outage, a sample smaller than minSample
// is enough, as it was to detect the outage.
func (b *summary) state(minSample int) hawser.HealthState {
	share := float64(b.good) / float64(max(b.sample, 1))
	switch {
	case b.sample < minSample && !b.recovered:
		return hawser.HealthUnknown
	case share >= healthyShare:
		return hawser.HealthHealthy
	case share >= degradingShare || b.sample < minSample:
		return hawser.HealthDegrading
	}
	return hawser.HealthUnhealthy
}

// z is the 97.5% quantile of the normal distribution, for a two-sided 95% interval.
const z = 1.959963984540054

// wilson returns the lower bound of the 95% Wilson score interval (E. B. Wilson, "Probable
// Inference, the Law of Succession, and Statistical Inference", Journal of the American Statistical
// Association 22, 1927). Unlike the normal approximation, it is meaningful for small samples and
// for samples without failures.
func wilson(good, sample int) float64 {
	if sample == 0 {
		return 0
	}
	n, p := float64(sample), float64(good)/float64(sample)
	center := p + z*z/(2*n)
	margin := z * math.Sqrt(p*(1-p)/n+z*z/(4*n*n))
	return max(0, (center-margin)/(1+z*z/n))
}
