// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/gateway"
)

func TestClaim_RemindsAndExpires(t *testing.T) {
	withWaitingClaim(t, func(_ *testing.T, o *office) {
		q := o.question()
		o.Advance(47 * time.Hour)
		o.expectReminders(0)
		o.Advance(5 * day)
		o.expectReminders(1)
		o.expectClaim("claim/1", waiting, "")
		o.Advance(time.Hour)
		o.expectClaim("claim/1", closed, "expired")
		o.expectWithdrawn(q)
		o.expectBooks(0)
	})
}

// Claim: an approval through the console's route pays the claim, and a double click pays it once.
func TestClaim_ApprovedInConsole(t *testing.T) {
	withWaitingClaim(t, func(t *testing.T, o *office) {
		node := o.Node(0)
		api, err := gateway.New(gateway.Config{Endpoint: node.ClientAddr(), Dial: node.DialClient})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = api.Close(context.Background()) }()
		node.HandleHTTP(api)

		body := fmt.Sprintf(`{"message": %d, "answer": "yes"}`, o.question().Number)
		for click, want := range []int{http.StatusNoContent, http.StatusNotFound} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+node.HTTPAddr()+"/v1/answers/"+manager, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/json")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("click %d got the status %d, want %d", click+1, resp.StatusCode, want)
			}
		}
		o.Advance(30 * day)
		o.expectClaim("claim/1", closed, "paid")
		o.expectReminders(0)
		o.expectBooks(300)
	})
}

// Claim: a repeated request changes nothing, an unclear answer is asked again, and a no releases the money.
func TestClaim_Rejected(t *testing.T) {
	withWaitingClaim(t, func(t *testing.T, o *office) {
		o.send("claim/1", request{Cents: 900, Text: "hail"})
		first := o.question()
		o.answer("perhaps")
		o.AwaitIdle()
		if err := o.tryAnswer(first, "yes"); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("a second answer returned %v, want ErrNotFound", err)
		}
		o.answer("No")
		o.AwaitIdle()
		o.expectClaim("claim/1", closed, "rejected")
		o.expectBooks(0)
	})
}

func TestClaim_RefusedWithoutQuestion(t *testing.T) {
	withWaitingClaim(t, func(_ *testing.T, o *office) {
		o.send("claim/large", request{Cents: 701, Text: "flood"})
		o.send("claim/negative", request{Cents: -1})
		o.AwaitIdle()
		o.expectClaim("claim/large", closed, "no budget")
		o.expectClaim("claim/negative", closed, "invalid")
		o.answer("yes")
		o.AwaitIdle()
		o.expectBooks(300)
	})
}

// Claim: a failing expert delays a claim only until the limit, and stops once its question is withdrawn.
func TestClaim_ExpertIsDown(t *testing.T) {
	withWaitingClaim(t, func(t *testing.T, o *office) {
		o.send("claim/2", request{Cents: 100, Text: "fire"})
		o.Advance(assessLimit / 2)
		o.expectClaim("claim/2", assessing, "")
		o.Advance(assessLimit)
		if c := o.expectClaim("claim/2", waiting, ""); len(c.Opinions) != 2 {
			t.Errorf("got the opinions %v, want two", c.Opinions)
		}
		for m, err := range o.Client().Agent(expertOf("claim/2", "fraud")).Messages(t.Context()) {
			t.Errorf("the expert still has the message %+v (%v)", m, err)
		}
	})
}

// Claim: after an outage of the workers, an approval counts if it was given before the deadline.
func TestClaim_Outage(t *testing.T) {
	for _, tt := range []struct {
		answerAfter time.Duration
		outcome     string
		paid        int64
	}{
		{expireAfter - time.Hour, "paid", 300},
		{expireAfter + time.Hour, "expired", 0},
	} {
		t.Run(tt.outcome, func(t *testing.T) {
			withWaitingClaim(t, func(_ *testing.T, o *office) {
				o.stop()
				o.Jump(tt.answerAfter)
				o.answer("yes")
				o.Jump(60 * day)
				o.start(o.service.work)
				o.AwaitIdle()
				o.expectClaim("claim/1", closed, tt.outcome)
				o.expectBooks(tt.paid)
			})
		})
	}
}

func TestClaim_DeleteWithdrawsQuestion(t *testing.T) {
	withWaitingClaim(t, func(t *testing.T, o *office) {
		q := o.question()
		if err := o.Client().Agent("claim/1").Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		o.expectWithdrawn(q)
	})
}
