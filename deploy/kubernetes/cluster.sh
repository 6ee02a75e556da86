#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs a command next to a temporary Kubernetes cluster of several machines, built from packages.
#
#   cluster.sh check                          reports what this host lacks
#   cluster.sh install TOOLS                  installs Kubernetes and Helm into the directory TOOLS
#   cluster.sh run TOOLS MACHINES COMMAND...  starts the cluster, runs COMMAND, and removes the cluster
#
# COMMAND has kubectl and helm in its PATH, $TEST_KUBECONFIG names the cluster, and "$TEST_LOAD FILE"
# loads an image archive onto every machine.
#
# Everything runs in new network, mount and PID namespaces that have no route to the outside, so the
# kernel removes all processes, mounts and interfaces when COMMAND ends. A machine is a containerd,
# a kubelet and a kube-proxy in nested namespaces. No image can be pulled, and nothing enforces
# network policies.
set -euo pipefail
self=$(realpath "$0")

conda_packages=(kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 kubernetes-helm=4 etcd coredns)
controllers=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
cni_plugins=/usr/lib/cni
# Machine N has the address $lan.1N, its DNS server has $lan.2N, and its pods have $pods.N.0/24.
lan=10.77.0 control=10.77.0.1 pods=10.78 services=10.79.0.0/16
volumes_per_machine=16

fail() {
	echo "cluster.sh: $*" >&2
	exit 1
}

check() {
	local missing=() pair controller
	[ "$(uname -s)" = Linux ] || missing+=("Linux")
	[ "$(id -u)" = 0 ] || missing+=("root, to create namespaces and cgroups")
	for controller in "${controllers[@]}"; do
		if [ ! -e "/sys/fs/cgroup/$controller/cgroup.clone_children" ]; then
			missing+=("cgroups v1 (/sys/fs/cgroup/$controller is not a v1 hierarchy)")
			break
		fi
	done
	command -v micromamba >/dev/null || missing+=("micromamba, to install Kubernetes from conda-forge")
	for pair in containerd:containerd ctr:containerd runc:runc nft:nftables ip:iproute2 setpriv:util-linux \
		openssl:openssl catatonit:catatonit "$cni_plugins/ptp:containernetworking-plugins"; do
		command -v "${pair%:*}" >/dev/null || missing+=("${pair%:*}, from the Debian package ${pair#*:}")
	done
	[ ${#missing[@]} -gt 0 ] || return 0
	{
		echo "This host cannot run the test's own Kubernetes. It lacks:"
		printf '  - %s\n' "${missing[@]}"
		echo "To use a throwaway cluster such as kind instead, set TEST_KUBECONFIG and TEST_LOAD; see docs/development/ci.md."
	} >&2
	exit 1
}

install() { # TOOLS
	[ "$(cat "$1/complete" 2>/dev/null)" != "${conda_packages[*]}" ] || return 0
	micromamba create --quiet --yes --prefix "$1" --channel conda-forge "${conda_packages[@]}"
	echo "${conda_packages[*]}" >"$1/complete"
}

await() { # WHAT COMMAND...
	local deadline=$((SECONDS + 300))
	until "${@:2}" >/dev/null 2>&1; do
		if [ $SECONDS -ge $deadline ]; then
			tail -n 15 "$STATE"/log/* >&2
			fail "timed out waiting for $1"
		fi
		sleep 1
	done
}

cgroup() { # CONTROLLER: prints the cluster's cgroup, which is a child of the caller's cgroup
	local parent
	parent=$(sed -nE "s/^[0-9]+:([^:]*[,=])?$1(,[^:]*)?://p" "$STATE/parent-cgroups")
	echo "/sys/fs/cgroup/$1$parent/$(basename "$STATE")"
}

remove_cgroups() {
	local controller
	for controller in "${controllers[@]}"; do
		[ ! -d "$(cgroup "$controller")" ] || find "$(cgroup "$controller")" -depth -type d -delete || return
	done
}

clean_up() {
	if [ "$namespaces" ]; then kill -KILL "$namespaces" 2>/dev/null || true; fi
	await "the cluster's processes to end" remove_cgroups
	rm -rf --one-file-system "$STATE"
}

run() { # TOOLS MACHINES COMMAND...
	[[ $2 == [1-9] ]] || fail "MACHINES must be from 1 to 9"
	check
	[ -e "$1/complete" ] || fail "$1 has no Kubernetes; run \"cluster.sh install $1\" first"
	# Not in TMPDIR: the paths of sockets must be short, and machines mount over /run and parts of /var.
	STATE=$(mktemp -d /tmp/hawser-kubernetes-XXXXXX) namespaces=
	mkdir "$STATE/log"
	cp /proc/self/cgroup "$STATE/parent-cgroups"
	trap clean_up EXIT
	trap 'exit 130' INT TERM HUP

	mkdir "$(cgroup cpuset)" "$(cgroup cpu)"
	cat "$(cgroup cpuset)/../cpuset.cpus" >"$(cgroup cpuset)/cpuset.cpus"
	cat "$(cgroup cpuset)/../cpuset.mems" >"$(cgroup cpuset)/cpuset.mems"
	echo 1 >"$(cgroup cpuset)/cgroup.clone_children"
	# On a busy host, the control plane and each machine get the CPU share of a program with four threads.
	echo $((4096 * ($2 + 1))) >"$(cgroup cpu)/cpu.shares"

	PATH=$(realpath "$1")/bin:$PATH
	export STATE MACHINES=$2 KUBECONFIG=$STATE/kubeconfig KUBECACHEDIR=$STATE/cache
	setpriv --pdeathsig KILL unshare --net --mount --pid --fork --kill-child --mount-proc \
		catatonit -- bash "$self" inside "${@:3}" <&0 &
	namespaces=$!
	local code=0
	wait "$namespaces" || code=$?
	namespaces=
	return $code
}

spawn() { # NAME COMMAND...: starts a command in the background, in the cgroup NAME
	local controller
	(
		for controller in "${controllers[@]}"; do
			mkdir -p "$(cgroup "$controller")/$1"
			echo $BASHPID >"$(cgroup "$controller")/$1/cgroup.procs"
		done
		# The clean environment has no proxy settings.
		exec setsid env -i PATH="$PATH" STATE="$STATE" KUBECONFIG="$KUBECONFIG" "${@:2}"
	) </dev/null >"$STATE/log/$1" 2>&1 &
}

create_network() {
	local n other
	mount -t tmpfs none /run
	echo "nameserver $lan.21" >"$STATE/resolv.conf"
	# If resolv.conf links into /run, its target has just disappeared.
	if [ ! -e /etc/resolv.conf ] && [[ $(realpath -m /etc/resolv.conf) == /run/* ]]; then
		command install -D /dev/null "$(realpath -m /etc/resolv.conf)"
	fi
	mount --bind "$STATE/resolv.conf" /etc/resolv.conf
	ip link set lo up
	ip link add lan address 02:77:00:00:00:ff type bridge
	ip address add $control/24 dev lan
	ip link set lan up
	for n in $(seq "$MACHINES"); do
		ip netns add "m$n"
		ip link add "m$n" type veth peer name eth0 netns "m$n"
		ip link set "m$n" master lan up
		ip -n "m$n" link set lo up
		ip -n "m$n" link set eth0 up
		ip -n "m$n" address add "$lan.1$n/24" dev eth0
		ip -n "m$n" route add $services via $control
		ip route add "$pods.$n.0/24" via "$lan.1$n"
		for other in $(seq "$MACHINES"); do
			[ "$other" = "$n" ] || ip -n "m$n" route add "$pods.$other.0/24" via "$lan.1$other"
		done
		ip netns exec "m$n" sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
	done
}

create_credentials() {
	local token
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >"$STATE/tokens"
	openssl ecparam -name prime256v1 -genkey -noout -out "$STATE/accounts.key"
	cat >"$KUBECONFIG" <<-END
		apiVersion: v1
		kind: Config
		current-context: test
		contexts: [{name: test, context: {cluster: test, user: admin}}]
		clusters: [{name: test, cluster: {server: "https://$control:6443", certificate-authority: $STATE/api/apiserver.crt}}]
		users: [{name: admin, user: {token: "$token"}}]
	END
	chmod 600 "$KUBECONFIG"
}

start_control_plane() {
	spawn etcd etcd --data-dir "$STATE/etcd" --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
	# The disabled feature needs a newer etcd than conda-forge has.
	spawn api kube-apiserver --feature-gates SizeBasedListCostEstimate=false \
		--etcd-servers http://127.0.0.1:2379 --cert-dir "$STATE/api" --bind-address $control --advertise-address $control \
		--service-cluster-ip-range $services --token-auth-file "$STATE/tokens" --authorization-mode RBAC \
		--kubelet-preferred-address-types InternalIP --service-account-issuer test \
		--service-account-key-file "$STATE/accounts.key" --service-account-signing-key-file "$STATE/accounts.key"
	await "the API server" kubectl get --raw /readyz
	local common=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
	spawn controllers kube-controller-manager "${common[@]}" --root-ca-file "$STATE/api/apiserver.crt" --flex-volume-plugin-dir "$STATE/plugins"
	spawn scheduler kube-scheduler "${common[@]}"
}

# As in most clusters, the DNS returns the address of a deleted pod for up to 30 s, and has several
# caches that expire at different times. Each machine has its own.
start_dns() {
	local n
	for n in $(seq "$MACHINES"); do
		ip address add "$lan.2$n/24" dev lan
		cat >>"$STATE/Corefile" <<-END
			cluster.local {
			  bind $lan.2$n
			  kubernetes cluster.local {
			    kubeconfig $KUBECONFIG test
			    ttl 30
			  }
			  cache 30
			}
			. {
			  bind $lan.2$n
			  template ANY ANY {
			    rcode NXDOMAIN
			  }
			}
		END
	done
	spawn dns coredns -conf "$STATE/Corefile"
}

isolate_machine() { # HOME: hides the host's state from a kubelet, and protects the host from it
	local controller setting copy
	mount -t tmpfs none /sys/fs/cgroup
	for controller in "${controllers[@]}"; do
		mkdir "/sys/fs/cgroup/$controller"
		# A mount must list all controllers of its hierarchy, such as cpu,cpuacct.
		mount -t cgroup -o "$(cut -d: -f2 /proc/self/cgroup | grep -w "$controller" | sed 's/^name=/none,&/')" cgroup "/sys/fs/cgroup/$controller"
	done
	mount -o remount,bind,ro /sys
	mount -t tmpfs none /run
	mount --bind "$1/lib" /var/lib
	mount --bind "$1/log" /var/log
	mount --bind /dev/null /dev/kmsg
	# A kubelet requires these values, which apply to the whole kernel. It gets files that contain them.
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		copy=$(mktemp -p /run)
		echo "${setting#*=}" >"$copy"
		mount --bind "$copy" "/proc/sys/${setting%=*}"
	done
	mount --make-rshared /
}

machine() { # N: runs in the machine's namespaces
	local home=$STATE/m$1
	mkdir -p "$home"/{lib,log,cni}
	hostname "m$1"
	isolate_machine "$home"
	cat >"$home/cni/pods.conflist" <<-END
		{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam":
		  {"type": "host-local", "subnet": "$pods.$1.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
	END
	cat >"$home/containerd.toml" <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		grpc = {address = "$home/containerd.sock"}
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "registry.example/pause:1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		cni = {bin_dir = "$cni_plugins", conf_dir = "$home/cni"}
	END
	cat >"$home/kubelet.yaml" <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		containerRuntimeEndpoint: unix://$home/containerd.sock
		cgroupDriver: cgroupfs
		failCgroupV1: false
		failSwapOn: false
		protectKernelDefaults: true
		oomScoreAdj: 1
		maxOpenFiles: $(ulimit -Hn)
		makeIPTablesUtilChains: false
		volumePluginDir: $home/plugins
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		resolvConf: $STATE/resolv.conf
		clusterDomain: cluster.local
		clusterDNS: [$lan.2$1]
		syncFrequency: 15s
		imageGCHighThresholdPercent: 100
		evictionHard: {nodefs.available: 100Mi}
		localStorageCapacityIsolation: false
	END
	containerd --config "$home/containerd.toml" &
	await containerd ctr --address "$home/containerd.sock" version
	kubelet --config "$home/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip "$lan.1$1" --housekeeping-interval 60s &
	kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --cluster-cidr $pods.0.0/16 --oom-score-adj 1 \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 &
	wait
}

load() { # FILE
	local n
	for n in $(seq "$MACHINES"); do
		ctr --address "$STATE/m$n/containerd.sock" --namespace k8s.io images import "$1" >/dev/null
	done
}

volumes() { # prints a default storage class, and directories of each machine as its volumes
	local n i
	cat <<-END
		apiVersion: storage.k8s.io/v1
		kind: StorageClass
		metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
		provisioner: kubernetes.io/no-provisioner
		volumeBindingMode: WaitForFirstConsumer
	END
	for n in $(seq "$MACHINES"); do
		for i in $(seq $volumes_per_machine); do
			mkdir -p "$STATE/volumes/m$n-$i"
			cat <<-END
				---
				apiVersion: v1
				kind: PersistentVolume
				metadata: {name: m$n-$i}
				spec:
				  storageClassName: local
				  capacity: {storage: 100Gi}
				  accessModes: [ReadWriteOnce]
				  local: {path: $STATE/volumes/m$n-$i}
				  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [m$n]}]}]}}
			END
		done
	done
}

inside() { # COMMAND...: runs in the cluster's namespaces
	local n
	unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
	create_network
	create_credentials
	start_control_plane
	start_dns
	for n in $(seq "$MACHINES"); do
		spawn "m$n" ip netns exec "m$n" unshare --mount --uts --ipc --cgroup --pid --fork --kill-child --mount-proc \
			catatonit -- bash "$self" machine "$n"
	done
	volumes | kubectl create -f - >/dev/null
	python3 -B "$(dirname "$self")/oci.py" "$STATE/pause.tar" registry.example/pause:1 "$(command -v catatonit)" -P
	for n in $(seq "$MACHINES"); do await "machine $n" kubectl wait --for=condition=Ready "node/m$n"; done
	load "$STATE/pause.tar"
	echo "Kubernetes is running on $MACHINES machines after $SECONDS s"
	TEST_KUBECONFIG=$KUBECONFIG TEST_LOAD="bash ${self@Q} load" "$@"
}

case ${1:-}:$# in
check:1 | install:2 | load:2 | machine:2 | inside:* | run:[4-9] | run:??*) "$@" ;;
*)
	sed -n '5,12s/^# \?//p' "$self" >&2
	exit 2
	;;
esac
