// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// BackupLocation describes a node's location for scheduled backups.
type BackupLocation struct {
	// Address is the directory or bucket, or empty if the node schedules no backups.
	Address string
	// OtherClusters lists the other clusters that have backups in the location, such as a cluster that
	// this cluster was restored from. This cluster neither expires nor purges those backups.
	OtherClusters []string
}

// BackupLocation describes the backup location of one node.
func (c *Cluster) BackupLocation(ctx context.Context) (BackupLocation, error) {
	resp, err := hawserv1.NewClusterClient(c.client.read("backup location", "", readOptions{})).BackupLocation(ctx, &hawserv1.BackupLocationRequest{})
	return BackupLocation{Address: resp.GetLocation(), OtherClusters: resp.GetOtherClusters()}, err
}
