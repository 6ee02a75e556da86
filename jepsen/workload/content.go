// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
)

// A saved value that starts with one of these prefixes, followed by a size in bytes, makes the
// function content generate an incompressible state of that size. With newOf, the state differs
// completely from every other state. With sameOf, the state is nearly identical to the agent's
// other states of that size.
const (
	newOf  = "new"
	sameOf = "same"
)

// large returns a prefix for a saved value that makes the function content generate a large state.
// The state is sometimes too large for one message, and rarely several MiB.
func large(rng *rand.Rand) string {
	how, size := newOf, 130<<10+rng.IntN(300<<10)
	if rng.IntN(2) == 0 {
		how, size = sameOf, 200<<10
	}
	if rng.IntN(10) == 0 {
		size = 1<<20 + rng.IntN(3<<20)
	}
	return how + strconv.Itoa(size) + "-"
}

// sizeOf returns the size in bytes that follows the given prefix (newOf or sameOf) in value. It
// returns 0 if value lacks that prefix or a valid size.
func sizeOf(value, how string) int {
	rest, _ := strings.CutPrefix(value, how)
	digits, _, _ := strings.Cut(rest, "-")
	if size, err := strconv.Atoi(digits); rest != value && err == nil && size < 8<<20 {
		return size
	}
	return 0
}

// content returns the state that represents value. Unless value requests a size, the state has a
// few kilobytes, mostly shared with the agent's other states.
func content(agent, value string) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n%s\n", value, agent)
	if size := sizeOf(value, newOf); size > 0 {
		return noise(b.String(), agent+value, size)
	}
	if size := sizeOf(value, sameOf); size > 0 {
		return noise(b.String(), agent, size)
	}
	return []byte(b.String() + facts(agent))
}

// knownFacts caches the result of the function facts for each agent, because generating that text
// takes longer than a save.
var knownFacts sync.Map

// facts returns pseudorandom filler text that is the same in all small states of an agent.
func facts(agent string) string {
	if known, ok := knownFacts.Load(agent); ok {
		return known.(string)
	}
	var b strings.Builder
	rng := rand.New(rand.NewChaCha8(sha256.Sum256([]byte(agent))))
	for range 100 + rng.IntN(200) {
		fmt.Fprintf(&b, "fact %d: %x\n", rng.IntN(1000), rng.Uint64())
	}
	knownFacts.Store(agent, b.String())
	return b.String()
}

func noise(head, seed string, size int) []byte {
	b := make([]byte, len(head)+size)
	copy(b, head)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(seed))).Read(b[len(head):]) // never fails
	return b
}

// valueOf returns the value that state represents. For an invalid state, it returns a description
// that matches no saved value.
func valueOf(agent string, state []byte) string {
	value, _, _ := strings.Cut(string(state[:min(len(state), 200)]), "\n")
	if string(content(agent, value)) != string(state) {
		return fmt.Sprintf("%d bytes that begin with %q but are not a valid state for that value", len(state), value)
	}
	return value
}
