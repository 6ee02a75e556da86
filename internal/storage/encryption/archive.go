// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// Archive encrypts an archive as it is written.
type Archive struct{ *tableWriter }

// NewArchive starts an archive encrypted with secret. The caller must call Close to finish it.
func NewArchive(out io.WriterAt, secret Secret) (*Archive, error) {
	h := newHeader(kindArchive, secret.id())
	if _, err := out.WriteAt(h[:], 0); err != nil {
		return nil, err
	}
	return &Archive{newTableWriter(out, h.aead(secret.key[:], ""))}, nil
}

// Close writes any buffered data. It does not close the underlying file.
func (a *Archive) Close() error { return a.finish() }

// OpenArchive opens an archive of size bytes. It returns the plaintext, its length, and the ID of
// the key, which is empty for an unencrypted archive. The error matches [ErrLocked] if secrets
// lacks the key.
//
// In the errors of OpenArchive and of content, damage to encrypted data matches both [ErrDamaged] and
// hawser.ErrCorrupt. A failure of in is an [iofault.Error], even if in reports io.EOF before size.
func OpenArchive(in io.ReaderAt, size int64, secrets Secrets) (content io.ReaderAt, length int64, key string, err error) {
	in = iofault.Sized{File: in, Size: size}
	h, err := readHeader(in)
	if err != nil || !h.isEncrypted() {
		return in, size, "", err
	}
	key = hex.EncodeToString(h.key())
	secret, found := secrets.find(h.key())
	switch {
	case h.kind() != kindArchive:
		return nil, 0, "", asCorrupt(fmt.Errorf("%w: the file belongs to a node's data directory and is not an archive", ErrDamaged))
	case !found:
		return nil, 0, "", missingKeyError(key, secrets)
	}
	length, err = tableSize(size)
	return archiveContent{&table{in: in, aead: h.aead(secret.key[:], ""), size: length}}, length, key, asCorrupt(err)
}

// archiveContent is the plaintext of an encrypted archive.
type archiveContent struct{ table *table }

// ReadAt implements io.ReaderAt.
func (c archiveContent) ReadAt(p []byte, off int64) (int, error) {
	n, err := c.table.ReadAt(p, off)
	return n, asCorrupt(err)
}

// asCorrupt makes err match hawser.ErrCorrupt if it reports damage.
func asCorrupt(err error) error {
	if errors.Is(err, ErrDamaged) {
		return &hawser.Error{Code: hawser.CodeCorrupt, Op: "decrypt", Err: err}
	}
	return err
}
