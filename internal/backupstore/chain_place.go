// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
)

// listedPlace is a [Place] from which only listed files are opened. Its errors explain why such a file can
// be missing.
type listedPlace struct{ Place }

// Open implements Place.
func (p listedPlace) Open(ctx context.Context, name string) (Content, error) {
	c, err := p.Place.Open(ctx, name)
	if err != nil {
		return nil, explainRemoved(name, err)
	}
	return listedContent{c, name}, nil
}

type listedContent struct {
	Content
	name string
}

// ReadAt implements io.ReaderAt.
func (c listedContent) ReadAt(p []byte, offset int64) (int, error) {
	n, err := c.Content.ReadAt(p, offset)
	return n, explainRemoved(c.name, err)
}

func explainRemoved(name string, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("%s was removed while the chain was being read, probably because a purge has replaced it or it has expired; try again: %w", name, err)
}
