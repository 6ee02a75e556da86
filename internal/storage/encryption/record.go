// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
)

const (
	magic      = "hwseal1"
	saltSize   = 32
	headerSize = len(magic) + 1 + idSize + saltSize

	headSize = 4 + 8 // record header, which is also the nonce
	tagSize  = 16
	overhead = headSize + tagSize
	// isLast is set in the length field of a table's last record.
	isLast = 1 << 31
)

// These constants identify the kinds of encrypted files.
const (
	kindTable   = 't'
	kindArchive = 'a'
	kindStream  = 's'
)

// ErrDamaged means that encrypted data was modified, moved or truncated.
var ErrDamaged = errors.New("encrypted data was modified, moved or truncated")

// header is the start of an encrypted file.
type header [headerSize]byte

func newHeader(kind byte, key []byte) (h header) {
	copy(h[:], magic)
	h[len(magic)] = kind
	copy(h[len(magic)+1:], key)
	_, _ = rand.Read(h[headerSize-saltSize:]) // documented never to fail
	return h
}

func (h *header) isEncrypted() bool { return string(h[:len(magic)]) == magic }
func (h *header) kind() byte        { return h[len(magic)] }
func (h *header) key() []byte       { return h[len(magic)+1:][:idSize] }

type aead = cipher.AEAD

// aead returns the cipher for the records of the file with this header. place is the file name from
// which the key is derived.
func (h *header) aead(secret []byte, place string) aead {
	bound := h[:headerSize-saltSize]
	return newAEAD(derive(secret, h[headerSize-saltSize:], "hawser sealed file 1 "+string(bound)+place, keySize))
}

func newAEAD(key []byte) aead {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic("aes refuses a key of 32 bytes: " + err.Error()) // cannot happen with a 32-byte key
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		panic("gcm refuses aes: " + err.Error()) // cannot happen with AES
	}
	return gcm
}

// appendRecord encrypts data as the record at position place and appends it to dst. count must be
// unique within the file.
func appendRecord(dst []byte, with aead, count uint64, place int64, data []byte, last bool) []byte {
	length := uint32(len(data))
	if last {
		length |= isLast
	}
	at := len(dst)
	dst = binary.LittleEndian.AppendUint32(dst, length)
	dst = binary.LittleEndian.AppendUint64(dst, count)
	return with.Seal(dst, dst[at:], data, positionBytes(place))
}

// openRecord decrypts record in place and returns the plaintext.
func openRecord(with aead, record []byte, place int64) (data []byte, last bool, err error) {
	if len(record) < overhead {
		return nil, false, ErrDamaged
	}
	length := binary.LittleEndian.Uint32(record)
	body := record[headSize:]
	if int(length&^isLast) != len(body)-tagSize {
		return nil, false, ErrDamaged
	}
	data, err = with.Open(body[:0], record[:headSize], body, positionBytes(place))
	if err != nil {
		return nil, false, ErrDamaged
	}
	return data, length&isLast != 0, nil
}

func positionBytes(place int64) []byte { return binary.LittleEndian.AppendUint64(nil, uint64(place)) }
