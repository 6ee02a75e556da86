// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: the cache never returns a stale value for a key. It always contains the value that was set
// last, and stays within its size limit.
func TestPageCache(t *testing.T) {
	for _, bytes := range []int{1, 100, packedPage, 10 * packedPage} {
		t.Run(fmt.Sprint(bytes), func(t *testing.T) {
			p := pageCache{bytes: bytes}
			want, hits := map[string]string{}, 0
			rng := rand.New(rand.NewPCG(1, uint64(bytes)))
			for range 20_000 {
				key := fmt.Sprint("a", rng.IntN(400))
				value := fmt.Sprintf("%0*d", 1+rng.IntN(60), rng.IntN(10))
				if want[key] = value; rng.IntN(10) == 0 {
					want[key] = ""
					p.set([]byte(key), nil)
				} else {
					p.set([]byte(key), []byte(value))
				}
				fits := packedHead+len(key)+len(value) <= min(bytes, packedPage)
				if got := string(p.get([]byte(key))); got != want[key] && (fits || got != "") {
					t.Fatalf("%s is %q, was set to %q", key, got, want[key])
				}
				other := fmt.Sprint("a", rng.IntN(400))
				if got := p.get([]byte(other)); got != nil {
					if hits++; string(got) != want[other] {
						t.Fatalf("%s is %q, was set to %q", other, got, want[other])
					}
				}
			}
			size := 0
			for _, page := range p.pages {
				size += cap(page)
			}
			if size > max(bytes, 0x100) || (hits == 0) != (bytes == 1) {
				t.Errorf("%d bytes are taken of %d; %d values of others were there", size, bytes, hits)
			}
		})
	}
}

// MayHave has no false negatives after any mix of searches and additions, and few false positives.
func TestNonces(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	random := func() (nonce hawser.Nonce) {
		for i := range nonce {
			nonce[i] = byte(rng.Uint32())
		}
		return nonce
	}
	chain := []hawser.Nonce{{}} // chain[n] is the nonce of the request that created version n
	var a Agent
	searches, asked := 0, 0
	for range 5000 {
		if chain = append(chain, random()); len(chain) > 1 {
			a.Head++
			a.Nonces.Add(a.Head, chain[a.Head])
		}
		if rng.IntN(50) == 0 { // simulate an eviction or a restart
			a.Nonces = Nonces{}
		}
		if rng.IntN(3) == 0 {
			f := Fields{}
			a.fields(&f)
			a = Agent{}
			f = Decoder(f.Buffer())
			if a.fields(&f); f.End() != nil {
				t.Fatal("it cannot be read back")
			}
		}
		low := a.Head - min(a.Head, rng.Uint64N(maxNonces+1))
		if number := low + 1 + rng.Uint64N(maxNonces); number <= a.Head && !a.Nonces.MayHave(low, a.Head, chain[number]) {
			t.Fatalf("number %d of %d is not known", number, a.Head)
		}
		if asked++; !a.Nonces.MayHave(low, a.Head, random()) {
			continue
		}
		searches++
		for number := a.Head; number > low; number-- {
			a.Nonces.Found(number, chain[number])
		}
		a.Nonces.Searched(a.Head - low)
	}
	if searches == 0 || searches > asked/5 {
		t.Errorf("%d searches for %d requests", searches, asked)
	}
}
