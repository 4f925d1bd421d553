# shellcheck shell=bash
# A Kubernetes cluster of two nodes, from the programs in $KUBE_BIN. The first node also has the control plane.

RUNTIME=node
PODS=10.72
SERVICES=10.73.0
ADMIN=$DIR/admin.conf
PEER_FLAGS=(--kubeconfig "$ADMIN" --no-docker)

kubectl() { on desk kubectl --kubeconfig "$ADMIN" --namespace shop "$@"; }

# daemon NODE PROGRAM ARGUMENT...
daemon() { on "$1" setsid --fork "${@:2}" </dev/null >>"$DIR/$1/$2.log" 2>&1; }

# kill_daemon NODE PROGRAM: a node sees only its own processes.
kill_daemon() { on "$1" kill -KILL "$(on "$1" pidof "$2")"; }

start_cluster() {
    ln --symbolic "${KUBE_BIN:?run \`make setup-kubernetes\`, and set KUBE_BIN}"/{kube*,etcd} "$DIR/bin/"
    openssl req -x509 -newkey rsa:2048 -nodes -keyout "$DIR/api.key" -out "$DIR/api.crt" -subj /CN=api \
        -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:$NETWORK.1,IP:$SERVICES.1" 2>"$DIR/openssl.log"
    echo admin,admin,1,system:masters >"$DIR/tokens.csv"
    cat >"$ADMIN" <<EOF
apiVersion: v1
kind: Config
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: admin}}]
clusters: [{name: lab, cluster: {server: "https://$NETWORK.1:6443", certificate-authority: api.crt}}]
users: [{name: admin, user: {token: admin}}]
EOF
    start_desk
    start_host 1
    start_host 2
    mkdir "$DIR/system"
    cc -static -x c -o "$DIR/system/pause" - <<<'int pause(void); int main(void) { for (;;) pause(); }'
    cp "$KUBE_BIN/coredns" "$DIR/system/"
    tar -C "$DIR/system" -cf "$DIR/system.tar" .
    import_pod_images "$DIR/system.tar" /pause pause:1
    import_pod_images "$DIR/system.tar" /coredns coredns:1
    kubectl --namespace kube-system apply --filename "$HERE/dns.yaml"
}

start_control_plane() {
    local common=(--kubeconfig "$ADMIN" --leader-elect=false --secure-port 0)
    daemon 1 etcd --data-dir /run/etcd
    daemon 1 kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$NETWORK.1" --service-cluster-ip-range $SERVICES.0/24 \
        --tls-cert-file "$DIR/api.crt" --tls-private-key-file "$DIR/api.key" --token-auth-file "$DIR/tokens.csv" --authorization-mode RBAC \
        --kubelet-preferred-address-types InternalIP --service-account-issuer lab --service-account-key-file "$DIR/api.crt" \
        --service-account-signing-key-file "$DIR/api.key"
    wait_for kubectl get --raw /readyz
    daemon 1 kube-controller-manager "${common[@]}" --root-ca-file "$DIR/api.crt" --flex-volume-plugin-dir /run/volume-plugins
    daemon 1 kube-scheduler "${common[@]}"
}

start_node() {
    local home=$DIR/$1/home other=$((3 - $1))
    on "$1" bash "$BENCH/../../scope/testkit/scripts/kubernetes-node.sh"
    on "$1" ip route add $PODS.$other.0/24 via "$NETWORK.$other"
    [ "$1" != 1 ] || start_control_plane
    install -D /dev/stdin "$home/cni/pods.conflist" <<EOF
{"cniVersion": "1.0.0", "name": "lab", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$PODS.$1.0/24"}}]}
EOF
    cat >"$home/containerd.toml" <<EOF
version = 2
root = "$DIR/$1/lib"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:1"
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$home/cni"}
EOF
    # A kubelet with its own cgroups would remove those of the other node, and no registry could bring an image back.
    cat >"$home/kubelet.yaml" <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$SERVICES.10]
clusterDomain: cluster.local
cgroupRoot: /$CGROUP
cgroupsPerQOS: false
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: "0%"}
volumePluginDir: /run/volume-plugins
EOF
    daemon "$1" containerd --config containerd.toml
    wait_for on "$1" ctr version
    start_kubelet "$1"
    start_proxy "$1"
}

start_kubelet() { daemon "$1" kubelet --config kubelet.yaml --kubeconfig "$ADMIN" --node-ip "$NETWORK.$1" --node-labels "number=$1"; }

start_proxy() { daemon "$1" kube-proxy --kubeconfig "$ADMIN" --cluster-cidr $PODS.0.0/16 --conntrack-max-per-core 0 --oom-score-adj 0; }

# import_pod_images ARCHIVE PROGRAM IMAGE...: each image has the files of the archive, app.py, and its tag in /app/VERSION.
import_pod_images() (
    cd "$(mktemp --directory --tmpdir="$DIR")"
    ln "$1" base.tar
    base=$(sha256sum base.tar | cut -c -64)
    install -D "$HERE/app.py" app/app.py
    manifests=
    for image in "${@:3}"; do
        name=${image//[\/:]/-}
        echo "${image#*:}" >app/VERSION
        echo "$image" >app/IMAGE
        tar -cf "$name.tar" app
        cat >"$name.json" <<EOF
{"architecture": "$(dpkg --print-architecture)", "os": "linux",
 "config": {"Entrypoint": ["$2"], "Env": ["PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$base", "sha256:$(sha256sum "$name.tar" | cut -c -64)"]}}
EOF
        manifests+=",{\"Config\": \"$name.json\", \"RepoTags\": [\"$image\"], \"Layers\": [\"base.tar\", \"$name.tar\"]}"
    done
    echo "[${manifests#,}]" >manifest.json
    for node in 1 2; do
        tar -c -- *.json *.tar | on $node ctr --namespace k8s.io images import -
    done
)
