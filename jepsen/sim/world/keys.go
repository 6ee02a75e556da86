// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// maxKeys is the max number of keys in a key file. The first keys of a [keyring] are the nodes' own.
const maxKeys = 8

// keyring holds the keys of the backups. Each node reads them from its own file. A nil keyring has no
// keys.
type keyring struct {
	// changing is locked by a fault while the nodes' files differ.
	changing sync.Mutex
	keys     [maxKeys]string

	mu sync.Mutex // guards current
	// current is the index of the key that encrypts. Later keys are still unused.
	current int
}

func newKeyring(nodes int) (*keyring, error) {
	// In the largest cluster, the nodes own all keys, so the last node's key is also the current one.
	k := &keyring{current: min(nodes, maxKeys-1)}
	for i := range k.keys {
		k.keys[i] = peer.NewSecret()
	}
	var err error
	for i := range nodes {
		err = errors.Join(err, k.give(nodeName(i), k.upTo(k.current)))
	}
	return k, err
}

// fileOf returns the key file of a node, or "" if k is nil.
func (k *keyring) fileOf(node string) string {
	if k == nil {
		return ""
	}
	return fmt.Sprint("keys-", node)
}

// give replaces the key file of a node.
func (k *keyring) give(node string, keys []string) error {
	return os.WriteFile(k.fileOf(node), []byte(strings.Join(keys, "\n")), 0o600)
}

// upTo returns the key with the index last, followed by all earlier keys.
func (k *keyring) upTo(last int) []string {
	keys := slices.Clone(k.keys[:last+1])
	slices.Reverse(keys)
	return keys
}

// all returns the current key, followed by all others.
func (k *keyring) all() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return append(k.upTo(k.current), k.keys[k.current+1:]...)
}

// secrets returns the operator's keys, which open every backup.
func (k *keyring) secrets() encryption.Secrets {
	if k == nil {
		return nil
	}
	secrets, err := encryption.ParseSecrets([]byte(strings.Join(k.all(), "\n")))
	exitOn(err)
	return secrets
}

// changeKeys gives the target nodes new key files, one after another with a pause between them. When ctx
// is done, every node gets all keys up to the index last, which then encrypts.
func (h *injection) changeKeys(ctx context.Context, pause time.Duration, next func(current int) (last int, keysOf func(node int) []string)) {
	k := h.backups.keys
	if !k.changing.TryLock() {
		h.log.Warn("skipping the fault: another fault is changing the keys")
		return
	}
	defer k.changing.Unlock()
	last, keysOf := next(k.current)
	for i, n := range h.victims {
		exitOn(k.give(n.String(), keysOf(i)))
		async.Sleep(ctx, pause)
	}
	<-ctx.Done()
	for _, n := range h.victims {
		exitOn(k.give(n.String(), k.upTo(last)))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.current = last
}

// rotateKey puts a new key before the old keys, node by node. The other nodes lack the new key meanwhile.
func (h *injection) rotateKey(ctx context.Context) {
	h.changeKeys(ctx, between(h.rng, 0, 2*time.Second), func(current int) (int, func(int) []string) {
		last := min(current+1, maxKeys-1)
		return last, func(int) []string { return h.backups.keys.upTo(last) }
	})
}

// useOwnKeys gives each node a different key, and no other.
func (h *injection) useOwnKeys(ctx context.Context) {
	h.changeKeys(ctx, 0, func(current int) (int, func(int) []string) {
		return current, func(node int) []string { return h.backups.keys.keys[node : node+1] }
	})
}
