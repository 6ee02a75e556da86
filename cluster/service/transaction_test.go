// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// heard is a stream whose caller disconnects after the first message. It records when that message
// arrived.
type heard struct {
	sent[hawserv1.TransactResponse]

	leave context.CancelFunc
	at    time.Time
}

func (h *heard) Send(m *hawserv1.TransactResponse) error {
	h.at = time.Now()
	h.leave()
	return h.sent.Send(m)
}

// Claim: the service tells the initiator that its transaction has begun well within a client's 500
// ms attempt timeout, however long beginning took. The initiator of a manual transaction is told
// immediately. Method: the test takes the fastest of several attempts, because the machine may be
// busy.
func TestTransact_RespondsInTime(t *testing.T) {
	for name, prepared := range map[string]bool{"a slow beginning": false, "a decision to make": true} {
		t.Run(name, func(t *testing.T) {
			s, l := start(t)
			if _, err := s.Save(t.Context(), saveOf("a", []byte("x"), 0)); err != nil {
				t.Fatal(err)
			}
			var begun time.Time
			l.fail = func(_ int, c fsm.Command) (bool, error) {
				if _, ok := c.(*twophase.BeginTxn); ok && !prepared {
					time.Sleep(begunNoticeDelay)
				}
				begun = time.Now()
				return false, nil
			}
			shortest := time.Hour
			for i := 0; i < 20 && shortest >= begunNoticeDelay; i++ {
				id := hawser.TxnID{Namespace: hawser.DefaultNamespace, ID: fmt.Sprint(i)}
				r := &hawserv1.TransactRequest{
					Id: &hawserv1.TransactionID{Id: id.ID}, Manual: prepared, Deadline: timestamppb.New(time.Now().Add(time.Minute)),
					Participants: []*hawserv1.TransactionTask{{Agent: &hawserv1.Agent{Name: "a"}}},
				}
				if prepared {
					command, err := beginCommand(r)
					if err != nil {
						t.Fatal(err)
					}
					for _, c := range []fsm.Command{command, &twophase.VoteTxn{ID: id, Agent: command.Participants[0].Agent, Yes: true, Quiet: true}} {
						if res, err := l.Submit(t.Context(), c); err != nil || res.Err != nil {
							t.Fatalf("%T: %v %v", c, err, res.Err)
						}
					}
				}
				ctx, release := context.WithCancel(t.Context())
				stream := &heard{ctx: ctx, leave: release}
				_ = s.Transact(r, stream) // Transact returns when the caller disconnects
				release()
				if len(stream.messages) != 1 {
					t.Fatalf("told %v", stream.messages)
				}
				shortest = min(shortest, stream.at.Sub(begun))
				if _, err := l.Submit(t.Context(), &twophase.DecideTxn{ID: id, Reason: "over"}); err != nil {
					t.Fatal(err)
				}
			}
			if shortest >= begunNoticeDelay {
				t.Errorf("told %s after the beginning", shortest)
			}
		})
	}
}
