// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// incrementExtension differs from that of archives, so that a listing tells the two apart by name.
const incrementExtension = ".increment"

// IncrementOf returns the file for an increment with the given header. Its name has the form
// 20261220T180100Z-3f2a9c1d.5120-5873.increment.
func IncrementOf(h increment.Header) File {
	f, _ := NewFile(incrementName(File{Cluster: ClusterOf(h.ClusterID), At: h.CreatedAt, From: h.From.Offset, To: h.To.Offset}), 0)
	return f
}

func incrementName(f File) string {
	name := fmt.Sprintf("%s.%d-%d", strings.TrimSuffix(Name(f.Cluster, f.At), extension), f.From, f.To)
	if f.Rewrites > 0 {
		name += fmt.Sprintf("-r%d", f.Rewrites)
	}
	return name + incrementExtension
}

// parseIncrement is the inverse of incrementName. It reports whether name has that form.
func parseIncrement(name string, size int64) (File, bool) {
	base, offsets, _ := strings.Cut(name, ".")
	cluster, at, ok := parse(base + extension)
	f := File{Name: name, Cluster: cluster, At: at, Size: size}
	_, _ = fmt.Sscanf(offsets, "%d-%d-r%d", &f.From, &f.To, &f.Rewrites) // the comparison below detects any failure
	return f, ok && f.From < f.To && incrementName(f) == name
}

// withIncrement opens an increment, decrypting it if necessary, and calls use with it. Errors name
// the file.
func withIncrement(ctx context.Context, p Place, f File, secrets encryption.Secrets, use func(*increment.Reader) error) (err error) {
	in, err := p.Open(ctx, f.Name)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, in.Close()); err != nil {
			err = inFile(f, err)
		}
	}()
	content, length, _, err := encryption.OpenArchive(in, in.Size(), secrets)
	if err != nil {
		return err
	}
	r, err := increment.NewReader(io.NewSectionReader(content, 0, length))
	if err != nil {
		return err
	}
	if h := r.Header(); h.From.Offset != f.From || h.To.Offset != f.To {
		return corrupt("the file contains the increment %s", IncrementOf(h).Name)
	}
	return use(r)
}

// InspectIncrement calls [increment.Inspect] for the increment f.
func InspectIncrement(ctx context.Context, p Place, f File, secrets encryption.Secrets, in increment.Inspector) error {
	return withIncrement(ctx, p, f, secrets, func(r *increment.Reader) error { return increment.Inspect(ctx, r, in) })
}

// inFile adds the name of f to err.
func inFile(f File, err error) error { return fmt.Errorf("%s: %w", f.Name, err) }

// IncrementHeader returns the header of an increment.
func IncrementHeader(ctx context.Context, p Place, f File, secrets encryption.Secrets) (h increment.Header, err error) {
	err = withIncrement(ctx, p, f, secrets, func(r *increment.Reader) error {
		h = r.Header()
		return nil
	})
	return h, err
}

// VerifyIncrement reads a whole increment, and checks its checksums.
func VerifyIncrement(ctx context.Context, p Place, f File, secrets encryption.Secrets) error {
	return withIncrement(ctx, p, f, secrets, func(r *increment.Reader) error {
		for _, err := range r.Records() {
			if err := errors.Join(err, ctx.Err()); err != nil {
				return err
			}
		}
		return nil
	})
}
