// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"strings"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// checkAwaitingArchive keeps a new cluster for the archive that is to be restored into it. A program that
// is started before that would find no agent, and begin anew; the archive would then find the
// cluster in use. Once anything was written it refuses nothing.
func (p *Path) checkAwaitingArchive(method string) error {
	if !p.AwaitArchive {
		return nil
	}
	b := p.Service.backend.Load()
	if b == nil || b.Machine.Info().Revision != 0 {
		return nil
	}
	for _, served := range []string{
		hawserv1.Cluster_ServiceDesc.ServiceName, hawserv1.Archive_ServiceDesc.ServiceName, hawserv1.Access_ServiceDesc.ServiceName,
		grpc_health_v1.Health_ServiceDesc.ServiceName,
	} {
		if strings.HasPrefix(method, "/"+served+"/") {
			return nil
		}
	}
	return &hawser.Error{
		Code: hawser.CodeUnavailable, Op: "call", Key: b.Self,
		Msg: "this new cluster waits for its archive: give \"hawser snapshot restore FILE\", or restart its nodes without --await-archive",
	}
}
