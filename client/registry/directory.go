// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/shed"
	"github.com/hawserdb/hawser/internal/async"
)

// Instance is a registered instance of a service.
type Instance struct {
	Name, Address string
	Labels        map[string]string
	// Since is when it registered, by the cluster's clock.
	Since time.Time
	// Load is the load that the instance last reported, and State is its health according to the
	// cluster's leader.
	Load  float64
	State hawser.HealthState
	// Token is the fencing token of the instance's claim. It changes each time that the instance
	// registers.
	Token uint64
	// Shed counts how often the instance's supervisor has asked it to shed load after it ran out of
	// memory. Each request halves the instance's share of the calls.
	Shed int
}

const (
	// refreshInterval is the time between periodic refreshes of a directory, and refreshTimeout
	// limits each refresh. refreshDelay is the delay between a change and the refresh that it
	// triggers.
	refreshInterval, refreshTimeout, refreshDelay = time.Second, 5 * time.Second, 20 * time.Millisecond
	// maxInstances limits the instances of one service.
	maxInstances = 10_000
	// restores is the maximum number of instance records that are read concurrently.
	restores = 16
)

// Directory tracks the instances of a service. It is safe for concurrent use.
type Directory struct {
	client  *client.Client
	service string
	log     *slog.Logger
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
	// changed requests a refresh. Its capacity is 1.
	changed chan struct{}

	mu        sync.Mutex
	instances []Instance  // sorted by name
	usable    []*Instance // scratch space for usableLocked
	seen      time.Time   // time of the last successful refresh
	// ejected holds the instances that have failed calls. calls counts this process's calls in
	// flight to each instance.
	ejected map[string]ejection
	calls   map[string]int
	// typicalLatency is the duration of the slowest recent successful call, or 0 before the first.
	typicalLatency time.Duration
}

// ejection records an instance's failed calls, and the time until which it is avoided.
type ejection struct {
	until    time.Time
	failures int
}

// Open returns a directory of a service, loaded with the currently registered instances, if any.
// ctx applies only to that initial load. The caller must call Close.
func Open(ctx context.Context, c *client.Client, service string) (*Directory, error) { //nolint:contextcheck // the directory's goroutines outlive ctx, and run until Close is called
	if _, err := hawser.NewAgentID(hawser.DefaultNamespace, service); err != nil {
		return nil, err
	}
	d := &Directory{
		client: c, service: strings.TrimSuffix(service, "/"), log: slog.Default(), changed: make(chan struct{}, 1),
		ejected: map[string]ejection{}, calls: map[string]int{},
	}
	if err := d.refresh(ctx); err != nil {
		return nil, err
	}
	working, cancel := context.WithCancel(context.Background())
	d.cancel = cancel
	d.tasks.Go(func() { d.listen(working) })
	d.tasks.Go(func() { d.refreshLoop(working) })
	return d, nil
}

// Close stops the directory's goroutines and waits for them.
func (d *Directory) Close() {
	d.cancel()
	d.tasks.Wait()
}

// Service returns the name of the service.
func (d *Directory) Service() string { return d.service }

// Instances returns the known instances, sorted by name, and the age of that list. The age is at
// most about a second while the cluster responds. If the cluster does not respond, Instances
// returns the last known list.
func (d *Directory) Instances() (list []Instance, age time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.instances), time.Since(d.seen)
}

// listen requests a refresh whenever the service's instances change.
func (d *Directory) listen(ctx context.Context) {
	for ctx.Err() == nil {
		for _, err := range d.client.Watch(ctx, client.Prefix(d.service+"/"),
			client.Kinds(hawser.EventClaimGranted, hawser.EventClaimEnded, hawser.EventVersionSaved, hawser.EventHealthChanged)) {
			select {
			case d.changed <- struct{}{}:
			default:
			}
			if err != nil {
				break
			}
		}
		async.Sleep(ctx, retryPause)
	}
}

// refreshLoop refreshes the directory until ctx ends.
func (d *Directory) refreshLoop(ctx context.Context) {
	ticker := time.NewTicker(refreshInterval)
	defer ticker.Stop()
	failed := false
	for {
		select {
		case <-ticker.C:
		case <-d.changed:
			async.Sleep(ctx, refreshDelay) // batch related changes
		case <-ctx.Done():
			return
		}
		err := d.refresh(ctx)
		if err != nil && ctx.Err() == nil && !failed {
			d.log.Warn("registry: failed to list instances; using the last known list", "service", d.service, "error", err)
		}
		failed = err != nil
	}
}

// refresh reads the registered instances and their health.
func (d *Directory) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	known := d.known()
	var list []Instance
	for h, err := range d.client.Holdings(ctx, hawser.ResourceClaim, d.service+"/") {
		if err != nil {
			return err
		}
		i, ok := d.holder(h)
		if ok && len(list) < maxInstances {
			if k := known[i.Name]; k.Token == i.Token {
				i.Address, i.Labels, i.Load, i.Shed = k.Address, k.Labels, k.Load, k.Shed
			}
			list = append(list, i)
		}
	}
	if err := d.locate(ctx, list); err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(i Instance) bool { return i.Address == "" })
	d.addHealth(ctx, list)
	d.setInstances(list)
	return nil
}

// known returns the instances that are known, by name.
func (d *Directory) known() map[string]Instance {
	d.mu.Lock()
	defer d.mu.Unlock()
	known := make(map[string]Instance, len(d.instances))
	for _, i := range d.instances {
		known[i.Name] = i
	}
	return known
}

// setInstances replaces the known instances. It discards the failure record of an instance that is
// gone or has registered again.
func (d *Directory) setInstances(list []Instance) {
	slices.SortFunc(list, func(a, b Instance) int { return strings.Compare(a.Name, b.Name) })
	d.mu.Lock()
	defer d.mu.Unlock()
	before := make(map[string]uint64, len(d.ejected))
	for _, i := range d.instances {
		before[i.Name] = i.Token
	}
	stays := make(map[string]bool, len(list))
	for _, i := range list {
		stays[i.Name] = before[i.Name] == i.Token
	}
	for name := range d.ejected {
		if !stays[name] {
			delete(d.ejected, name)
		}
	}
	d.instances, d.seen = list, time.Now()
}

// holder returns the instance that holds a claim. It reports false if the claim is not for an
// instance of the service, or is not held or is ending.
func (d *Directory) holder(h hawser.Holding) (Instance, bool) {
	segment, ok := strings.CutPrefix(h.Resource.Name.Name, d.service+"/")
	if !ok || strings.Contains(segment, "/") || len(h.Holders) == 0 || h.Holders[0].Ending {
		return Instance{}, false
	}
	name, err := url.PathUnescape(segment)
	if err != nil {
		return Instance{}, false
	}
	return Instance{Name: name, Since: h.Holders[0].Since, Token: h.Holders[0].Token, State: h.Holders[0].Health}, true
}

// locate reads the records of instances whose address is unknown. An instance without a record
// keeps an empty address.
func (d *Directory) locate(ctx context.Context, list []Instance) error {
	slots := make(chan struct{}, restores)
	errs := make([]error, len(list))
	var group sync.WaitGroup
	for i := range list {
		if list[i].Address != "" {
			continue
		}
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			errs[i] = d.locateOne(ctx, &list[i])
		})
	}
	group.Wait()
	return errors.Join(errs...)
}

// locateOne reads one record. A corrupt record affects only its own instance.
func (d *Directory) locateOne(ctx context.Context, i *Instance) error {
	cp, err := d.client.Agent(agentOf(d.service, i.Name)).Restore(ctx)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return nil
	case errors.Is(err, hawser.ErrCorrupt), errors.Is(err, hawser.ErrVersionGone):
		d.log.Debug("registry: failed to read a record", "service", d.service, "instance", i.Name, "error", err)
		return nil
	case err != nil:
		return err
	}
	if _, epoch := hawser.SplitToken(i.Token); cp.Version.Epoch != epoch {
		return nil // the record is from the previous registration; the new one is about to be saved
	}
	var r record
	if err := json.Unmarshal(cp.State, &r); err != nil || cp.Version.Schema != schema {
		d.log.Debug("registry: failed to decode a record", "service", d.service, "instance", i.Name, "error", err)
		return nil
	}
	i.Address, i.Labels, i.Shed = r.Address, r.Labels, min(max(r.Shed, 0), shed.MaxLevel)
	return nil
}

// addHealth sets the health state and the load of each instance from the leader's data. If a new
// leader has no report from an instance yet, the instance keeps the state from the log and its last
// known load. Otherwise the instance would look idle.
func (d *Directory) addHealth(ctx context.Context, list []Instance) {
	byAgent := make(map[string]*Instance, len(list))
	for i := range list {
		byAgent[agentOf(d.service, list[i].Name)] = &list[i]
	}
	for h, err := range d.client.Health(ctx, d.service+"/") {
		if err != nil {
			return
		}
		i := byAgent[h.Agent.Name]
		if i == nil || i.Token != h.Token {
			continue
		}
		if h.State != hawser.HealthUnknown {
			i.State = h.State
		}
		for _, m := range h.Report.Metrics {
			if m.Name == metricLoad {
				i.Load = m.Value
			}
		}
	}
}

// NoInstanceError reports that a service has no instance to call. It matches hawser.ErrUnavailable.
type NoInstanceError struct {
	Service string
	// Age is the time since the directory was last refreshed.
	Age time.Duration
}

// Error implements error.
func (e *NoInstanceError) Error() string {
	return fmt.Sprintf("service %q: no instance is registered, as of %v ago; see %s",
		e.Service, e.Age.Round(time.Millisecond), hawser.Suggest("hawser agent claims", []string{e.Service}).InText())
}

// Unwrap returns hawser.ErrUnavailable.
func (e *NoInstanceError) Unwrap() error { return hawser.ErrUnavailable }
