// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

const (
	// maxUploads limits a node's concurrent multi-part saves. Each uses one or two megabytes, plus
	// 8 MiB for decompression or a delta. Slow senders have the same number of additional slots.
	maxUploads = 16
	// A sender is slow once it has fallen maxSenderLag behind fastSenderRate bytes per second.
	// Being ahead of that rate earns no credit.
	maxSenderLag   = 2 * time.Second
	fastSenderRate = 1 << 20
)

// uploadSlot is the slot of a multi-part save. A slow sender moves to a slot for slow senders, so
// that it does not block fast ones. If those slots are full, its stream is ended and the client
// retries. An uploadSlot is not safe for concurrent use.
type uploadSlot struct {
	s    *Service
	from partsSender
	// release frees the slot.
	release func()
	isSlow  bool
	// left is the remaining time that the sender may keep the node waiting before it counts as
	// slow.
	left time.Duration
}

type partsSender interface {
	Context() context.Context
	Recv() (*hawserv1.SavePartsRequest, error)
}

// admit acquires a slot for a multi-part save, or fails immediately. The caller must call close.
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

// moveToSlow moves the save to a slot for slow senders, or ends the stream if none is free.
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
