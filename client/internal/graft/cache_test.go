// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"context"
	"database/sql"
	"log"
	"log/slog"
	"math/big"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

// carried returns the result of Keep for a transaction on s.
func carried[S any](t *testing.T, s *S, prepare func(*S)) []string {
	t.Helper()
	next := clone(t, s)
	origins := Trace(s, clone(t, s), next)
	prepare(next)
	return origins.Keep(next)
}

// checkOmitted checks whether an omitted field is reported after set has changed it.
func checkOmitted[T any](t *testing.T, want bool, set func(*T)) {
	t.Helper()
	var s struct {
		N       int
		Omitted T `json:"-"`
	}
	set(&s.Omitted)
	next := clone(t, &s)
	origins := Trace(&s, clone(t, &s), next)
	next.N++
	if got := origins.Keep(next); slices.Equal(got, []string{"Omitted"}) != want {
		t.Errorf("%T: got the fields %q, want a report: %t", &s.Omitted, got, want)
	}
}

func checkValue[T any](t *testing.T, want bool, value T) {
	t.Helper()
	checkOmitted(t, want, func(field *T) { *field = value })
}

type guarded struct {
	mu    sync.Mutex
	total int
}

type lazy struct {
	once    sync.Once
	compute func() int
}

// modelClient has the shape of the clients of the model SDKs.
type modelClient struct {
	options []interface{ apply() }
	baseURL string
}

// Claim: omitted data is reported unless it is zero.
func TestKeep_ReportsData(t *testing.T) {
	checkValue(t, false, 0)
	checkValue(t, true, 100)
	checkValue(t, true, new(100))
	checkValue(t, true, map[string]int{})
	checkValue(t, true, map[string]struct{}{"a": {}})
	checkValue(t, true, map[string]any{"a": 1})
	checkValue(t, true, []string{"a"})
	checkValue(t, true, time.Now())
	checkValue(t, true, big.NewInt(1))
	checkValue(t, true, &guarded{})
	checkOmitted(t, true, func(g *guarded) { g.total = 1 })
	checkOmitted(t, false, func(*sync.Once) {})
	checkOmitted(t, true, func(o *sync.Once) { o.Do(func() {}) })
	checkOmitted(t, false, func(l *lazy) { l.compute = func() int { return 1 } })
	checkOmitted(t, true, func(l *lazy) { l.once.Do(func() {}) })
	checkOmitted(t, true, func(m *sync.Map) { m.Store(1, 1) })
	checkOmitted(t, true, func(n *atomic.Int64) { n.Store(1) })
	checkOmitted(t, true, func(p *atomic.Pointer[int]) { p.Store(new(1)) })
	checkValue(t, true, struct {
		log   *slog.Logger
		total int
	}{total: 1})
}

// Claim: locks, functions, channels, interfaces and clients are not reported.
func TestKeep_IgnoresDependencies(t *testing.T) {
	checkOmitted(t, false, (*sync.Mutex).Lock)
	checkOmitted(t, false, (*sync.RWMutex).RLock)
	checkOmitted(t, false, func(g *guarded) { g.mu.Lock() })
	checkOmitted(t, false, func(w *sync.WaitGroup) { w.Add(1) })
	checkValue(t, false, new(sync.Mutex))
	checkValue(t, false, map[string]*sync.Mutex{})
	checkValue(t, false, sync.NewCond(new(sync.Mutex)))
	checkValue(t, false, func() {})
	checkValue(t, false, map[string]func(){})
	checkValue(t, false, make(chan int))
	checkValue[any](t, false, 1)
	checkValue[context.Context](t, false, t.Context())
	checkValue(t, false, slog.Default())
	checkValue(t, false, log.Default())
	checkValue(t, false, http.Client{Timeout: time.Second})
	checkValue(t, false, new(sql.DB))
	checkValue(t, false, os.Stdout)
	checkValue(t, false, struct{ out *os.File }{os.Stdout})
	checkValue(t, false, modelClient{baseURL: "http://model"})
	checkValue(t, false, &modelClient{options: nil})
	checkOmitted(t, false, func(p *atomic.Pointer[http.Client]) { p.Store(new(http.Client)) })
}

type account struct {
	Name  string
	share int
}

type bank struct {
	embedded

	Accounts []*account
	Opened   time.Time
	Term     *durationpb.Duration
	Total    int `json:"-"`
}

// Claim: only the data that comes from the step's state is reported, also in unchanged records.
func TestKeep_ReportsCarriedFields(t *testing.T) {
	for name, each := range map[string]struct {
		prepare func(*bank)
		want    []string
	}{
		"no change":       {func(*bank) {}, nil},
		"a cleared cache": {func(b *bank) { b.Count++ }, []string{"account.share", "bank.Total", "embedded.session"}},
		"new values": {func(b *bank) {
			b.Total = 2
			b.Accounts[0].Name = "changed"
		}, []string{"embedded.session"}},
	} {
		b := &bank{Accounts: []*account{{Name: "a", share: 100}}, Opened: time.Now(), Term: durationpb.New(time.Hour), Total: 1}
		b.session = "open"
		proto.Size(b.Term) // sets an unexported field
		if got := carried(t, b, each.prepare); !slices.Equal(got, each.want) {
			t.Errorf("%s: got %q, want %q", name, got, each.want)
		}
	}
}

// Claim: the cache of an unchanged record is reported, even if the transaction has filled that of another.
func TestKeep_ReportsBesideAFreshCache(t *testing.T) {
	b := &bank{Accounts: []*account{{Name: "a", share: 50}, {Name: "b", share: 50}}}
	got := carried(t, b, func(b *bank) { b.Accounts[0].Name, b.Accounts[0].share = "changed", 60 })
	if want := []string{"account.share"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
