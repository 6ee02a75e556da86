// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// pinHeader names the cluster that a request is for, and the cluster that a response comes from.
const pinHeader = "Cluster-Id"

// checkPin rejects a request that is for another cluster, unless this cluster has replaced that
// cluster. It sets pinHeader in the response to an accepted request. A client that always sends the
// last value that it received therefore follows a recovery, and never returns to the old cluster.
//
// The request's value is "any", a cluster ID, or a value from a response, which has the form
// ID.GENERATION. After the last form, "; or-newer" also accepts an unrelated cluster whose
// generation is not lower.
func (s *Server) checkPin(w http.ResponseWriter, r *http.Request) error {
	pin := r.Header.Get(pinHeader)
	if pin == "" || s.cfg.Cluster == nil {
		return nil
	}
	id, continues, generation := s.cfg.Cluster()
	own := wire.ClusterID(id)
	if pin != "any" {
		pin, orNewer := strings.CutSuffix(pin, "; or-newer")
		idText, generationText, hasGeneration := strings.Cut(pin, ".")
		wanted, idErr := wire.ParseCluster(idText)
		minGeneration, generationErr := strconv.ParseUint(generationText, 10, 64)
		switch {
		case idErr != nil, generationErr != nil && (hasGeneration || orNewer):
			return refuse(hawser.CodeInvalid, r, `the header Cluster-Id, or $HAWSER_CLUSTER, must be a cluster ID of 32 hex digits; "hawser cluster status" shows the ID`)
		case own.IsZero():
			return refuse(hawser.CodeUnavailable, r, "this node has not joined a cluster yet")
		case wanted != own && wanted != continues && (!orNewer || uint64(generation) < minGeneration):
			w.Header().Set("Connection", "close") // a load balancer may then choose another node
			return refuse(hawser.CodeWrongCluster, r, fmt.Sprintf(
				"this node belongs to cluster %s, but the client uses cluster %s; stop the node or remove its address, or restart the program to use the node's cluster", own, wanted))
		}
	}
	if !own.IsZero() {
		w.Header().Set(pinHeader, own.String()+"."+strconv.FormatUint(uint64(generation), 10))
	}
	return nil
}
