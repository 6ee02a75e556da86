// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	streamCostSamples = flag.Int("streams.samples", 300, "samples of each latency of a first chunk in TestStreamCosts")
	streamCostStreams = flag.Int("streams.streams", 500, "concurrent streams in TestStreamCosts")
	streamCostRate    = flag.Int("streams.rate", 50, "tokens per second in each stream of TestStreamCosts")
	streamCostTime    = flag.Duration("streams.duration", 10*time.Second, "length of each period in TestStreamCosts")
	streamCostRounds  = flag.Int("streams.rounds", 2, "rounds of periods without streams, with streams and with busy loops in TestStreamCosts")
	streamCostReaders = flag.Int("streams.readers", 10_000, "idle readers in TestStreamCosts")
)

// TestStreamCosts measures output streams on three nodes. Writers use the Go client, and readers use
// server-sent events. `make streams` runs it, and prints the measurements.
func TestStreamCosts(t *testing.T) {
	testutil.Trial(t)
	t.Run("first chunk", measureFirstChunk)
	t.Run("many streams", measureManyStreams)
	t.Run("idle readers", measureIdleReaders)
}

// followOverHTTP opens the streams of agents at a node concurrently, and returns the bodies of the
// responses.
func followOverHTTP(t *testing.T, node localcluster.Node, buffer int, names ...string) (bodies []*bufio.Reader) {
	t.Helper()
	for _, name := range names {
		bodies = append(bodies, requestStream(t, node, name, buffer))
	}
	for i, body := range bodies {
		resp, err := http.ReadResponse(body, nil) //nolint:bodyclose // the connection is closed when the test ends
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("follow %s: %+v, %v", names[i], resp, err)
		}
	}
	return bodies
}

func requestStream(t *testing.T, node localcluster.Node, name string, buffer int) *bufio.Reader {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", node.HTTP)
	cmdtest.NoError(t, err)
	context.AfterFunc(t.Context(), func() { _ = conn.Close() })
	_, err = fmt.Fprintf(conn, "GET /v1/streams/%s HTTP/1.1\r\nHost: %s\r\nAccept: text/event-stream\r\n\r\n", name, node.HTTP)
	cmdtest.NoError(t, err)
	return bufio.NewReaderSize(conn, buffer)
}

// nextToken returns the value of the next chunk, which is a string, or false if the stream has ended.
// The result is valid until the next read.
func nextToken(body *bufio.Reader) ([]byte, bool) {
	for {
		line, err := body.ReadSlice('\n')
		if err != nil {
			return nil, false
		}
		if _, value, ok := bytes.Cut(line, []byte(`"value":"`)); ok {
			return bytes.TrimSuffix(value, []byte("\"}\n")), true
		}
	}
}

func tokenEntry(attempt, text string) hawser.StreamEntry {
	return hawser.StreamEntry{Step: "answer", Attempt: attempt, Values: []json.RawMessage{[]byte(`"` + text + `"`)}}
}

// ownStream claims an agent, and returns a writer for its stream.
func ownStream(t *testing.T, c *client.Client, name string) *client.StreamWriter {
	t.Helper()
	claim, err := c.Agent(name).Claim(t.Context(), client.TTL(time.Minute))
	cmdtest.NoError(t, err)
	w := claim.StreamWriter(client.StreamOptions{})
	t.Cleanup(w.Close)
	return w
}

func percentileOf(times []time.Duration, percent int) time.Duration {
	slices.Sort(times)
	return times[(len(times)-1)*percent/100]
}

// measureFirstChunk compares the latency of a save with the time that the first chunk of a stream
// takes to reach a reader.
func measureFirstChunk(t *testing.T) {
	f := cmdtest.StartCluster(t, 3)
	c, leader := f.Dial(t, "writer"), f.Leader(t)
	saved := c.Agent("saved")
	for offset, place := range []string{"the leader", "a follower", "the other follower"} {
		name := fmt.Sprint("chat/", offset)
		claim, err := c.Agent(name).Claim(t.Context(), client.TTL(time.Minute))
		cmdtest.NoError(t, err)
		body := followOverHTTP(t, f.Nodes()[(leader+offset)%3], 4096, name)[0]
		var saves, chunks []time.Duration
		for i := range *streamCostSamples {
			time.Sleep(10 * time.Millisecond)
			begin := time.Now()
			_, err := saved.Save(t.Context(), fmt.Append(nil, offset, i))
			saves = append(saves, time.Since(begin))
			cmdtest.NoError(t, err)
			time.Sleep(10 * time.Millisecond)
			w := claim.StreamWriter(client.StreamOptions{})
			begin = time.Now()
			cmdtest.NoError(t, w.Append(t.Context(), tokenEntry(strconv.Itoa(i), "Hello")))
			if _, ok := nextToken(body); !ok {
				t.Fatal("the stream has ended")
			}
			chunks = append(chunks, time.Since(begin))
			cmdtest.NoError(t, w.Flush(t.Context()))
			w.Close()
		}
		save, chunk := percentileOf(saves, 50), percentileOf(chunks, 50)
		t.Logf("RESULT: p50 from the first chunk to a reader at %s: %v; of a save: %v; %.2f times", place, chunk, save, chunk.Seconds()/save.Seconds())
	}
}

// tokenReader checks the order of one stream's tokens, and records their delays.
type tokenReader struct {
	delays    []time.Duration
	misplaced int
}

// read reads count tokens. Each token holds its number and the time since start at which it was due.
func (r *tokenReader) read(body *bufio.Reader, count int, start time.Time) {
	for i := range count {
		token, ok := nextToken(body)
		if !ok {
			return
		}
		number, due, _ := strings.Cut(string(token), " ")
		micros, _ := strconv.Atoi(due) // if the token is damaged, the error shows up as a long delay
		r.delays = append(r.delays, time.Since(start)-time.Duration(micros)*time.Microsecond)
		if number != strconv.Itoa(i) {
			r.misplaced++
		}
	}
}

// streamTokens appends count tokens to each writer at the configured rate. The streams are spread
// over five phases of the interval between tokens.
func streamTokens(t *testing.T, writers []*client.StreamWriter, count int, start time.Time) {
	t.Helper()
	const phases = 5
	for tick := range count * phases {
		due := time.Duration(tick) * time.Second / time.Duration(*streamCostRate*phases)
		time.Sleep(time.Until(start.Add(due)))
		e := tokenEntry("1", fmt.Sprint(tick/phases, " ", due.Microseconds()))
		for i := tick % phases; i < len(writers); i += phases {
			if err := writers[i].Append(t.Context(), e); err != nil {
				t.Error(err)
				return
			}
		}
	}
}

// probeSaves saves a small state every 5 ms for one period, and returns the latencies.
func probeSaves(t *testing.T, a *client.Agent) (times []time.Duration) {
	t.Helper()
	for end := time.Now().Add(*streamCostTime); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		begin := time.Now()
		_, err := a.Save(t.Context(), fmt.Appendf(nil, "%1000d", len(times)))
		times = append(times, time.Since(begin))
		cmdtest.NoError(t, err)
	}
	return times
}

// probeSavesBesideLoad is like probeSaves, while busy loops in other processes use the given number
// of cores.
func probeSavesBesideLoad(t *testing.T, a *client.Agent, cores float64) []time.Duration {
	t.Helper()
	const period = 20 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	count := math.Ceil(cores)
	for range int(count) {
		loop := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		loop.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		cmdtest.NoError(t, loop.Start())
		loops.Go(func() {
			for busy := time.Duration(float64(period) * cores / count); ctx.Err() == nil; {
				_ = loop.Process.Signal(syscall.SIGCONT) // a signal fails only after the context has killed the process
				time.Sleep(busy)
				_ = loop.Process.Signal(syscall.SIGSTOP)
				time.Sleep(period - busy)
			}
			_ = loop.Wait() // the error reports the kill
		})
	}
	return probeSaves(t, a)
}

// measureManyStreams compares the saves of another client in three periods: alone, with streams, and
// beside busy loops that use as much CPU time as the streams, their writers and their readers.
func measureManyStreams(t *testing.T) {
	f := cmdtest.StartCluster(t, 3)
	c, other := f.Dial(t, "writer"), f.Dial(t, "saver").Agent("saved")
	writers, bodies := make([]*client.StreamWriter, *streamCostStreams), make([]*bufio.Reader, *streamCostStreams)
	for i := range writers {
		name := fmt.Sprint("chat/", i)
		writers[i], bodies[i] = ownStream(t, c, name), followOverHTTP(t, f.Nodes()[i%3], 4096, name)[0]
	}
	used := func() (sum time.Duration) {
		for i := range f.Nodes() {
			sum += procfs.CPUTime(f.Process(i).PID())
		}
		return sum
	}
	count := int(streamCostTime.Seconds() * float64(*streamCostRate))
	var quiet, loaded, beside, delays []time.Duration
	var nodeTime time.Duration
	var addedCores float64
	misplaced := 0
	for range *streamCostRounds {
		beforeQuiet := procfs.CPUTime(os.Getpid()) // includes the nodes, which are child processes
		quiet = append(quiet, probeSaves(t, other)...)
		afterQuiet := procfs.CPUTime(os.Getpid())
		readers, start, before := make([]tokenReader, len(bodies)), time.Now(), used()
		var tasks sync.WaitGroup
		for i := range readers {
			tasks.Go(func() { readers[i].read(bodies[i], count, start) })
		}
		tasks.Go(func() { streamTokens(t, writers, count, start) })
		loaded = append(loaded, probeSaves(t, other)...)
		tasks.Wait()
		nodeTime += used() - before
		added := (procfs.CPUTime(os.Getpid()) - afterQuiet - (afterQuiet - beforeQuiet)).Seconds() / streamCostTime.Seconds()
		beside, addedCores = append(beside, probeSavesBesideLoad(t, other, added)...), addedCores+added
		for _, r := range readers {
			delays, misplaced = append(delays, r.delays...), misplaced+r.misplaced
		}
	}
	sent := count * len(writers) * *streamCostRounds
	if len(delays) != sent || misplaced > 0 {
		t.Fatalf("%d of %d tokens arrived, %d of them out of place", len(delays), sent, misplaced)
	}
	t.Logf("RESULT: %d streams of %d tokens per second: all %d tokens arrived in order; delay p50 %v, p99 %v; the nodes used %.2f cores",
		len(writers), *streamCostRate, sent, percentileOf(delays, 50), percentileOf(delays, 99), nodeTime.Seconds()/streamCostTime.Seconds()/float64(*streamCostRounds))
	for _, percent := range []int{50, 99} {
		with, without := percentileOf(loaded, percent), percentileOf(quiet, percent)
		t.Logf("RESULT: p%d of other saves with the streams: %v; without: %v; %.2f times", percent, with, without, with.Seconds()/without.Seconds())
		floor := percentileOf(beside, percent)
		t.Logf("RESULT: p%d of other saves beside busy loops that use the same %.2f cores: %v; %.2f times",
			percent, addedCores/float64(*streamCostRounds), floor, floor.Seconds()/without.Seconds())
	}
}

// measureIdleReaders measures the resident memory of a node before and after its readers connect, and
// after each reader has received a keep-alive.
func measureIdleReaders(t *testing.T) {
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 3)
	cmdtest.NoError(t, err)
	f := cmdtest.StartClusterWith(t, dir, plan, nil, "--http-connections", strconv.Itoa(*streamCostReaders+200))
	memory := func(field string) float64 {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.Process(0).PID()))
		cmdtest.NoError(t, err)
		var kibibytes float64
		_, rest, _ := strings.Cut(string(status), field+":")
		_, err = fmt.Sscan(rest, &kibibytes)
		cmdtest.NoError(t, err)
		return kibibytes * 1024 / 1e6
	}
	before := memory("VmRSS")
	names := make([]string, *streamCostReaders)
	for i := range names {
		names[i] = fmt.Sprint("chat/", i)
	}
	var bodies []*bufio.Reader
	for group := range slices.Chunk(names, 100) {
		bodies = append(bodies, followOverHTTP(t, plan[0], 64, group...)...)
	}
	for _, body := range bodies {
		for line := ""; !strings.HasPrefix(line, ":"); {
			line, err = body.ReadString('\n')
			cmdtest.NoError(t, err)
		}
	}
	after := memory("VmRSS")
	t.Logf("RESULT: resident memory of a node with %d idle readers: %.0f MB (peak %.0f MB); without: %.0f MB; %.1f kB for each reader",
		len(bodies), after, memory("VmHWM"), before, (after-before)*1000/float64(len(bodies)))
}
