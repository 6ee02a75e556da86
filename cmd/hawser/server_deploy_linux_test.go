// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: a non-root node starts and restarts on a typical Kubernetes volume. The volume is
// accessible only through a group and contains lost+found, and root owns the secret. Method:
// between the starts, the test emulates the kubelet's handling of fsGroup.
func TestServer_VolumeOfAGroup(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: only root can start a node as another user")
	}
	const user, group = 61000, 62000               // unused IDs
	dir, err := os.MkdirTemp("", "hawser-volume-") //nolint:usetesting // other users need access to the directory, which t.TempDir would not give them
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	bin := filepath.Join(dir, "hawser") // the test's binary may be in a directory that other users cannot read
	built, err := os.ReadFile(cmdtest.Program(t))
	if err != nil {
		t.Fatal(err)
	}
	volume, secret := filepath.Join(dir, "volume"), filepath.Join(dir, "secret")
	for _, err := range []error{
		os.Chmod(dir, 0o755), os.WriteFile(bin, built, 0o700), os.Chmod(bin, 0o755),
		os.MkdirAll(filepath.Join(volume, "lost+found"), 0o700), os.Chown(volume, 0, group), os.Chmod(volume, 0o775|fs.ModeSetgid),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := command(t, nil, "secret", "generate", "-f", secret); got.Code != cmdutil.ExitOK {
		t.Fatal(got.Stderr)
	}
	if err := errOr(os.Chown(secret, 0, group), os.Chmod(secret, 0o440)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		node := exec.Command(bin, singleNodeArgs(volume, "--cluster-secret-file", secret)...)
		node.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user, Groups: []uint32{group}}}
		output := readUntil(t, node, "node belongs to the cluster")
		if strings.Contains(output, "by its group") {
			t.Errorf("a warning about the secret:\n%s", output)
		}
		if err := errOr(node.Process.Signal(syscall.SIGTERM), node.Wait()); err != nil {
			t.Error(err)
		}
		err := filepath.WalkDir(volume, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.Name() == "lost+found" {
				return err
			}
			if entry.IsDir() {
				return errOr(os.Chown(path, -1, group), os.Chmod(path, 0o770|fs.ModeSetgid))
			}
			return errOr(os.Chown(path, -1, group), os.Chmod(path, 0o660))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func errOr(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// readUntil starts a command, and returns its stderr as soon as that contains text. Later output is
// discarded.
func readUntil(t *testing.T, c *exec.Cmd, text string) string {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	file, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	c.Stderr = file
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill() })
	_ = file.Close()
	output := ""
	waitForFile(t, log, func(all string) bool { output = all; return strings.Contains(all, text) })
	return output
}

// namedNodes is a script that runs with its own network and hosts file. Three nodes know each other
// by name, and one name is added to the hosts file only after all have started. Finally the first
// node is frozen, and a client reaches all nodes through one name.
const namedNodes = `cd "$1"; H=$2; ip link set lo up; echo 'hosts: files' > nss; : > resolv
printf '127.0.0.1 localhost\n127.0.0.1 one\n127.0.0.2 two\n' > hosts
mount --bind hosts /etc/hosts && mount --bind nss /etc/nsswitch.conf && mount --bind resolv /etc/resolv.conf || exit 9
for n in one two three; do
	"$H" server --name $n --data-dir data-$n --cluster-secret-file secret --insecure --client-addr $n:7420 --peer-addr $n:7421 --gossip-addr $n:7422 \
		--http-addr $n:7480 --bootstrap-expect 3 --join one:7421,two:7421,three:7421 2>log-$n & last=$!; [ $n = one ] && first=$!
done
for i in $(seq 600); do grep -q 'host name to resolve in DNS' log-three && break; sleep 0.1; done
kill -0 $last || { echo "the node that has no address yet has ended"; tail -2 log-three; exit 1; }
printf '127.0.0.3 three\n127.0.0.1 all\n127.0.0.2 all\n127.0.0.3 all\n' >> hosts
export HAWSER_ENDPOINTS=all:7420
for i in $(seq 100); do echo 0 | "$H" state save s --overwrite >out 2>&1 && break; [ $i = 100 ] && { cat out; exit 2; }; done
kill -STOP $first
for i in 1 2 3; do echo $i | "$H" state save s --overwrite --timeout 60s >out 2>&1 || { cat out; exit 3; }; done
kill -CONT $first`

// manyNames is a script like namedNodes, but its nodes have only IPv6. Each --join address is
// spelled differently from the node's own address: as a name, as another name with a trailing dot,
// or as an IP address. One name also resolves to an unused IPv4 address. Finally the script removes
// 127.0.0.1, and starts a node on localhost.
const manyNames = `cd "$1"; H=$2; ip link set lo up; echo 'hosts: files' > nss; : > resolv
for i in 1 2 3; do ip -6 addr add fd00::$i/128 dev lo nodad || exit 9; done
printf '127.0.0.1 localhost\n::1 localhost\nfd00::1 one\nfd00::2 two two.x\nfd00::3 three half\n10.9.9.1 half\n' > hosts
mount --bind hosts /etc/hosts && mount --bind nss /etc/nsswitch.conf && mount --bind resolv /etc/resolv.conf || exit 9
node() {
	"$H" server --name $1 --data-dir data-$1 --cluster-secret-file secret --insecure --client-addr $2:7420 --peer-addr $2:7421 --gossip-addr $2:7422 \
		--http-addr $2:7480 --bootstrap-expect 3 --join 'one:7421,two.x.:7421,[fd00::3]:7421' 2>log-$1 &
}
node one '[fd00::1]'; node two two; node three half
for e in one:7420 two.x.:7420 '[fd00::3]:7420' half:7420; do
	echo 1 | "$H" state save s --overwrite --timeout 60s --endpoints $e >out 2>&1 || { echo "$e:"; cat out; exit 1; }
done
ip addr del 127.0.0.1/8 dev lo
"$H" server --name four --data-dir data-four --bootstrap-expect 1 --client-addr localhost:7420 --peer-addr localhost:7421 --gossip-addr localhost:7422 \
	--http-addr localhost:7480 2>log-four &
echo 1 | "$H" state save s --timeout 60s --endpoints localhost:7420 >out 2>&1 || { cat out; exit 2; }`

// Claim: nodes bootstrap a cluster by their names, a node waits until its own name resolves, and
// clients use every address of a name.
func TestServer_NamesInsteadOfAddresses(t *testing.T) { inNetwork(t, namedNodes) }

// Claim: nodes bootstrap a cluster, and clients reach it, on IPv6-only machines and with any
// spelling of a name or address.
func TestServer_NamesAndAddressesOfIPv6(t *testing.T) { inNetwork(t, manyNames) }

// inNetwork runs a script as root in new network, PID and mount namespaces. Its arguments are a
// directory with a cluster secret, and the binary.
func inNetwork(t *testing.T, script string) {
	t.Helper()
	namespace := []string{"--user", "--map-root-user", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "--propagation", "private"}
	if out, err := exec.Command("unshare", append(namespace, "ip", "link", "set", "lo", "up")...).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: no namespaces here: %v: %s", err, out)
	}
	dir, bin := t.TempDir(), cmdtest.Program(t)
	if got := command(t, nil, "secret", "generate", "-f", filepath.Join(dir, "secret")); got.Code != cmdutil.ExitOK {
		t.Fatal(got.Stderr)
	}
	out, err := exec.Command("unshare", append(namespace, "sh", "-c", script, "sh", dir, bin)...).CombinedOutput()
	if err != nil {
		logs, _ := filepath.Glob(filepath.Join(dir, "log-*"))
		for _, log := range logs {
			text, _ := os.ReadFile(log)
			t.Logf("%s:\n%s", log, text[max(0, len(text)-1500):])
		}
		t.Fatalf("%v: %s", err, out)
	}
}

// Claim: "crew/" lists the agents that a retention policy for "crew/" covers.
func TestAgentList_AsRetentionTakesIt(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	for _, agent := range []string{"crew", "crew/a", "crewman"} {
		f.Want(t, 0, "1", "state", "save", agent)
	}
	for _, prefix := range []string{"crew", "crew/"} {
		if got := f.Want(t, 0, "", "agent", "list", prefix, "-o", "json").Stdout; strings.Count(got, `"head"`) != 2 || strings.Contains(got, "crewman") {
			t.Errorf("%s: %s", prefix, got)
		}
	}
	f.Want(t, cmdutil.ExitUsage, "", "agent", "list", "/")
}

// reachedNode is a script like namedNodes, but its nodes listen on a non-loopback address. It runs
// three scenarios:
//   - a new cluster whose leader is killed while it creates the first administrator
//   - a cluster that was bootstrapped on loopback
//   - a cluster of the released version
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
says 'this file contains the initial administrator token'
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
says 'this node rejects all clients'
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
says 'access control is off: anyone who can reach this node'
answers /metrics 'crew/a'
stop`

// Claim: a new cluster that other machines can reach creates an administrator, logs the path of the
// token file, and rejects all other callers. A flag allows unauthenticated probes and metrics. A
// cluster that was bootstrapped on loopback rejects remote callers until access control is enabled.
// A cluster of the released version keeps serving, and logs a warning.
func TestServer_ReachedByOthers(t *testing.T) {
	t.Setenv("RELEASED", compat.Data(t, "4d792ae"))
	inNetwork(t, reachedNode)
}
