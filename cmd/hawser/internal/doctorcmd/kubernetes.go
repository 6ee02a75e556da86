// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"slices"
	"strings"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/datadir"
)

// podCommands maps the start of a suggested command for a machine with systemd to its replacement
// in Kubernetes. The first match applies. If whole is set, the replacement stands for the whole
// line, and an empty replacement drops the line.
var podCommands = []struct {
	prefix, replacement string
	whole               bool
}{
	{"systemctl status hawser", "kubectl describe pod POD", true},
	{"systemctl restart hawser", "kubectl get pods -o wide   # find the pods that are not running", true},
	{"systemctl reload hawser", "kubectl describe pod POD   # shows the Secret with the certificate; renew it, and the node reloads it", true},
	{"systemctl", "", true},
	{"journalctl -u hawser -e", "kubectl logs POD --tail 100", false},
	{"journalctl -u hawser", "kubectl logs POD", false},
	{"journalctl", "kubectl get events --field-selector type=Warning", true},
	{"timedatectl", "kubectl get pod POD -o wide   # check the time synchronisation of the pod's machine", true},
	{"df ", "kubectl get pvc", true},
	{"ss ", "kubectl get pods -o wide   # look for clients that open too many connections", true},
	{"iostat", "kubectl describe pod POD   # check the pod's volume and machine", true},
	{"sha256sum", "kubectl describe pod POD   # all pods must mount the same Secret", true},
	{"hawser server --config", "kubectl exec POD -- hawser server --check", true},
	{"hawser cluster recover DIR", "helm upgrade RELEASE CHART --reuse-values --set recovery.from=POD   # only if their volumes are lost; stops all nodes", true},
}

// hasServiceNames reports whether the members have the DNS names of a Kubernetes Service.
func (e *report) hasServiceNames() bool {
	return slices.ContainsFunc(membersOf(e.replies), func(m client.Member) bool {
		return strings.Contains(m.PeerAddress, ".svc:") || strings.Contains(m.PeerAddress, ".svc.")
	})
}

// adviseForKubernetes replaces the suggested commands that do not work for a pod.
func (e *report) adviseForKubernetes() {
	for i, d := range e.Findings {
		commands := []string{}
		for _, line := range d.Do {
			if line = podCommand(line); line == "" {
				continue
			}
			if strings.HasPrefix(line, "kubectl") && datadir.CheckNodeID(d.About) == nil { // the Helm chart names each node after its pod
				line = strings.Replace(line, " POD", " "+datadir.NodeName(d.About), 1)
			}
			commands = append(commands, line)
		}
		e.Findings[i].Do = commands
	}
}

// podCommand returns the Kubernetes form of a suggested command, or "" if there is none.
func podCommand(line string) string {
	for _, c := range podCommands {
		rest, ok := strings.CutPrefix(line, c.prefix)
		switch {
		case ok && c.whole:
			return c.replacement
		case ok:
			return c.replacement + strings.NewReplacer("   # on its machine;", "   #", "   # on its machine", "", "on each machine", "for each pod").Replace(rest)
		}
	}
	return line
}
