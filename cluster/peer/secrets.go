// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"context"
	"sync"
)

// secrets are the cluster secret and, at times, another one that some nodes have instead:
// the next one while the secret is changed, or what earlier builds take for the secret in
// the same file.
type secrets struct {
	mu           sync.Mutex // guards all below
	value, other []byte     // other may be nil
	// last holds the secret by which the last handshake with a node succeeded.
	last map[string][]byte
	// refusing holds the nodes that refused every secret at the last dial.
	refusing map[string]bool
}

// set replaces the secrets. It forgets which of them other nodes had.
func (s *secrets) set(value, other []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.value, s.other, s.last = bytes.Clone(value), bytes.Clone(other), map[string][]byte{}
	s.refusing = map[string]bool{}
}

// knows reports whether a secret is one of the two.
func (s *secrets) knows(secret []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Equal(secret, s.value) || s.other != nil && bytes.Equal(secret, s.other)
}

// tidyByte is a reserved byte of hellos, and tidyBit says in it that a node makes a secret
// of its file as this build does.
const (
	tidyByte = 100
	tidyBit  = 1
	// succeedsBit in the same byte says to a node of another cluster that this one has taken its place.
	succeedsBit = 2
)

// refusedSecretError is the error of a node that refused one secret and may take the other.
type refusedSecretError struct{ secret []byte }

func (refusedSecretError) Error() string { return "the other secret is tried" }

// toShow returns the secret to show to a node that has sent a hello, and whether there is
// another one that it may take. It is the one of the last time, else the other one to an
// earlier build, and never the one that the node has refused just now, if that is not nil:
// another handshake may have changed meanwhile which one was the last.
func (s *secrets) toShow(nodeID string, theirs [helloSize]byte, refused []byte) (secret []byte, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, met := s.last[nodeID]
	switch {
	case s.other == nil:
		return s.value, false
	case refused != nil && bytes.Equal(refused, s.value):
		return s.other, false
	case refused != nil:
		return s.value, false
	case met && bytes.Equal(last, s.other), !met && theirs[tidyByte]&tidyBit == 0:
		return s.other, true
	}
	return s.value, true
}

// find returns the secret by which a proof was made.
func (s *secrets) find(t *transcript, role role, proof []byte) ([]byte, error) {
	s.mu.Lock()
	value, other := s.value, s.other
	s.mu.Unlock()
	err := t.verify(value, role, proof)
	if err != nil && other != nil && t.verify(other, role, proof) == nil {
		return other, nil
	}
	return value, err
}

// note notes by which secret a handshake with a node succeeded.
func (s *secrets) note(nodeID string, secret []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last[nodeID] = secret
	delete(s.refusing, nodeID)
}

// noteRefusal notes whether a dial of a node has failed because of the secret.
func (s *secrets) noteRefusal(nodeID string, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if refused {
		s.refusing[nodeID] = true
	} else {
		delete(s.refusing, nodeID)
	}
}

// forget drops what is known of a node.
func (s *secrets) forget(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.last, nodeID)
	delete(s.refusing, nodeID)
}

// SetSecret replaces Secret and OtherSecret of the configuration for new connections.
func (p *Port) SetSecret(secret, other []byte) { p.secrets.set(secret, other) }

// DropOutdated closes the connections that were opened by a secret which the port does not
// take any longer. Their owners open them again, at once if the others have been met since
// [Port.SetSecret] and know which one to show.
func (p *Port) DropOutdated() {
	p.open.abort(func(e *entry) bool { return e.secret != nil && !p.secrets.knows(e.secret) })
}

// OtherSecretNeeded reports whether a node was met last that has only the other secret. It
// has a key for gossip that was made of that.
func (p *Port) OtherSecretNeeded() bool {
	p.secrets.mu.Lock()
	defer p.secrets.mu.Unlock()
	for _, secret := range p.secrets.last {
		if p.secrets.other != nil && bytes.Equal(secret, p.secrets.other) {
			return true
		}
	}
	return false
}

// RefusesSecret reports whether a node refused the secrets of the port when it was dialed last.
func (p *Port) RefusesSecret(nodeID string) bool {
	p.secrets.mu.Lock()
	defer p.secrets.mu.Unlock()
	return p.secrets.refusing[nodeID]
}

// TrySecret reports whether a node of this cluster proves that it has a secret which the port does
// not use. It keeps no connection.
func (p *Port) TrySecret(ctx context.Context, nodeID string, secret []byte) bool {
	addr, known := p.resolve(nodeID)
	if !known {
		return false
	}
	c, err := p.dial(ctx, dialing{addr: addr, want: nodeID, ours: p.identity(), kind: kindLine, trial: secret})
	if err == nil {
		c.abandon()
	}
	return err == nil
}
