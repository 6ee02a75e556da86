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
	// A sender is slow once it has fallen briskWait behind a rate of briskRate bytes a second. Being ahead
	// of that rate earns no credit.
	briskWait = 2 * time.Second
	briskRate = 1 << 20
)

// uploadPlace is the place of a save in parts. A slow sender moves to a place for slow senders, so that
// it keeps no fast sender out. If those places are taken, its stream is ended, and the client retries.
// The methods are for one goroutine.
type uploadPlace struct {
	s    *Service
	from partsSender
	// leave gives up the place.
	leave  func()
	isSlow bool
	// left is how long the sender may still keep the node waiting before it is slow.
	left time.Duration
}

type partsSender interface {
	Context() context.Context
	Recv() (*hawserv1.SavePartsRequest, error)
}

// admit finds a place for a save in parts, or refuses it at once. The caller calls close.
func (s *Service) admit(from partsSender) (*uploadPlace, error) {
	leave, err := occupy(s.uploads, "save in parts")
	if err != nil {
		return nil, err
	}
	return &uploadPlace{s: s, from: from, leave: leave, left: briskWait}, nil
}

func (u *uploadPlace) close() { u.leave() }

// next returns the sender's next message.
func (u *uploadPlace) next() (*hawserv1.SavePartsRequest, error) {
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
	u.left = min(u.left-time.Since(begin)+time.Duration(len(m.GetPart()))*time.Second/briskRate, briskWait)
	return m, err
}

// moveToSlow takes a place for slow senders, or ends the stream.
func (u *uploadPlace) moveToSlow() error {
	leave, err := occupy(u.s.slowUploads, "slow save in parts")
	if err != nil {
		if end, ok := u.from.Context().Value(endKey{}).(context.CancelCauseFunc); ok {
			end(errPace)
		}
		return err
	}
	u.leave()
	u.leave, u.isSlow = leave, true
	return nil
}
