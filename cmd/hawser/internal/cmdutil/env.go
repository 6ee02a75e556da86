// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hawserdb/hawser"
)

// Env is a command's access to its process: the standard streams and the environment variables.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	// NodeVersion is the version that a server advertises to its peers.
	NodeVersion string
	// stale describes the source of a stale read. It is nil for other reads.
	stale *staleness
}

// MaxNamesShown is the maximum number of agent names printed in a confirmation prompt or in a list
// of skipped agents.
const MaxNamesShown = 10

// Hold is a claim or a lock.
type Hold interface {
	Fence() hawser.Fence
	Done() <-chan struct{}
	Err() error
	Release(ctx context.Context) error
}

// Confirm prints the text in what, followed by a confirmation prompt. It returns an error unless
// the user types "yes".
func (env *Env) Confirm(what string) error {
	Notef(env.Stderr, "%s Continue? Type yes: ", what)
	answer, err := bufio.NewReader(env.Stdin).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the answer: %w", err)
	}
	if strings.TrimSpace(answer) != "yes" {
		return WithHint(errors.New("canceled: the answer was not yes"), "use --%s to skip the prompt", FlagYes)
	}
	return nil
}
