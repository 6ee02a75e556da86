// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"strings"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// checkAwaitingArchive rejects application calls while a new cluster waits for an archive. An
// application that started before the restore would find no agents and start from scratch, and the
// restore would then fail because the cluster is in use. After the first write, it rejects nothing.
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
