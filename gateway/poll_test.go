// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"runtime"
	"runtime/pprof"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/proc/fdlimit"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var inboxes = regexp.MustCompile(`(?m)^(\d+) @(?:.*\n#)*.*gateway\.\(\*Server\)\.inbox`)

// waitingPolls returns the number of requests that wait for a message. It counts their goroutines.
func waitingPolls(t *testing.T) (n int) {
	t.Helper()
	var text bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&text, 1); err != nil {
		t.Fatal(err)
	}
	for group := range bytes.SplitSeq(text.Bytes(), []byte("\n\n")) {
		if match := inboxes.FindSubmatch(group); match != nil {
			count, _ := strconv.Atoi(string(match[1]))
			n += count
		}
	}
	return n
}

func memory() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapInuse + m.StackInuse
}

// Claim: a thousand requests that wait for a message use less than 200 MB, including the clients'
// memory. Every request receives the message.
func TestReceive_AThousandWait(t *testing.T) {
	testutil.SkipUnderRace(t)
	const polls, most = 1000, 200 << 20
	if fdlimit.HTTP(fdlimit.Limit()) < polls+100 {
		t.Skip("this process may not open files enough for a thousand connections")
	}
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	a := serve(t, c, 0)
	a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
	before := memory()
	var callers sync.WaitGroup
	got := make(chan error, polls)
	for range polls {
		callers.Go(func() {
			resp, err := http.Get(a.base + "/v1/messages/x?wait_ms=60000")
			if err == nil {
				var body bytes.Buffer
				_, err = body.ReadFrom(resp.Body)
				_ = resp.Body.Close()
				if !bytes.Contains(body.Bytes(), []byte(`"payload":"hello"`)) {
					err = fmt.Errorf("%s %s", resp.Status, body.Bytes())
				}
			}
			got <- err
		})
	}
	c.Eventually("all requests wait", func() error {
		if n := waitingPolls(t); n != polls {
			return fmt.Errorf("%d of %d", n, polls)
		}
		return nil
	})
	cost := memory() - before
	t.Logf("%d requests that wait take %d KiB each", polls, cost>>10/polls)
	if cost > most {
		t.Errorf("%d requests that wait take %d MiB", polls, cost>>20)
	}
	began := time.Now()
	a.call("POST", "/v1/messages/x", "hello").want(t, 201, "")
	callers.Wait()
	t.Logf("all had the message after %s", time.Since(began))
	for range polls {
		if err := <-got; err != nil {
			t.Fatal(err)
		}
	}
}
