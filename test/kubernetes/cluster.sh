#!/usr/bin/env bash
# A one-node Kubernetes for tests, in private namespaces and control groups, with no route out.
# Its files are in KUBE_DIR, whose bin has kubectl, helm, docker and ctr. Every component is an administrator.
# It does not enforce NetworkPolicy, and does not reuse volumes.
set -euo pipefail
self=$(realpath "$0")
export KUBE_DIR=${KUBE_DIR:?name a directory with a short path}
tools=${self%/test/*}/.tmp/kubernetes/tools state=$KUBE_DIR/state
export PATH=$KUBE_DIR/bin:$tools/bin:$PATH:/usr/sbin
ip=10.244.0.1 controllers="cpu cpuacct cpuset memory devices freezer blkio pids"

retry() { for _ in $(seq 180); do "$@" &>/dev/null && return; sleep 1; done; "$@"; }
start() { "$@" &>"$state/log/$1.log" & }

# Prints why no kubelet can run on this machine, or nothing.
check() {
  if [[ $(id -u) -ne 0 ]]; then
    echo "a kubelet needs root"
  elif [[ ! -w /sys/fs/cgroup/memory/cgroup.procs ]]; then
    echo "the test cluster needs writable control groups of version 1"
  elif ! unshare --net --mount --pid --uts --ipc --cgroup --fork true 2>/dev/null; then
    echo "unshare cannot create namespaces"
  elif [[ ! -e /proc/sys/net/bridge/bridge-nf-call-iptables ]]; then
    echo "Services need the kernel module br_netfilter"
  elif [[ ! -x $tools/bin/kubelet ]] && ! command -v micromamba >/dev/null; then
    echo "installing Kubernetes needs micromamba"
  fi
}

install() {
  [[ -x /usr/sbin/dockerd && -x /usr/lib/cni/bridge && -x /usr/sbin/conntrack ]] || {
    apt-get update
    RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends docker.io containerd runc containernetworking-plugins \
      conntrack iptables iproute2 openssl
  }
  [[ -x $tools/bin/kubelet ]] ||
    micromamba create -y -p "$tools" -c conda-forge kubernetes-{server,node,client}=1.34 kubernetes-helm etcd coredns
}

configure() {
  openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /O=system:masters/CN=admin -keyout key.pem -out cert.pem \
    -addext "subjectAltName=IP:$ip,IP:10.96.0.1,DNS:kubernetes.default.svc" 2>/dev/null
  cat >kubeconfig <<END
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: c}}],
 clusters: [{name: c, cluster: {server: "https://$ip:6443", certificate-authority: $state/cert.pem}}],
 users: [{name: c, user: {client-certificate: $state/cert.pem, client-key: $state/key.pem}}]}
END
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:local"
restrict_oom_score_adj = true # Lowering a score needs CAP_SYS_RESOURCE.
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$state/cni" }
END
  cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: $state/cert.pem}}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: [$ip]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /var/lib/kubelet/plugins-exec
protectKernelDefaults: true
failSwapOn: false
syncFrequency: 3s
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
evictionHard: {memory.available: "0%"}
imageGCHighThresholdPercent: 100
END
  # A 30-second cache, as many clusters have. Other names do not exist.
  cat >Corefile <<END
cluster.local {
  bind $ip
  kubernetes {
    kubeconfig $state/kubeconfig c
    ttl 30
  }
  cache 30
}
. {
  bind $ip
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
}

# PID 1 of the namespaces. When it ends, every pod, mount and firewall rule goes with it.
init() {
  umount -R /sys && mount -t sysfs sysfs /sys && mount -t tmpfs tmpfs /sys/fs/cgroup
  for c in $controllers; do mkdir "/sys/fs/cgroup/$c" && mount -t cgroup -o "$c" cgroup "/sys/fs/cgroup/$c"; done
  mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /etc/docker
  mount --bind lib /var/lib && mount --bind log /var/log
  # Keep the machine's global settings unchanged: the kubelet sees private copies of the three that it would set.
  for d in kernel vm fs; do mount --bind -o ro "/proc/sys/$d" "/proc/sys/$d"; done
  for s in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
    echo "${s#*=}" >"/run/${s//\//.}" && mount --bind "/run/${s//\//.}" "/proc/sys/${s%=*}"
  done
  mount --make-rshared /
  hostname node
  ip link set lo up && ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add $ip/24 dev cni0 && ip link set cni0 up && ip route add 10.96.0.0/16 dev cni0
  sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
  local config=--kubeconfig=$state/kubeconfig
  start containerd --config containerd.toml
  start etcd --data-dir etcd --unsafe-no-fsync
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$ip --authorization-mode=RBAC \
    --service-cluster-ip-range=10.96.0.0/16 --tls-cert-file=cert.pem --tls-private-key-file=key.pem \
    --client-ca-file=cert.pem --kubelet-client-certificate=cert.pem --kubelet-client-key=key.pem \
    --kubelet-preferred-address-types=InternalIP --service-account-issuer=https://kubernetes.default.svc \
    --service-account-key-file=cert.pem --service-account-signing-key-file=key.pem \
    --feature-gates=PodTopologyLabelsAdmission=true
  retry "$tools/bin/kubectl" "$config" get --raw /readyz
  start dockerd --containerd /run/containerd/containerd.sock --host "unix://$state/docker.sock" \
    --bridge none --iptables=false
  start kube-controller-manager "$config" --leader-elect=false --secure-port=0 --root-ca-file=cert.pem \
    --service-account-private-key-file=key.pem --flex-volume-plugin-dir=/var/lib/kubelet/plugins-exec
  start kube-scheduler "$config" --leader-elect=false --secure-port=0
  start kubelet "$config" --config kubelet.yaml --node-ip $ip --node-labels local-volumes=yes,topology.kubernetes.io/zone=east
  start kube-proxy "$config" --conntrack-max-per-core=0 --oom-score-adj=0
  start coredns
  wait
}

# Builds the images node-base and pause:local from this machine's programs.
images() {
  mkdir -p root/{usr/bin,etc,tmp} && chmod 1777 root/tmp && ln -s usr/bin root/bin
  echo 'hosts: files dns' >root/etc/nsswitch.conf
  for name in node sh env sleep cat ls cp mv rm ln mkdir chown chmod date grep find; do
    program=$(type -P $name)
    [[ $name != node ]] || program=${SERVER_NODE:-$program}
    cp -L "$program" "root/usr/bin/$name"
    ldd "root/usr/bin/$name" | grep -o '/[^ ]*' | xargs cp -L --parents -t root
  done
  tar -C root -c . | docker import - node-base
  tar -C root --exclude=node -c . | docker import -c 'ENTRYPOINT ["/bin/sleep", "infinity"]' - pause:local
  docker save pause:local | ctr images import -
}

volumes() {
  echo '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
    volumeBindingMode: WaitForFirstConsumer,
    metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}'
  for n in $(seq 100); do
    mkdir -p "volumes/$n/lost+found"
    echo "---
    {apiVersion: v1, kind: PersistentVolume, metadata: {name: local-$n}, spec: {storageClassName: local,
      capacity: {storage: 20Gi}, accessModes: [ReadWriteOnce], local: {path: $state/volumes/$n}, nodeAffinity:
      {required: {nodeSelectorTerms: [{matchExpressions: [{key: local-volumes, operator: Exists}]}]}}}}"
  done
}

up() {
  ! check | grep . >&2 || exit 1
  [[ ! -e $state ]] || { echo "run '$0 down' first" >&2 && exit 1; }
  install
  mkdir -p "$KUBE_DIR/bin" "$state"/{cni,lib,log} && cd "$state" && chmod 700 . && configure
  # The control groups lie below the caller's, and are the only ones that the cluster can see.
  for c in $controllers; do
    group=/sys/fs/cgroup/$c$(grep ":$c:" /proc/self/cgroup | cut -d: -f3)/paxlock-kube-$$
    mkdir "$group" && echo "$group" >>groups
    # By default, the whole cluster would compete for CPU time as one process.
    [[ $c != cpu ]] || echo 4096 >"$group/cpu.shares"
    [[ $c != cpuset ]] || for f in cpus mems; do cat "$group/../cpuset.$f" >"$group/cpuset.$f"; done
  done
  (
    while read -r group; do echo $BASHPID >"$group/cgroup.procs"; done <groups
    exec setsid env -i PATH="$PATH" KUBE_DIR="$KUBE_DIR" \
      unshare --net --mount --pid --uts --ipc --cgroup --kill-child --mount-proc "$self" init
  ) </dev/null &>log/init.log &
  retry grep -q . "/proc/$!/task/$!/children" && xargs <"/proc/$!/task/$!/children" >pid
  wrap() { printf '#!/bin/sh\nexec %s "$@"\n' "$2" >"$KUBE_DIR/bin/$1" && chmod +x "$KUBE_DIR/bin/$1"; }
  wrap inside "nsenter -t $(<pid) -n -u env KUBECONFIG=$state/kubeconfig"
  wrap kubectl "$KUBE_DIR/bin/inside $tools/bin/kubectl --cache-dir=$state/cache"
  wrap helm "$KUBE_DIR/bin/inside $tools/bin/helm"
  wrap docker "inside env DOCKER_BUILDKIT=1 DOCKER_CONFIG=$state/docker /usr/bin/docker -H unix://$state/docker.sock"
  wrap ctr "nsenter -t $(<pid) -m -n -p $(type -P ctr) -n k8s.io"
  hash -r
  retry docker version && images
  volumes | kubectl create -f - >/dev/null
  retry kubectl wait --for=condition=Ready node/node && retry kubectl get serviceaccount default
}

down() {
  [[ -d $state ]] || return 0
  if grep -qsxFf "$state/pid" "$(head -1 "$state/groups")/cgroup.procs"; then kill -KILL "$(<"$state/pid")"; fi
  remove() { [[ ! -d $1 ]] || find "$1" -depth -type d -exec rmdir {} +; }
  [[ ! -f $state/groups ]] || while read -r group; do retry remove "$group"; done <"$state/groups"
  rm -rf "$state" "${KUBE_DIR:?}/bin"
}

case ${1:-} in
  check | up | down | init) "$1" ;;
  *) echo "usage: $0 check | up | down" >&2 && exit 2 ;;
esac
