// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// renewEvery is how often the files are looked at that may change while a node runs.
const renewEvery = 10 * time.Second

// renewable is something that a node reads from such files.
type renewable interface {
	// renew takes up files that have changed. After an error nothing is changed.
	renew(ctx context.Context) (changed bool, err error)
	// tell logs what renew has returned.
	tell(changed bool, err error)
}

// follow renews r until ctx ends, and at once when it is told to. It logs an error once.
func follow(ctx context.Context, r renewable, told <-chan struct{}) {
	ticker := time.NewTicker(renewEvery)
	defer ticker.Stop()
	said := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-told:
			said = ""
		}
		changed, err := r.renew(ctx)
		if err == nil {
			said = ""
		} else if said != err.Error() {
			said = err.Error()
		} else {
			continue
		}
		r.tell(changed, err)
	}
}

// isPiped reports whether one of the paths is a pipe, as <(command) of a shell is: it has its
// content once, and to read it again could take for ever.
func isPiped(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		info, err := disk.OS.Stat(path)
		return err == nil && info.Mode()&os.ModeNamedPipe != 0
	})
}

// Reload reads again what may change while the node runs, the certificate for clients, the
// cluster secret and the encryption key, and logs what it has found.
func (n *Node) Reload() {
	n.log.Info("told to reload: the certificate for clients, the cluster secret and the encryption key are read again; other flags need a restart")
	if n.certificate != nil {
		n.certificate.tell(n.certificate.readAgain())
	}
	if n.encryption != nil {
		n.encryption.reload()
	}
	select {
	case n.secret.told <- struct{}{}:
	default: // it is about to be read
	}
}
