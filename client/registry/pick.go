// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/call"
)

// Choice is a strategy for selecting the instance to call.
type Choice struct {
	key   string
	keyed bool
}

// Anyone selects the less busy of two independently drawn instances (Mitzenmacher, "The Power of
// Two Choices in Randomized Load Balancing", 2001). Reported loads are up to a second old, so
// always choosing the least busy instance would overload it. This process's calls in flight count
// toward the load.
var Anyone = Choice{}

// For selects the same instance for the same key while that instance exists, using rendezvous
// hashing (Thaler and Ravishankar, 1998). When an instance leaves, only its keys move, and they
// move back when it returns.
func For(key string) Choice { return Choice{key, true} }

const (
	// firstEjection is the time for which an instance is avoided after it fails a call. The time
	// doubles with each further failure, up to maxEjection.
	firstEjection, maxEjection = time.Second, 30 * time.Second
	// maxTries limits the instances that [Do] tries within one attempt.
	maxTries = 3
	// minTimeout is the shortest time that an instance gets to respond. initialTimeout applies
	// until a call has succeeded.
	minTimeout, initialTimeout = time.Second, 5 * time.Second
)

// Pick selects an instance. It skips instances that are unhealthy or have recently failed a call
// from this process. If no other instance exists, Pick selects among the skipped instances, because
// a failure of all instances may have a common external cause. The error is a *[NoInstanceError].
func (d *Directory) Pick(choice Choice) (Instance, error) { return d.pick(choice, nil) }

func (d *Directory) pick(choice Choice, tried []string) (Instance, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	usable := d.usableLocked(tried)
	switch {
	case len(usable) == 0:
		return Instance{}, &NoInstanceError{d.service, time.Since(d.seen)}
	case choice.keyed:
		return *heaviest(choice.key, usable), nil
	}
	// The two draws may select the same instance, as in Mitzenmacher's paper. With distinct draws,
	// the busiest instance would get no calls until its next report. In a service with two
	// instances, the other instance would then get all calls.
	i, k := rand.IntN(len(usable)), rand.IntN(len(usable)) //nolint:gosec // load balancing needs no secure randomness
	if d.isLessBusyLocked(usable[k], usable[i]) {
		i = k
	}
	return *usable[i], nil
}

// heaviest returns the instance with the highest weight for a key. Each request to shed load halves
// the number of keys for which an instance is eligible. If no instance is eligible for the key,
// heaviest considers all instances.
func heaviest(key string, usable []*Instance) *Instance {
	best, bestWeight, bestCounts := usable[0], uint64(0), false
	for _, i := range usable { // sorted by name, which breaks ties
		w := rendezvousWeight(key, i.Name)
		counts := w%(1<<i.Shed) == 0
		if counts && !bestCounts || counts == bestCounts && w > bestWeight {
			best, bestWeight, bestCounts = i, w, counts
		}
	}
	return best
}

// isLessBusyLocked reports whether i is less busy than the other instance. Each request to shed load
// doubles an instance's effective load.
func (d *Directory) isLessBusyLocked(i, than *Instance) bool {
	busy := func(i *Instance) float64 { return math.Ldexp(i.Load+float64(d.calls[i.Name]), i.Shed) }
	return busy(i) < busy(than) || busy(i) == busy(than) && i.Shed < than.Shed
}

// usableLocked returns the best candidates among the instances that have not been tried. It prefers
// instances that are neither unhealthy nor ejected. If there are none, it returns the instances
// that are not unhealthy. If there are none of those either, it returns all untried instances.
func (d *Directory) usableLocked(tried []string) []*Instance {
	now := time.Now()
	for _, level := range [...]func(*Instance) bool{
		func(i *Instance) bool {
			return i.State != hawser.HealthUnhealthy && !now.Before(d.ejected[i.Name].until)
		},
		func(i *Instance) bool { return i.State != hawser.HealthUnhealthy },
		func(*Instance) bool { return true },
	} {
		d.usable = d.usable[:0]
		for k := range d.instances {
			if i := &d.instances[k]; level(i) && !slices.Contains(tried, i.Name) {
				d.usable = append(d.usable, i)
			}
		}
		if len(d.usable) > 0 {
			break
		}
	}
	return d.usable
}

// Failed records that an instance has failed a call. The instance is avoided for one second, and
// the time doubles with each further failure, up to 30 s. Failures during that time are ignored,
// because they come from calls that were already in flight.
func (d *Directory) Failed(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, s := time.Now(), d.ejected[name]
	if now.Before(s.until) {
		return
	}
	s.until = now.Add(min(firstEjection<<min(s.failures, 10), maxEjection))
	s.failures++
	d.ejected[name] = s
}

// Answered records that an instance has answered a call, and clears its failures.
func (d *Directory) Answered(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.ejected, name)
}

func (d *Directory) begin(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls[name]++
}

func (d *Directory) end(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.calls[name]--; d.calls[name] == 0 {
		delete(d.calls, name)
	}
}

// Do calls an instance of the service through [call.Do], with the service as the target. Within one
// attempt it tries up to 3 instances. It moves to the next instance at once after a transient
// error, or after an unknown error if idempotent is true. When no instance is left, the attempt
// fails and the policy decides whether to retry.
//
// If idempotent is true and another instance exists, the first attempt also abandons an instance
// that takes four times as long as usual, and at least a second. The context of f then ends.
func Do[T any](
	ctx context.Context, d *Directory, p *call.Policy, choice Choice, idempotent bool, f func(ctx context.Context, i Instance) (T, error),
) (T, error) {
	var opts []call.Option
	if idempotent {
		opts = append(opts, call.Idempotent())
	}
	var repeated atomic.Bool // true after the first attempt; later attempts wait for a slow instance, because the call may be slow on every instance
	return call.Do(ctx, p, d.service, func(ctx context.Context) (T, error) {
		return attempt(ctx, d, p, choice, idempotent, idempotent && !repeated.Swap(true), f)
	}, opts...)
}

func attempt[T any](
	ctx context.Context, d *Directory, p *call.Policy, choice Choice, idempotent, abandonSlow bool, f func(ctx context.Context, i Instance) (T, error),
) (result T, err error) {
	var tried []string
	for len(tried) < maxTries {
		i, pickErr := d.pick(choice, tried)
		if pickErr != nil {
			if err == nil {
				err = call.Transient(pickErr) // the service has no instance, but one may register soon, so allow a retry
			}
			return result, err
		}
		tried = append(tried, i.Name)
		var timeout time.Duration
		if abandonSlow {
			timeout = d.tryTimeout(ctx, tried)
		}
		if result, err = try(ctx, d, i, timeout, f); err == nil {
			d.Answered(i.Name)
			return result, nil
		}
		class := p.Class(err)
		if class == call.ClassPermanent {
			d.Answered(i.Name) // a permanent error still shows that the instance is healthy
			return result, err
		}
		if ctx.Err() != nil && context.Cause(ctx) == context.Canceled { //nolint:errorlint // an unwrapped context.Canceled means that the caller canceled, or that another attempt was faster
			return result, err
		}
		d.Failed(i.Name)
		if ctx.Err() != nil || class == call.ClassUnknown && !idempotent {
			return result, err
		}
	}
	return result, err
}

// try calls an instance. A timeout of 0 means no limit.
func try[T any](ctx context.Context, d *Directory, i Instance, timeout time.Duration, f func(ctx context.Context, i Instance) (T, error)) (T, error) {
	d.begin(i.Name)
	defer d.end(i.Name)
	var slow error
	if timeout > 0 {
		slow = fmt.Errorf("instance %q did not respond within %v", i.Name, timeout)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, slow)
		defer cancel()
	}
	began := time.Now()
	result, err := f(ctx, i)
	switch {
	case err == nil:
		d.recordLatency(time.Since(began))
	case slow != nil && errors.Is(context.Cause(ctx), slow):
		err = call.Unknown(slow) // report the slow instance instead of the context error that f returned
	}
	return result, err
}

// recordLatency records the duration of a successful call.
func (d *Directory) recordLatency(t time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.typicalLatency = max(t, d.typicalLatency-d.typicalLatency/10, 1)
}

// tryTimeout returns the timeout for calling the last instance in tried. There is a timeout only if
// another healthy instance would have time to answer afterward. Otherwise the result is 0, which
// means no limit.
func (d *Directory) tryTimeout(ctx context.Context, tried []string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	timeout := max(4*d.typicalLatency, minTimeout)
	if d.typicalLatency == 0 {
		timeout = initialTimeout
	}
	timeout <<= len(tried) - 1
	others := d.usableLocked(tried)
	if end, ok := ctx.Deadline(); len(tried) == maxTries || len(others) == 0 || others[0].State == hawser.HealthUnhealthy || ok && time.Until(end) < 2*timeout {
		return 0
	}
	return timeout
}

// rendezvousWeight returns the weight of a node for a key, which is the same in every process.
//
// The registry ranks nodes by rendezvous hashing (Thaler and Ravishankar, "Using Name-Based
// Mappings to Increase Hit Rates", IEEE/ACM Transactions on Networking 6, 1998). Each key goes to
// the node with the highest weight, so only the keys of a departing node move.
func rendezvousWeight(key, node string) uint64 {
	sum := sha256.Sum256([]byte(node + "\x00" + key))
	return binary.LittleEndian.Uint64(sum[:])
}
