# shellcheck shell=bash
# A real Kubernetes with one node, in namespaces of its own. Source it after containers.sh, as root.
#
# It needs Kubernetes 1.34 or earlier, etcd and CoreDNS (conda-forge: kubernetes-server, kubernetes-node, kubernetes-client, etcd,
# coredns, kubernetes-helm), and Debian's containerd and containernetworking-plugins.
# We have tested it with version 1 of cgroups. It does not enforce network policies.

NODE_ADDRESS=10.77.0.1
PODS=10.78.0.0/24
SERVICES=10.79.0.0/24
CGROUP=libra-check

# on_node SCRIPT ARGUMENTS...: goes on as that script in new namespaces. All processes and mounts end with the script.
on_node() {
  if (($$ == 1)) && [[ -n "${NODE_DIR:-}" ]]; then return; fi
  local program status=0
  for program in kubeadm kubelet kubectl kube-{apiserver,controller-manager,scheduler,proxy} etcd coredns; do
    command -v "$program" >/dev/null || fail "$program is not installed; the head of node.sh says where to get it"
  done
  need containerd containerd
  need iptables iptables
  need ip iproute2
  [[ -x /usr/lib/cni/bridge ]] || need bridge containernetworking-plugins
  NODE_DIR="$(mktemp -d)"
  export NODE_DIR
  unshare --net --mount --pid --uts --cgroup --fork --kill-child --mount-proc "$@" || status=$?
  find /sys/fs/cgroup -depth -type d -path "*/$CGROUP*" -delete
  rm -rf "$NODE_DIR"
  exit "$status"
}

# within SECONDS WHAT COMMAND...: waits until the command succeeds.
within() {
  local limit=$((SECONDS + $1)) what="$2"
  shift 2
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < limit)) || { tail -n 5 "$NODE_DIR"/*.log >&2; fail "$what"; }
    sleep 0.5
  done
}

daemon() { "$@" >"$NODE_DIR/$1.log" 2>&1 & }

# Starts Kubernetes, and sets KUBECONFIG.
start_node() {
  export KUBECONFIG="$NODE_DIR/super-admin.conf"
  isolate_node
  start_control_plane
  start_containerd
  start_kubelet
  start_dns
}

# Keeps the kubelet away from the machine's directories and kernel settings.
isolate_node() {
  local directory type options setting
  hostname node
  # After a new mount, the cgroup of this script is the root. So its limits hold for the pods too.
  findmnt --noheadings --list --output TARGET,FSTYPE,FS-OPTIONS --types cgroup,cgroup2 >"$NODE_DIR/cgroups"
  while read -r directory type options; do
    umount "$directory"
    mount -t "$type" -o "$options" cgroup "$directory"
    mkdir -p "$directory/$CGROUP"
  done <"$NODE_DIR/cgroups"
  for directory in /run /var/lib /var/log; do
    mkdir -p "$NODE_DIR$directory"
    mount --bind "$NODE_DIR$directory" "$directory"
  done
  for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_max{keys,bytes}; do
    cat "/proc/sys/$setting" >"$NODE_DIR/${setting##*/}"
    mount --bind "$NODE_DIR/${setting##*/}" "/proc/sys/$setting"
  done
  mount --make-rshared /
  ip link set lo up
  ip link add uplink type bridge
  ip address add "$NODE_ADDRESS/24" dev uplink
  ip link set uplink up
  ip route add default dev uplink
  echo "nameserver $NODE_ADDRESS" >"$NODE_DIR/resolv.conf"
  mount --bind "$NODE_DIR/resolv.conf" /etc/resolv.conf
}

start_control_plane() {
  local pki="$NODE_DIR/pki" common
  common=(--cert-dir "$pki" --apiserver-advertise-address "$NODE_ADDRESS" --kubernetes-version "$(kubeadm version -o short)")
  kubeadm init phase certs all "${common[@]}" --service-cidr "$SERVICES" >"$NODE_DIR/kubeadm.log" 2>&1
  kubeadm init phase kubeconfig super-admin "${common[@]}" --kubeconfig-dir "$NODE_DIR" >>"$NODE_DIR/kubeadm.log" 2>&1
  daemon etcd --data-dir "$NODE_DIR/etcd"
  # The watch cache needs a newer etcd than conda-forge and Debian have.
  daemon kube-apiserver --watch-cache=false --etcd-servers http://127.0.0.1:2379 --advertise-address "$NODE_ADDRESS" \
    --service-cluster-ip-range "$SERVICES" --authorization-mode RBAC --client-ca-file "$pki/ca.crt" \
    --tls-cert-file "$pki/apiserver.crt" --tls-private-key-file "$pki/apiserver.key" \
    --kubelet-preferred-address-types InternalIP --service-account-issuer https://kubernetes.default.svc \
    --service-account-key-file "$pki/sa.pub" --service-account-signing-key-file "$pki/sa.key"
  within 120 "the API server does not start" kubectl get --raw /readyz
  daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --root-ca-file "$pki/ca.crt"
  daemon kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
}

start_containerd() {
  mkdir "$NODE_DIR/cni"
  cat >"$NODE_DIR/cni/pods.conflist" <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$PODS"}}]}
END
  cat >"$NODE_DIR/containerd.toml" <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "$NODE_DIR/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$NODE_DIR/cni" }
END
  daemon containerd --config "$NODE_DIR/containerd.toml"
  within 60 "containerd does not start" ctr version
  mkdir "$NODE_DIR/pause"
  printf 'FROM docker.io/library/debian:bookworm-slim\nENTRYPOINT ["sleep", "infinity"]\n' >"$NODE_DIR/pause/Dockerfile"
  "$PODMAN" build --quiet --network host -t localhost/pause "$NODE_DIR/pause" >/dev/null
  load_image localhost/pause:latest localhost/pause:latest
}

# load_image OF_PODMAN NAME: gives an image to the node, under this name.
load_image() {
  "$PODMAN" push --quiet "$1" "docker-archive:$NODE_DIR/image.tar:$2"
  ctr --namespace k8s.io images import "$NODE_DIR/image.tar" >/dev/null
  rm "$NODE_DIR/image.tar"
}

node_is_ready() { kubectl get node node | grep -qw Ready; }

start_kubelet() {
  cat >"$NODE_DIR/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupRoot: /$CGROUP
clusterDNS: [$NODE_ADDRESS]
clusterDomain: cluster.local
evictionHard: {memory.available: 100Mi}
failSwapOn: false
# This feature lets the kubelet run on a machine where it may not raise resource limits.
featureGates: {KubeletInUserNamespace: true}
imageGCHighThresholdPercent: 100
END
  daemon kubelet --kubeconfig "$KUBECONFIG" --config "$NODE_DIR/kubelet.yaml" --node-ip "$NODE_ADDRESS"
  daemon kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr "$PODS" --conntrack-max-per-core 0
  within 120 "the node is not ready" node_is_ready
}

start_dns() {
  cat >"$NODE_DIR/Corefile" <<END
. {
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG
  }
}
END
  daemon coredns -conf "$NODE_DIR/Corefile"
  within 60 "names do not resolve" getent hosts kubernetes.default.svc.cluster.local
}
