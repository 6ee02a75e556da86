// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Format of the keys file and of its copy, which is written first:
//
//	"hwskeys1"  id of the secret (8)  salt (32)  ciphertext  tag (16)
//
// The encryption key is derived with HKDF-SHA-256 from the secret and the salt. Each write uses a
// new salt, so a zero nonce is safe.
const (
	keysMagic = "hwskeys1"
	keysHead  = len(keysMagic) + idSize + saltSize
	keysFile  = "keys"
	keysCopy  = "keys.copy"
	maxKeys   = 1 << 20
)

// keyring is the plaintext of the keys file.
type keyring struct {
	// Plain is set while the node still has unencrypted files. Once it is cleared, such files are
	// rejected.
	Plain bool `json:"plain,omitempty"`
	// Keys are the data keys. The last one encrypts new files.
	Keys []dataKey `json:"keys"`
}

type dataKey struct {
	ID  []byte `json:"id"`
	Key []byte `json:"key"`
}

func (r keyring) with(key dataKey) keyring {
	r.Keys = append(slices.Clone(r.Keys), key)
	return r
}

func newDataKey() dataKey {
	b := make([]byte, idSize+keySize)
	_, _ = rand.Read(b) // documented never to fail
	return dataKey{ID: b[:idSize], Key: b[idSize:]}
}

// Keys holds a node's data keys and tracks its open files. It is safe for concurrent use. A nil
// *Keys encrypts nothing and reads only unencrypted files.
type Keys struct {
	files disk.FS
	dir   string

	// names is write-locked while a file is replaced, and read-locked while a file is opened,
	// closed or removed.
	names sync.RWMutex

	// mu guards secret and ring. It is read-locked while a file is created.
	mu     sync.RWMutex
	secret Secret
	ring   keyring

	open struct {
		sync.Mutex
		files   map[string]map[*File]struct{}
		writers map[string]*Writer
	}
}

// Exist reports whether the data directory dir has keys.
func Exist(files disk.FS, dir string) bool {
	for _, name := range []string{keysFile, keysCopy} {
		if _, err := files.Lstat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	return false
}

// Load reads the keys of the data directory dir. It returns nil if dir has no keys. The error
// matches [ErrLocked] if secrets lacks the required secret.
func Load(files disk.FS, dir string, secrets Secrets) (*Keys, error) {
	if !Exist(files, dir) {
		return nil, nil
	}
	k, err := load(files, dir, keysFile, secrets)
	if err == nil {
		return k, nil
	}
	if k, other := load(files, dir, keysCopy, secrets); other == nil {
		return k, nil
	}
	return nil, err
}

func load(files disk.FS, dir, name string, secrets Secrets) (*Keys, error) {
	path := filepath.Join(dir, name)
	b, err := disk.ReadFile(files, path)
	if err != nil {
		return nil, err
	}
	if len(b) < keysHead || len(b) > maxKeys || string(b[:len(keysMagic)]) != keysMagic {
		return nil, fmt.Errorf("%s: %w", path, ErrDamaged)
	}
	id := b[len(keysMagic):][:idSize]
	secret, found := secrets.find(id)
	if !found {
		return nil, missingKeyError(hex.EncodeToString(id), secrets)
	}
	k := newKeys(files, dir, secret)
	body, err := keysAEAD(secret, b).Open(nil, make([]byte, headSize), b[keysHead:], b[:keysHead])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, ErrDamaged)
	}
	if err := json.Unmarshal(body, &k.ring); err != nil || len(k.ring.Keys) == 0 {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, ErrDamaged), err)
	}
	return k, nil
}

// ErrLocked means that the required key was not supplied.
var ErrLocked = errors.New("the data is encrypted")

// missingKeyError returns an error that names the required key and the supplied keys.
func missingKeyError(id string, given Secrets) error {
	if len(given) == 0 {
		return fmt.Errorf("%w: provide key %s with --encryption-key-file or --encryption-key-command", ErrLocked, id)
	}
	return fmt.Errorf("%w: key %s is required, but got %s: add the missing key on a separate line", ErrLocked, id, given.IDs())
}

func newKeys(files disk.FS, dir string, secret Secret) *Keys {
	k := &Keys{files: files, dir: dir, secret: secret}
	k.open.files, k.open.writers = map[string]map[*File]struct{}{}, map[string]*Writer{}
	return k
}

// Create generates the first keys of a data directory. Set plain if the directory already contains
// unencrypted files.
func Create(files disk.FS, dir string, secrets Secrets, plain bool) (*Keys, error) {
	k := newKeys(files, dir, secrets[0])
	return k, k.change(secrets[0], keyring{Plain: plain}.with(newDataKey()))
}

// change stores the keyring next, encrypted with secret, and then starts using it. The caller must
// hold mu or have exclusive access to k.
func (k *Keys) change(secret Secret, next keyring) error {
	body, err := json.Marshal(next)
	if err != nil {
		return err
	}
	b := append([]byte(keysMagic), secret.id()...)
	salt := make([]byte, saltSize)
	_, _ = rand.Read(salt) // documented never to fail
	b = append(b, salt...)
	b = keysAEAD(secret, b).Seal(b, make([]byte, headSize), body, b)
	for _, name := range []string{keysCopy, keysFile} {
		if err := disk.WriteFile(k.files, filepath.Join(k.dir, name), b); err != nil {
			return fmt.Errorf("write the keys: %w", err)
		}
	}
	k.secret, k.ring = secret, next
	return nil
}

func keysAEAD(secret Secret, b []byte) aead {
	return newAEAD(derive(secret.key[:], b[keysHead-saltSize:keysHead], "hawser keys 1", keySize))
}

// CopyTo writes the same keys to the data directory dir. It does nothing if k is nil.
func (k *Keys) CopyTo(dir string) (*Keys, error) {
	if k == nil {
		return nil, nil
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	other := newKeys(k.files, dir, k.secret)
	return other, other.change(k.secret, k.ring)
}

// Use makes secrets[0] the secret that encrypts the keys. If it differs from the current secret,
// Use also generates a data key for new files and reports true.
func (k *Keys) Use(secrets Secrets) (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if bytes.Equal(secrets[0].id(), k.secret.id()) {
		return false, nil
	}
	return true, k.change(secrets[0], k.ring.with(newDataKey()))
}

// Next generates a data key for new files. Once [Keys.Renew] has dropped the old key, an older file
// can no longer be substituted for a new file of the same name.
func (k *Keys) Next() error {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.change(k.secret, k.ring.with(newDataKey()))
}

// SecretID returns the ID of the current secret.
func (k *Keys) SecretID() string {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.secret.ID()
}

// IsSettled reports whether there is exactly one data key and unencrypted files are rejected.
func (k *Keys) IsSettled() bool {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return len(k.ring.Keys) == 1 && !k.ring.Plain
}

// dropOldKeys removes all data keys except the newest, and stops accepting unencrypted files. The
// caller must first ensure that every file uses the newest key.
func (k *Keys) dropOldKeys(newest []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := k.ring.Keys[len(k.ring.Keys)-1]
	if !bytes.Equal(last.ID, newest) || len(k.ring.Keys) == 1 && !k.ring.Plain {
		return nil // a newer key was added concurrently, or there is nothing to drop
	}
	return k.change(k.secret, keyring{Keys: []dataKey{last}})
}

func (k *Keys) newest() []byte {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.ring.Keys[len(k.ring.Keys)-1].ID
}

// find returns the data key with the given ID, or nil, and reports whether unencrypted files are
// allowed.
func (k *Keys) find(id []byte) (key []byte, plain bool) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, key := range k.ring.Keys {
		if bytes.Equal(key.ID, id) {
			return key.Key, k.ring.Plain
		}
	}
	return nil, k.ring.Plain
}
