// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/failsafe-go/failsafe-go"

	"github.com/hawserdb/hawser"
)

// Config configures a [Policy]. A zero field selects the stated default. The comment on each
// feature explains how to disable it, if that is possible.
type Config struct {
	// Attempts is the maximum number of attempts per call, excluding hedges. The default is 5, and
	// 1 disables retries.
	Attempts int
	// Delay is the pause before the second attempt (default 1 s). Each further pause is Factor
	// times as long (default 2), up to MaxDelay. MaxDelay defaults to 3 s, or to 60 s if Delay is
	// set or the target requested a pause. Jitter multiplies each pause by 0.5 to 1.5.
	Delay, MaxDelay time.Duration
	Factor          float64
	maxAsked        time.Duration // the longest pause that a target may request
	// Timeout limits each attempt. The default is 30 s.
	Timeout time.Duration

	// Failures is the number of consecutive failures that open a target's breaker (default 5). The
	// breaker also opens if there were at least RateOf attempts (default 20) within RatePeriod
	// (default 60 s), and the fraction Rate of them failed (default 0.5). The breaker stays open
	// for OpenFor (default 3 s). Then one trial attempt closes or reopens it. To disable the first
	// condition, set Failures to math.MaxUint. To disable the second, set a negative Rate.
	Failures   uint
	Rate       float64
	RateOf     uint
	RatePeriod time.Duration // must be at least 1 ms
	OpenFor    time.Duration

	// Concurrent limits the attempts in flight per target. The default is 64, and MaxConcurrent
	// effectively disables the limit.
	Concurrent uint
	// PerSecond limits the rate of attempts per target, and may be at most 1e9. Zero means no
	// limit.
	PerSecond uint
	// MaxWait limits the time that an attempt waits for each of the limits Concurrent and
	// PerSecond. The default is 1 s, and a negative value disables waiting.
	MaxWait time.Duration
	// Hedge is the delay after which an [Idempotent] call starts a second, concurrent attempt. The
	// first successful result is used. Zero disables hedging.
	Hedge time.Duration
	// RetryShare limits retries and hedges to a fraction of a target's calls, after an initial
	// reserve of ten. The default is 0.2. A value of twice Attempts removes the limit, and a
	// negative value disables retries and hedges.
	RetryShare float64
	// MaxTargets limits the number of targets that the policy tracks. The default is 1024. The
	// least recently called target is evicted, unless it has calls in flight or an open breaker. If
	// no target can be evicted, a call to a new target fails with ErrFull.
	MaxTargets int

	// Classify returns the class of an error that is neither a timeout nor marked by [Permanent],
	// [Transient] or [Unknown]. If Classify is nil, the status in the error decides: see
	// [Policy.Class].
	Classify func(error) Class
	// OnChange is called when a breaker changes state. The changes of one target are reported one
	// at a time, in order. It must not block.
	OnChange func(Change)
	// Shared, if not nil, shares breaker states with other instances.
	Shared Shared

	// Targets overrides settings for individual targets, by name. Zero fields inherit the policy's
	// value. MaxTargets, Classify, OnChange, Shared and Targets cannot be overridden.
	Targets map[string]Config
}

// MaxConcurrent is the largest valid value of Config.Concurrent.
const MaxConcurrent = math.MaxInt32

// Policy applies timeouts, retries and limits to calls. It is safe for concurrent use.
type Policy struct {
	cfg     Config
	retries failsafe.Policy[any]

	mu      sync.Mutex
	targets map[string]*target
}

// New returns a policy. Its error matches hawser.ErrInvalid, and lists every invalid setting.
func New(cfg Config) (*Policy, error) {
	maxDelay := cfg.MaxDelay // 0 if the user left MaxDelay unset
	cfg = cfg.withDefaults(&defaults)
	faults := cfg.faults()
	targets := make(map[string]Config, len(cfg.Targets))
	for name, own := range cfg.Targets {
		own.MaxDelay = cmp.Or(own.MaxDelay, maxDelay)
		own = own.withDefaults(&cfg)
		own.OnChange, own.Shared, own.Targets = cfg.OnChange, cfg.Shared, nil
		for _, fault := range own.faults() {
			faults = append(faults, fmt.Sprintf("target %q: %s", name, fault))
		}
		targets[name] = own
	}
	if cfg.Targets = targets; len(faults) > 0 {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "call policy", Msg: strings.Join(faults, "; ")}
	}
	return &Policy{cfg: cfg, retries: newRetries(), targets: map[string]*target{}}, nil
}

// defaults holds the defaults of a policy. A target's defaults are the policy's settings.
var defaults = Config{
	Attempts: 5, Delay: time.Second, MaxDelay: 3 * time.Second, maxAsked: time.Minute, Factor: 2, Timeout: 30 * time.Second,
	Failures: 5, Rate: 0.5, RateOf: 20, RatePeriod: time.Minute, OpenFor: 3 * time.Second,
	Concurrent: 64, MaxWait: time.Second, RetryShare: 0.2, MaxTargets: 1024,
}

func (c Config) withDefaults(d *Config) Config {
	switch {
	case c.MaxDelay != 0:
		c.maxAsked = c.MaxDelay
	case c.Delay != 0:
		c.MaxDelay, c.maxAsked = time.Minute, time.Minute
	default:
		c.MaxDelay, c.maxAsked = d.MaxDelay, d.maxAsked
	}
	c.Attempts = cmp.Or(c.Attempts, d.Attempts)
	c.Delay = cmp.Or(c.Delay, d.Delay)
	c.Factor = cmp.Or(c.Factor, d.Factor)
	c.Timeout = cmp.Or(c.Timeout, d.Timeout)
	c.Failures = cmp.Or(c.Failures, d.Failures)
	c.Rate = cmp.Or(c.Rate, d.Rate)
	c.RateOf = cmp.Or(c.RateOf, d.RateOf)
	c.RatePeriod = cmp.Or(c.RatePeriod, d.RatePeriod)
	c.OpenFor = cmp.Or(c.OpenFor, d.OpenFor)
	c.Concurrent = cmp.Or(c.Concurrent, d.Concurrent)
	c.PerSecond = cmp.Or(c.PerSecond, d.PerSecond)
	c.MaxWait = cmp.Or(c.MaxWait, d.MaxWait)
	c.Hedge = cmp.Or(c.Hedge, d.Hedge)
	c.RetryShare = cmp.Or(c.RetryShare, d.RetryShare)
	c.MaxTargets = cmp.Or(c.MaxTargets, d.MaxTargets)
	return c
}

// faults returns a message for each invalid setting of c, whose defaults must already be applied.
// The failsafe-go library would panic on such settings. Each check states the valid range instead
// of the invalid one, so that NaN fails the check.
func (c Config) faults() []string {
	var faults []string
	must := func(holds bool, format string, args ...any) {
		if !holds {
			faults = append(faults, fmt.Sprintf(format, args...))
		}
	}
	must(c.Attempts >= 1, "Attempts is %d, but must be at least 1", c.Attempts)
	must(c.Delay >= 0 && c.MaxDelay >= c.Delay, "Delay is %v and MaxDelay is %v, but Delay must be between 0 and MaxDelay", c.Delay, c.MaxDelay)
	must(c.Factor >= 1, "Factor is %v, but must be at least 1", c.Factor)
	must(c.Timeout > 0, "Timeout is %v, but must not be negative", c.Timeout)
	must(c.Rate <= 1, "Rate is %v, but must be at most 1", c.Rate)
	must(c.RatePeriod >= time.Millisecond, "RatePeriod is %v, but must be at least 1ms", c.RatePeriod)
	must(c.OpenFor > 0, "OpenFor is %v, but must not be negative", c.OpenFor)
	must(c.Concurrent <= MaxConcurrent, "Concurrent is %d, but must be at most %d", c.Concurrent, MaxConcurrent)
	must(c.PerSecond <= 1e9, "PerSecond is %d, but must be at most 1e9", c.PerSecond)
	must(c.Hedge >= 0, "Hedge is %v, but must not be negative", c.Hedge)
	must(c.RetryShare <= math.MaxFloat32, "RetryShare is %v, but must be a finite number", c.RetryShare)
	must(c.MaxTargets >= 1, "MaxTargets is %d, but must be at least 1", c.MaxTargets)
	return faults
}
