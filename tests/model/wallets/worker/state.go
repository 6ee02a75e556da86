// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser/client"
)

// state has the fields of START in ../books.py.
type state struct {
	Credits int            `json:"credits"`
	Commits int            `json:"commits"`
	Current *card          `json:"current"`
	Cards   []*card        `json:"cards"`
	Pages   []card         `json:"pages"`
	Open    *job           `json:"open"`
	Done    []int          `json:"done"`
	Asked   map[string]int `json:"asked"`
}

type card struct {
	Name  string `json:"name"`
	Uses  int    `json:"uses"`
	Notes []note `json:"notes"`
}

type note struct {
	Op   int    `json:"op"`
	Card string `json:"card"`
}

// request is the payload of a transfer.
type request struct {
	Change int    `json:"change"`
	Cards  string `json:"cards"`
}

func prepare(ctx context.Context, s *state, req client.TxnRequest) (*state, error) {
	asked, err := client.DecodeJSON[request](req.Payload)
	if err != nil {
		return nil, err
	}
	if err := report(ctx, req.Agent, "vote", asked.Change); err != nil {
		return nil, err
	}
	s.Credits += asked.Change
	s.Commits++
	switch asked.Cards {
	case "edit":
		s.Current.Uses++
		s.Cards[0].Uses++
		s.Pages[0].Uses++
	case "copy":
		s.Current = s.Current.usedCopy()
		s.Cards = []*card{s.Cards[0].usedCopy(), s.Cards[1].usedCopy()}
		s.Pages = []card{*s.Pages[0].usedCopy(), *s.Pages[1].usedCopy()}
	case "rotate":
		s.Current, s.Cards = s.Cards[0], append(s.Cards[1:], s.Current)
		slices.Reverse(s.Pages)
	}
	return s, nil
}

func (c *card) usedCopy() *card {
	return &card{Name: c.Name, Uses: c.Uses + 1, Notes: slices.Clone(c.Notes)}
}

// part returns the card that an operation holds.
func (s *state) part(name string) *card {
	switch name {
	case "cards":
		return s.Cards[0]
	case "pages":
		return &s.Pages[0]
	default:
		return s.Current
	}
}
