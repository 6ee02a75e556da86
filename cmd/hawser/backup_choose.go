// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// candidate is the newest archive of a cluster. Its header is zero if the archive cannot be opened.
type candidate struct {
	backupstore.File
	header snapshot.Header
}

// chooseArchive returns the newest archive of the cluster with the given ID. If id is "", the store
// must contain exactly one cluster, not counting clusters that have a successor.
func (p *program) chooseArchive(ctx context.Context, place backupstore.Place, id string, secrets encryption.Secrets) (backupstore.File, error) {
	files, _, err := backupstore.List(ctx, place, "")
	if err != nil {
		return backupstore.File{}, err
	}
	byCluster := map[string][]backupstore.File{}
	for _, f := range files {
		byCluster[f.Cluster] = append(byCluster[f.Cluster], f)
	}
	clusters := slices.Sorted(maps.Keys(byCluster))
	newest, successor := map[string]backupstore.File{}, map[string]string{}
	for _, cluster := range clusters {
		found := candidateOf(ctx, place, byCluster[cluster], secrets)
		newest[cluster] = found.File
		if found.header.Continues != [16]byte{} {
			successor[backupstore.ClusterOf(found.header.Continues)] = cluster
		}
	}
	if id != "" {
		i := slices.IndexFunc(clusters, func(cluster string) bool { return strings.HasPrefix(id, cluster) })
		if i < 0 {
			return backupstore.File{}, fmt.Errorf("%s has no archive of the cluster", place)
		}
		if next := successor[clusters[i]]; next != "" {
			say(p.stderr, "hawser: cluster %s has taken the place of %s, whose archive this is; change --%s to drill the new one\n", next, clusters[i], flagCluster)
		}
		return newest[clusters[i]], nil
	}
	switch clusters = slices.DeleteFunc(clusters, func(cluster string) bool { return successor[cluster] != "" }); len(clusters) {
	case 0:
		return backupstore.File{}, fmt.Errorf("%s has no archive of the cluster", place)
	case 1:
		return newest[clusters[0]], nil
	}
	return backupstore.File{}, usageErrorf("%s has archives of several clusters, such as %s and %s: choose one with --%s ID", place, clusters[0], clusters[1], flagCluster)
}

// candidateOf returns the newest of one cluster's archives. If some are dated in the future, either
// the writer's clock or the local clock is wrong, so it compares revisions instead.
func candidateOf(ctx context.Context, place backupstore.Place, files []backupstore.File, secrets encryption.Secrets) candidate {
	open := func(f backupstore.File) candidate {
		a, done, err := backupstore.Open(ctx, place, f.Name, secrets)
		if err != nil {
			return candidate{File: f} // the drill reports the error later
		}
		defer func() { _ = done() }() // read-only
		return candidate{f, a.Header()}
	}
	first := open(files[0])
	if future, past := backupstore.SplitAt(files, time.Now()); len(future) > 0 && len(past) > 0 {
		if other := open(past[0]); other.header.Generation == 0 || other.header.Revision >= first.header.Revision {
			return other
		}
	}
	return first
}
