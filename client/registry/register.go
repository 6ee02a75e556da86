// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/client/internal/shed"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// Registration describes an instance to the callers of its service.
type Registration struct {
	// Service is the name of the service. Required.
	Service string
	// Address is the instance's address, in any form that its callers understand. Required, and at
	// most 1 KiB.
	Address string
	// Labels hold additional information, such as a zone or a version, up to 16 KiB in total.
	Labels map[string]string
	// Load returns any number that grows with the instance's work, such as its calls in flight. All
	// instances must use the same measure. It is called every second and must not block. If nil,
	// the load is 0.
	Load func() float64
	// Health holds the instance's optional checks. While a check fails, callers prefer other
	// instances.
	Health *health.Monitor
	// TTL is the time after which others notice that the instance has died. If zero,
	// hawser.DefaultTTL is used.
	TTL time.Duration
	// Logger receives a warning while the instance is not registered. If nil, slog.Default() is
	// used.
	Logger *slog.Logger
}

// record is the state of the agent that represents an instance.
type record struct {
	Address string            `json:"address"`
	Labels  map[string]string `json:"labels,omitempty"`
	Shed    int               `json:"shed,omitempty"`
}

const (
	maxAddress, maxLabels = 1 << 10, 16 << 10
	// reportInterval is the interval for reporting load and health.
	reportInterval = time.Second
	// metricLoad is the name of the load metric.
	metricLoad = "load"
	// releaseTimeout limits the time for deregistering.
	releaseTimeout = 5 * time.Second
	// retryPause is the delay between attempts to register.
	retryPause = 500 * time.Millisecond
	// lateAfter is how long beyond the TTL an instance may wait for its claim before it logs a
	// warning.
	lateAfter = 2 * time.Second
	schema    = "hawser.registry/1"
	// sweepAfter is the age at which the record of a dead instance may be deleted. sweepTimeout is
	// the timeout for one pass that deletes such records.
	sweepAfter, sweepTimeout = 24 * time.Hour, 30 * time.Second
)

// Register registers this instance under the client's instance name (client.Config.Instance) until
// ctx ends. It then deregisters the instance and returns nil. If the claim is lost, for example
// because the process was paused, Register registers again. A later instance with the same name
// waits until this one is gone. The error matches hawser.ErrInvalid or is a permanent error of the
// store.
func Register(ctx context.Context, c *client.Client, r Registration) error {
	state, err := r.encode()
	if err != nil {
		return err
	}
	if r.Logger == nil {
		r.Logger = slog.Default()
	}
	r.TTL = cmp.Or(r.TTL, hawser.DefaultTTL)
	for ctx.Err() == nil {
		err := r.serve(ctx, c, state)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the caller asked to stop
		}
		if !transient.Lost(err) && !transient.Is(err) {
			return withServiceGrant(err, c.Instance())
		}
		r.Logger.Warn("registry: failed to register this instance; retrying", "service", r.Service, "instance", c.Instance(), "error", err)
		async.Sleep(ctx, retryPause)
	}
	return nil
}

// withServiceGrant rewrites the command for granting access that a node suggests in its permission
// error. The node suggests access for one instance, but the next process has another instance name,
// so the new command covers the whole service.
func withServiceGrant(err error, instance string) error {
	denied, ok := errors.AsType[*hawser.Error](err)
	if !ok || denied.Code != hawser.CodePermissionDenied {
		return err
	}
	changed, segment := *denied, "/"+url.PathEscape(instance)
	if i := strings.LastIndex(changed.Msg, segment); i >= 0 {
		changed.Msg = changed.Msg[:i] + changed.Msg[i+len(segment):]
	}
	return &changed
}

// encode validates the registration and returns its encoded record.
func (r *Registration) encode() ([]byte, error) {
	size := 0
	for k, v := range r.Labels {
		size += len(k) + len(v)
	}
	if _, err := hawser.NewAgentID(hawser.DefaultNamespace, r.Service); err != nil {
		return nil, err
	}
	if r.Address == "" || len(r.Address) > maxAddress || size > maxLabels {
		return nil, hawser.Errorf(hawser.CodeInvalid, "register", r.Service,
			"an address of at most %d bytes is required, and the labels must total at most %d bytes", maxAddress, maxLabels)
	}
	return json.Marshal(record{r.Address, r.Labels, shed.Level()})
}

// agentOf returns the name of the agent of an instance.
func agentOf(service, instance string) string {
	return strings.TrimSuffix(service, "/") + "/" + url.PathEscape(instance)
}

// serve keeps the instance registered until the claim or ctx ends.
func (r *Registration) serve(ctx context.Context, c *client.Client, state []byte) error {
	var reporter client.Reporter
	reporter.Set(r.report())
	claim, err := r.claim(ctx, c, &reporter)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		_ = claim.Delete(ctx)  // if the delete fails, a later instance removes the record
		_ = claim.Release(ctx) // if the release fails, the claim expires after its TTL
	}()
	if _, err := claim.Save(ctx, state, client.Schema(schema), client.ContentType("application/json")); err != nil {
		return err
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	sweeping, stop := context.WithCancel(ctx)
	defer stop()
	tasks.Go(func() { r.sweep(sweeping, c) })
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			reporter.Set(r.report())
		case <-claim.Done():
			return claim.Err()
		case <-ctx.Done():
			return nil
		}
	}
}

// claim waits for the claim that marks the instance as alive. If the wait takes longer than a
// killed process's claim could last, another live instance must have the same name. In that case
// the method logs a warning.
func (r *Registration) claim(ctx context.Context, c *client.Client, reporter *client.Reporter) (*client.Claim, error) {
	late := time.AfterFunc(r.TTL+lateAfter, func() {
		r.Logger.Warn("registry: waiting to register this instance; another instance may have the same name", "service", r.Service, "instance", c.Instance())
	})
	defer late.Stop()
	return c.Agent(agentOf(r.Service, c.Instance())).Claim(ctx, client.TTL(r.TTL), client.Reports(reporter))
}

// sweep deletes the old records of instances that died without deregistering. It measures
// their age by the cluster's clock, and deletes nothing while retention is paused.
func (r *Registration) sweep(ctx context.Context, c *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	clusterStatus := sync.OnceValues(func() (client.Status, error) { return c.Cluster().Status(ctx) })
	for a, err := range c.Agents(ctx, strings.TrimSuffix(r.Service, "/")+"/", client.Stale()) {
		if err != nil {
			return // give up; the next instance that registers tries again to delete old records
		}
		if a.Version == nil || a.Version.Schema != schema || a.Owner != "" {
			continue
		}
		status, err := clusterStatus()
		if err != nil || !status.RetentionPausedUntil.IsZero() {
			return
		}
		if status.MachineTime.Sub(a.Version.CreatedAt) < sweepAfter {
			continue
		}
		claim, err := c.Agent(a.ID.Name).Claim(ctx, client.NoWait())
		if err != nil {
			continue // the instance that wrote the record is running again
		}
		_ = claim.Delete(ctx)
		_ = claim.Release(ctx)
	}
}

// report returns the health report that is sent with the lease's renewals. It sets Waiting, because
// a registered service instance runs no agent steps and must not count as stuck.
func (r *Registration) report() hawser.HealthReport {
	report := hawser.HealthReport{Waiting: true}
	if r.Load != nil {
		if load := r.Load(); !math.IsNaN(load) && !math.IsInf(load, 0) {
			report.Metrics = []hawser.Metric{{Name: metricLoad, Value: load}}
		}
	}
	if r.Health != nil {
		report.Problem = strings.Join(r.Health.Report().Unhealthy(), "; ")
	}
	return report
}
