// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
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

// Choice says which instance is to be called.
type Choice struct {
	key   string
	keyed bool
}

// Anyone is the less busy one of two that are drawn, independently of each other (Mitzenmacher, "The Power of Two
// Choices in Randomized Load Balancing", 2001): what is known of loads is up to a second
// old, and if all went to the one that was the least busy then, it would not be for long.
// The calls under way from here count too.
var Anyone = Choice{}

// For is the same instance for the same key as long as there is it, by rendezvous hashing
// (Thaler and Ravishankar, 1998): when one goes, only its keys move, and when it is back
// they return.
func For(key string) Choice { return Choice{key, true} }

const (
	// firstShun is how long an instance is left alone after it has failed a call from
	// here, twice as long after each further one, up to maxShun.
	firstShun, maxShun = time.Second, 30 * time.Second
	// maxTries is how many instances a call of [Do] goes to within an attempt.
	maxTries = 3
	// leastPatience is how long an instance may always take to answer, and firstPatience how long
	// before any call has succeeded.
	leastPatience, firstPatience = time.Second, 5 * time.Second
)

// Pick returns an instance. Those that are unhealthy are left out, and those that have
// failed calls from here a moment ago; if that leaves none, they are not: all that fail
// may be what fails them. The error is a *[NoInstanceError].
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
	// The two may be the same one, as in the paper. Were they never, the busiest would get
	// nothing at all for as long as its number is known, and of two instances one all.
	i, k := rand.IntN(len(usable)), rand.IntN(len(usable)) //nolint:gosec // a balance, not a secret
	if d.isFreerLocked(usable[k], usable[i]) {
		i = k
	}
	return *usable[i], nil
}

// heaviest returns the instance that weighs most for a key. One that was told to do less
// counts for half of the keys each time, unless there is no other.
func heaviest(key string, usable []*Instance) *Instance {
	best, most, bestCounts := usable[0], uint64(0), false
	for _, i := range usable { // in the order of their names, which decides between equals
		w := rendezvousWeight(key, i.Name)
		counts := w%(1<<i.Shed) == 0
		if counts && !bestCounts || counts == bestCounts && w > most {
			best, most, bestCounts = i, w, counts
		}
	}
	return best
}

// isFreerLocked reports whether an instance is less busy than another one. What one that was
// told to do less is busy with counts twice each time.
func (d *Directory) isFreerLocked(i, than *Instance) bool {
	busy := func(i *Instance) float64 { return math.Ldexp(i.Load+float64(d.calls[i.Name]), i.Shed) }
	return busy(i) < busy(than) || busy(i) == busy(than) && i.Shed < than.Shed
}

// usableLocked returns the best that can be chosen from: healthy ones that were not
// shunned or tried, else any that was not tried.
func (d *Directory) usableLocked(tried []string) []*Instance {
	now := time.Now()
	for _, level := range [...]func(*Instance) bool{
		func(i *Instance) bool {
			return i.State != hawser.HealthUnhealthy && !now.Before(d.shunned[i.Name].until)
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

// Failed notes that an instance has failed a call: for a second others are chosen, twice
// as long after each further failure, up to 30 s. Failures while it is left alone say
// nothing new: they are of calls that were under way before.
func (d *Directory) Failed(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, s := time.Now(), d.shunned[name]
	if now.Before(s.until) {
		return
	}
	s.until = now.Add(min(firstShun<<min(s.failures, 10), maxShun))
	s.failures++
	d.shunned[name] = s
}

// Answered notes that it has not.
func (d *Directory) Answered(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.shunned, name)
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

// Do calls an instance of the service, as [call.Do] does, whose target is the service.
// Within an attempt it goes to another instance at once when one has failed (up to 3),
// if the error is transient; if it is unknown, only with idempotent set. When no instance
// is left the attempt has failed, and is repeated as the policy says.
//
// With idempotent set, the first attempt also leaves an instance that takes four times as long
// as usual, and at least a second, if there is another instance. The context of f ends then.
func Do[T any](
	ctx context.Context, d *Directory, p *call.Policy, choice Choice, idempotent bool, f func(ctx context.Context, i Instance) (T, error),
) (T, error) {
	var opts []call.Option
	if idempotent {
		opts = append(opts, call.Idempotent())
	}
	var repeated atomic.Bool // later attempts have all their time: the call may just be long
	return call.Do(ctx, p, d.service, func(ctx context.Context) (T, error) {
		return attempt(ctx, d, p, choice, idempotent, idempotent && !repeated.Swap(true), f)
	}, opts...)
}

func attempt[T any](
	ctx context.Context, d *Directory, p *call.Policy, choice Choice, idempotent, hurries bool, f func(ctx context.Context, i Instance) (T, error),
) (result T, err error) {
	var tried []string
	for len(tried) < maxTries {
		i, pickErr := d.pick(choice, tried)
		if pickErr != nil {
			if err == nil {
				err = call.Transient(pickErr) // one may come
			}
			return result, err
		}
		tried = append(tried, i.Name)
		var patience time.Duration
		if hurries {
			patience = d.patience(ctx, tried)
		}
		if result, err = try(ctx, d, i, patience, f); err == nil {
			d.Answered(i.Name)
			return result, nil
		}
		class := p.Class(err)
		if class == call.ClassPermanent {
			d.Answered(i.Name) // it is well
			return result, err
		}
		if ctx.Err() != nil && context.Cause(ctx) == context.Canceled { //nolint:errorlint // the very one: the caller has gone, or another attempt was faster
			return result, err
		}
		d.Failed(i.Name)
		if ctx.Err() != nil || class == call.ClassUnknown && !idempotent {
			return result, err
		}
	}
	return result, err
}

// try calls an instance, and gives up after patience unless that is 0.
func try[T any](ctx context.Context, d *Directory, i Instance, patience time.Duration, f func(ctx context.Context, i Instance) (T, error)) (T, error) {
	d.begin(i.Name)
	defer d.end(i.Name)
	var slow error
	if patience > 0 {
		slow = fmt.Errorf("instance %q has not answered within %v", i.Name, patience)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, patience, slow)
		defer cancel()
	}
	began := time.Now()
	result, err := f(ctx, i)
	switch {
	case err == nil:
		d.took(time.Since(began))
	case slow != nil && errors.Is(context.Cause(ctx), slow):
		err = call.Unknown(slow) // whatever f makes of the end of its context
	}
	return result, err
}

// took notes the time of a good call.
func (d *Directory) took(t time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.usual = max(t, d.usual-d.usual/10, 1)
}

// patience returns how long to wait for the last of the tried instances. It is 0, for no limit,
// unless another instance is healthy and would have time to answer.
func (d *Directory) patience(ctx context.Context, tried []string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	patience := max(4*d.usual, leastPatience)
	if d.usual == 0 {
		patience = firstPatience
	}
	patience <<= len(tried) - 1
	others := d.usableLocked(tried)
	if end, ok := ctx.Deadline(); len(tried) == maxTries || len(others) == 0 || others[0].State == hawser.HealthUnhealthy || ok && time.Until(end) < 2*patience {
		return 0
	}
	return patience
}
