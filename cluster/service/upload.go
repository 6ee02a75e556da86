// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

const (
	// maxUploads bounds the saves in parts that a node works on at a time, in a megabyte or two
	// each, and 8 MiB more while it unpacks or for a delta. As many again may have slow senders.
	maxUploads = 16
	// A sender is slow once it has fallen maxSenderLag behind a rate of fastSenderRate bytes a second. Being ahead
	// of that rate earns no credit.
	maxSenderLag   = 2 * time.Second
	fastSenderRate = 1 << 20
)

// uploadSlot is the place of a save in parts. A slow sender moves to a place for slow senders, so that
// it keeps no fast sender out. If those places are taken, its stream is ended, and the client retries.
// The methods are for one goroutine.
type uploadSlot struct {
	s    *Service
	from partsSender
	// release gives up the place.
	release func()
	isSlow  bool
	// left is how long the sender may still keep the node waiting before it is slow.
	left time.Duration
}

type partsSender interface {
	Context() context.Context
	Recv() (*hawserv1.SavePartsRequest, error)
}

// admit finds a place for a save in parts, or refuses it at once. The caller calls close.
func (s *Service) admit(from partsSender) (*uploadSlot, error) {
	release, err := acquireSlot(s.uploads, "save in parts")
	if err != nil {
		return nil, err
	}
	return &uploadSlot{s: s, from: from, release: release, left: maxSenderLag}, nil
}

func (u *uploadSlot) close() { u.release() }

// next returns the sender's next message.
func (u *uploadSlot) next() (*hawserv1.SavePartsRequest, error) {
	if u.isSlow {
		return u.from.Recv()
	}
	begin, moved := time.Now(), make(chan error, 1)
	timer := time.AfterFunc(u.left, func() { moved <- u.moveToSlow() })
	m, err := u.from.Recv()
	if !timer.Stop() {
		if refusal := <-moved; refusal != nil {
			return nil, refusal
		}
	}
	u.left = min(u.left-time.Since(begin)+time.Duration(len(m.GetPart()))*time.Second/fastSenderRate, maxSenderLag)
	return m, err
}

// moveToSlow takes a place for slow senders, or ends the stream.
func (u *uploadSlot) moveToSlow() error {
	release, err := acquireSlot(u.s.slowUploads, "slow save in parts")
	if err != nil {
		if end, ok := u.from.Context().Value(cancelKey{}).(context.CancelCauseFunc); ok {
			end(errStreamTimeout)
		}
		return err
	}
	u.release()
	u.release, u.isSlow = release, true
	return nil
}
