// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/call"
)

// known returns a directory with a fixed list of instances.
func known(instances ...Instance) *Directory {
	return &Directory{service: "s", instances: instances, seen: time.Now(), ejected: map[string]ejection{}, calls: map[string]int{}}
}

func several(n int) *Directory {
	var list []Instance
	for i := range n {
		list = append(list, Instance{Name: fmt.Sprintf("i%03d", i), State: hawser.HealthHealthy})
	}
	return known(list...)
}

func picks(t *testing.T, d *Directory, n int, choice Choice) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for range n {
		i, err := d.Pick(choice)
		if err != nil {
			t.Fatal(err)
		}
		counts[i.Name]++
	}
	return counts
}

// Claim: equally busy instances are chosen equally often. Among n instances with different loads,
// the least busy is chosen with probability (2n-1)/n², and the busiest with probability 1/n².
func TestPick_Balance(t *testing.T) {
	t.Parallel()
	counts := picks(t, several(10), 10_000, Anyone)
	for name, n := range counts {
		if n < 800 || n > 1200 {
			t.Errorf("%s: %d of 10,000", name, n)
		}
	}
	d := several(10)
	d.instances[3].Load = 10
	d.instances[4].Load = -1
	counts = picks(t, d, 10_000, Anyone)
	if counts["i003"] < 50 || counts["i003"] > 150 || counts["i004"] < 1700 || counts["i004"] > 2100 {
		t.Errorf("%v", counts)
	}
	d = several(2)
	d.instances[0].Load = 1
	if counts = picks(t, d, 10_000, Anyone); counts["i000"] < 2200 || counts["i000"] > 2800 {
		t.Errorf("the busier of two: %v", counts)
	}
}

// Claim: an instance that sheds load gets half as many calls and keeps half of its keys. The other
// instances keep all of their keys.
func TestPick_ShedsLoad(t *testing.T) {
	t.Parallel()
	d := several(10)
	keys := func() map[string]string {
		at := map[string]string{}
		for k := range 2000 {
			i, err := d.Pick(For(fmt.Sprint(k)))
			if err != nil {
				t.Fatal(err)
			}
			at[fmt.Sprint(k)] = i.Name
		}
		return at
	}
	before := keys()
	d.instances[3].Shed = 1
	kept, had := 0, 0
	for k, name := range keys() {
		if before[k] != "i003" && name != before[k] {
			t.Errorf("key %s has moved from %s to %s", k, before[k], name)
		} else if before[k] == "i003" {
			if had++; name == "i003" {
				kept++
			}
		}
	}
	if kept*3 < had || kept*3 > 2*had {
		t.Errorf("it has kept %d of %d keys", kept, had)
	}
	for range 1000 {
		i, err := d.Pick(Anyone)
		if err != nil {
			t.Fatal(err)
		}
		d.begin(i.Name)
	}
	if n, others := d.calls["i003"], d.calls["i004"]; n*2 < others-10 || n*2 > others+10 {
		t.Errorf("it has %d calls, another one %d", n, others)
	}
	d.instances = d.instances[3:4]
	if i, err := d.Pick(For("any")); err != nil || i.Name != "i003" {
		t.Errorf("alone: %q, %v", i.Name, err)
	}
}

// Claim: long calls are spread evenly over the instances, because Pick immediately counts this
// process's calls in flight toward an instance's load.
func TestPick_CountsItsOwnCalls(t *testing.T) {
	t.Parallel()
	d := several(10)
	for range 1000 {
		i, err := d.Pick(Anyone)
		if err != nil {
			t.Fatal(err)
		}
		d.begin(i.Name)
	}
	for name, n := range d.calls {
		if n < 95 || n > 105 {
			t.Errorf("%s has %d of 1,000", name, n)
		}
	}
}

// Claim: a key stays with its instance while the instance exists. When an instance leaves, only its
// keys move. When an instance joins, it takes some keys from every other instance, and no other
// keys move. Each instance gets its share of the keys.
func TestPick_Keys(t *testing.T) {
	t.Parallel()
	where := func(d *Directory) map[string]string {
		at := map[string]string{}
		for k := range 2000 {
			i, err := d.Pick(For(fmt.Sprint(k)))
			if err != nil {
				t.Fatal(err)
			}
			at[fmt.Sprint(k)] = i.Name
		}
		return at
	}
	d := several(10)
	before := where(d)
	counts := map[string]int{}
	for _, name := range before {
		counts[name]++
	}
	for name, n := range counts {
		if n < 140 || n > 260 {
			t.Errorf("%s has %d of 2,000 keys", name, n)
		}
	}
	d.instances = slices.Delete(d.instances, 4, 5)
	for k, name := range where(d) {
		if before[k] != "i004" && name != before[k] {
			t.Errorf("key %s has moved from %s to %s", k, before[k], name)
		}
	}
	for k, name := range where(several(11)) {
		if name != before[k] && name != "i010" {
			t.Errorf("key %s has moved from %s to %s, which is not new", k, before[k], name)
		}
	}
}

// Claim: Pick avoids a failing instance for one, two and then four seconds, until the instance
// answers. Pick also skips unhealthy instances. It chooses a failing or unhealthy instance only if
// no other exists, and returns a clear error for a service without instances.
func TestPick_LeavesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := several(2)
		for _, pause := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
			d.Failed("i000")
			time.Sleep(pause - time.Millisecond)
			if n := picks(t, d, 100, Anyone)["i000"]; n != 0 {
				t.Errorf("chosen %d times before %v", n, pause)
			}
			time.Sleep(time.Millisecond)
			if n := picks(t, d, 100, Anyone)["i000"]; n == 0 {
				t.Errorf("not chosen after %v", pause)
			}
		}
		for range 20 {
			d.Failed("i000")
			time.Sleep(maxEjection)
			if n := picks(t, d, 100, Anyone)["i000"]; n == 0 {
				t.Error("shunned for longer than the most")
			}
		}
		d.Answered("i000")
		for range 20 { // concurrent failures count as one
			d.Failed("i000")
		}
		time.Sleep(time.Second)
		if n := picks(t, d, 100, Anyone)["i000"]; n == 0 {
			t.Error("what has answered does not begin anew")
		}
		d.instances[1].State = hawser.HealthUnhealthy
		d.Failed("i000")
		if n := picks(t, d, 100, Anyone); n["i000"] != 100 {
			t.Errorf("an unhealthy one rather than one that has failed: %v", n)
		}
		d.instances[0].State = hawser.HealthUnhealthy
		if n := picks(t, d, 100, For("k")); len(n) != 1 {
			t.Errorf("all are unhealthy: %v", n)
		}
	})
	_, err := known().Pick(Anyone)
	if none, ok := errors.AsType[*NoInstanceError](err); !ok || none.Service != "s" || !errors.Is(err, hawser.ErrUnavailable) {
		t.Errorf("nobody is there: %v", err)
	}
}

// Claim: an instance's failures are discarded when it leaves or registers again, but not while its
// registration lasts.
func TestDirectory_ForgetsFailures(t *testing.T) {
	t.Parallel()
	list := func(d *Directory) []Instance { return slices.Clone(d.instances) }
	for name, c := range map[string]struct {
		next func([]Instance) []Instance
		left bool
	}{
		"it stays":            {next: func(l []Instance) []Instance { return l }, left: true},
		"others come":         {next: func(l []Instance) []Instance { return append(l, Instance{Name: "a"}) }, left: true},
		"it is gone":          {next: func(l []Instance) []Instance { return l[1:] }},
		"it registers anew":   {next: func(l []Instance) []Instance { l[0].Token++; return l }},
		"another one does":    {next: func(l []Instance) []Instance { l[1].Token++; return l }, left: true},
		"nobody is there":     {next: func([]Instance) []Instance { return nil }},
		"only it is left":     {next: func(l []Instance) []Instance { return l[:1] }, left: true},
		"its address differs": {next: func(l []Instance) []Instance { l[0].Address = "b"; return l }, left: true},
	} {
		d := several(3)
		d.Failed("i000")
		d.setInstances(c.next(list(d)))
		if _, left := d.ejected["i000"]; left != c.left {
			t.Errorf("%s: left %v", name, left)
		}
	}
}

// Claim: a call moves to another instance at once after a transient error, and after an unknown
// error only if it is idempotent. The failed instance is avoided, unless the caller canceled or the
// error was permanent.
func TestDo(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		err        error
		idempotent bool
		instances  int
		failing    int // the number of instances that fail, in call order
		calls      int
		ok         bool
		shunned    int
	}{
		"all is well":               {instances: 3, calls: 1, ok: true},
		"transient":                 {err: call.Transient(broken), instances: 3, failing: 1, calls: 2, ok: true, shunned: 1},
		"two of them":               {err: call.Transient(broken), instances: 3, failing: 2, calls: 3, ok: true, shunned: 2},
		"all of them":               {err: call.Transient(broken), instances: 2, failing: 9, calls: 2, shunned: 2},
		"three are tried":           {err: call.Transient(broken), instances: 5, failing: 9, calls: 3, shunned: 3},
		"unknown":                   {err: broken, instances: 3, failing: 1, calls: 1, shunned: 1},
		"unknown, may happen twice": {err: broken, idempotent: true, instances: 3, failing: 1, calls: 2, ok: true, shunned: 1},
		"permanent":                 {err: call.Permanent(broken), idempotent: true, instances: 3, failing: 1, calls: 1},
		"nobody is there":           {instances: 0},
	} {
		d := several(c.instances)
		p, err := call.New(call.Config{Attempts: 1})
		if err != nil {
			t.Fatal(err)
		}
		var called []string
		got, err := Do(t.Context(), d, p, Anyone, c.idempotent, func(_ context.Context, i Instance) (string, error) {
			called = append(called, i.Name)
			if len(called) <= c.failing {
				return "", c.err
			}
			return "from " + i.Name, nil
		})
		slices.Sort(called)
		if len(slices.Compact(called)) != c.calls || (err == nil) != c.ok || c.ok && got == "" || len(d.ejected) != c.shunned || len(d.calls) != 0 {
			t.Errorf("%s: called %q, %q, %v, shunned %v", name, called, got, err, d.ejected)
		}
		if c.instances == 0 && !errors.Is(err, hawser.ErrUnavailable) || c.failing > 0 && !c.ok && !errors.Is(err, broken) {
			t.Errorf("%s: %v", name, err)
		}
	}
	d := several(2)
	p, err := call.New(call.Config{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	_, err = Do(ctx, d, p, Anyone, true, func(ctx context.Context, _ Instance) (int, error) {
		cancel()
		<-ctx.Done()
		return 0, ctx.Err()
	})
	if !errors.Is(err, context.Canceled) || len(d.ejected) != 0 {
		t.Errorf("the caller has gone: %v, shunned %v", err, d.ejected)
	}
}

func BenchmarkPick(b *testing.B) {
	for name, choice := range map[string]Choice{"anyone": Anyone, "key": For("k")} {
		d := several(100)
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for range b.N {
				if _, err := d.Pick(choice); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// Claim: an idempotent call abandons a frozen instance after a few times the usual latency. Other
// calls wait, and a call that is slow on every instance still finishes.
func TestDo_LeavesAFrozenInstance(t *testing.T) {
	t.Parallel()
	const frozen, ms, s = time.Hour, time.Millisecond, time.Second
	for name, c := range map[string]struct {
		instances            int
		usual, first, others time.Duration
		once                 bool
		want                 time.Duration
	}{
		"quick calls":            {instances: 3, usual: 10 * ms, first: frozen, others: 10 * ms, want: s + 10*ms},
		"slow calls":             {instances: 3, usual: 2 * s, first: frozen, others: 2 * s, want: 10 * s},
		"the first call":         {instances: 3, first: frozen, others: s, want: 6 * s},
		"long everywhere":        {instances: 5, usual: 10 * ms, first: 20 * s, others: 20 * s, want: 23 * s},
		"long, and a first call": {instances: 5, first: 20 * s, others: 20 * s, want: 50*s + ms},
		"no other instance":      {instances: 1, usual: 10 * ms, first: 20 * s, want: 20 * s},
		"must not happen twice":  {instances: 3, usual: 10 * ms, first: 20 * s, once: true, want: 20 * s},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := several(c.instances)
			p, err := call.New(call.Config{Delay: ms, MaxDelay: ms})
			if err != nil {
				t.Fatal(err)
			}
			do := func(takes, others time.Duration) time.Duration {
				began := time.Now()
				_, err := Do(t.Context(), d, p, Anyone, !c.once, func(ctx context.Context, _ Instance) (int, error) {
					defer func() { takes = others }()
					select {
					case <-time.After(takes):
						return 0, nil
					case <-ctx.Done():
						return 0, ctx.Err()
					}
				})
				if err != nil {
					t.Errorf("%s: %v", name, err)
				}
				return time.Since(began)
			}
			if c.usual > 0 {
				do(c.usual, c.usual)
			}
			if took := do(c.first, c.others); (took - c.want).Abs() > ms {
				t.Errorf("%s: took %v, want %v", name, took, c.want)
			}
		})
	}
}
