// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"
)

// keys selects which of two keys encrypts outgoing messages. Incoming messages may use either.
type keys struct {
	ring     *memberlist.Keyring
	useOther func() bool

	mu         sync.Mutex // guards all below, and changes of ring
	key, other []byte     // the main key, and the second accepted key or nil
	used       []byte     // the key that encrypts outgoing messages; it equals one of the two keys above
}

// keyring returns memberlist's keyring and the selector that manages it.
func (c *Config) keyring() (*memberlist.Keyring, *keys, error) {
	ring, err := memberlist.NewKeyring(nil, c.Key)
	if err != nil {
		return nil, nil, err
	}
	k := &keys{ring: ring, useOther: c.UseOther, used: c.Key}
	return ring, k, k.set(c.Key, c.OtherKey)
}

// choose selects the key for subsequent messages by calling useOther.
func (k *keys) choose() {
	k.mu.Lock()
	defer k.mu.Unlock()
	_ = k.chooseLocked() // fails only for a key that the ring does not have
}

func (k *keys) chooseLocked() error {
	use := k.key
	if k.other != nil && k.useOther() {
		use = k.other
	}
	if bytes.Equal(use, k.used) {
		return nil
	}
	k.used = use
	return k.ring.UseKey(use)
}

// set replaces the keys.
func (k *keys) set(key, other []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	installed := func() error {
		errs := []error{k.ring.AddKey(key)}
		if other != nil {
			errs = append(errs, k.ring.AddKey(other))
		}
		return errors.Join(errs...)
	}
	k.key, k.other = key, other
	if err := errors.Join(installed(), k.chooseLocked()); err != nil {
		return err
	}
	// Remove every key except the first, which is in use. Go backward, because a removal shifts the
	// later keys while other goroutines read them.
	for _, old := range slices.Backward(k.ring.GetKeys()[1:]) {
		if err := k.ring.RemoveKey(old); err != nil {
			return err
		}
	}
	return installed()
}
