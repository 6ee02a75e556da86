// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// reachedNode is like namedNodes, with nodes on a non-loopback address. It covers a new cluster
// whose leader is killed while it creates the first administrator, a cluster that began on
// loopback, and a cluster of the released version.
const reachedNode = `cd "$1"; H=$2; ip link set lo up; ip addr add 10.9.0.1/32 dev lo || exit 9
fail() { echo "$1"; cat out; exit 1; }
node() { # NAME FLAGS...
	name=$1; shift
	"$H" server --name $name --data-dir data-$name --client-addr ${at:-10.9.0.1}:7420 --http-addr ${at:-10.9.0.1}:7480 --bootstrap-expect 1 \
		--tls-cert keys/node.pem --tls-key keys/node-key.pem "$@" 2>log-$name & pid=$!
}
stop() { kill $pid; wait $pid; }
says() { # TEXT: the log of the node has it
	for i in $(seq 600); do grep -q -e "$1" log-$name && return; kill -0 $pid || break; sleep 0.1; done
	: >out; fail "the log of $name lacks: $1"
}
get() { bash -c 'exec 3<>/dev/tcp/10.9.0.1/7480; printf "GET $0 HTTP/1.0\r\nHost: 10.9.0.1\r\n\r\n" >&3; cat <&3' $1 >out; }
answers() { # PATH TEXT: the node answers with it, after a moment
	for i in $(seq 600); do get $1; grep -q -e "$2" out && return; kill -0 $pid || break; sleep 0.1; done
	fail "$1 lacks: $2"
}
save() { echo 1 | "$H" state save crew/a --overwrite "$@" >out 2>&1; }

"$H" cluster prepare keys --host 10.9.0.1 >out 2>&1 && "$H" cluster prepare keys >out 2>&1 || fail "prepare"
export HAWSER_ENDPOINTS=10.9.0.1:7420 HAWSER_TLS_CA=keys/ca.pem HAWSER_TIMEOUT=60s

node new
until [ -s data-new/admin-token ]; do kill -0 $pid || fail "the node ended"; done
kill -9 $pid; wait $pid
node new
says 'this file has the token of the first administrator'
save && fail "a stranger saved"
save --token-file data-new/admin-token || fail "the first administrator cannot save"
"$H" access disable --token-file data-new/admin-token >out 2>&1 && fail "access control was switched off"
for path in /healthz /readyz /metrics; do get $path; grep -q ' 403 ' out && grep -q -e --open-probes out || fail "$path for strangers"; done
stop
node new --open-probes
save --token-file data-new/admin-token || fail "the first administrator cannot save again"
for path in /healthz /readyz; do answers $path ' 200 '; done
answers /metrics '^hawser_ready 1'
grep -q 'crew/a' out && fail "open metrics name an agent"
stop

at=127.0.0.1; node late
save --endpoints 127.0.0.1:7420 || fail "on loopback"
stop; at=
node late
says 'this node serves nobody'
for limit in 1s 5s 30s; do # it is refused again and again until then, and a busy machine may need more
	save --timeout $limit && fail "a stranger saved in a cluster that began on loopback"
	grep -q 'hawser access enable' out && break
done
grep -q 'hawser access enable' out || fail "the refusal does not say what to do"
stop
node late --insecure
says 'INSECURE'
save || fail "with --insecure"
stop

"$H" cluster recover "$RELEASED" --into data-old --name old --yes >out 2>&1 || fail "recover"
node old
save || fail "in a cluster of the released version"
says 'access control is off: everybody who reaches this node'
answers /metrics 'crew/a'
stop`

// Claim: a new cluster that other machines can reach creates an administrator, logs the path of the
// token file, and rejects all other callers. A flag opens probes and metrics. A cluster that began
// on loopback rejects remote callers until access control is enabled. A cluster of the released
// version keeps serving, and warns.
func TestServer_ReachedByOthers(t *testing.T) {
	t.Setenv("RELEASED", compat.Data(t, "4d792ae"))
	inNetwork(t, reachedNode)
}
