# Runs a Kubernetes node from the files in $1. Needs its own namespaces for network, mounts and processes.
# $2 is the node's address, and $3 the network of the Services.
set -eu
cd "$1"
hostname localhost # the API server then finds the kubelet, which has no login, on the loopback address
for folder in /run /var/log /var/lib; do mount -t tmpfs none $folder; done
# The kubelet would change these settings for the whole machine, so it gets copies.
for folder in vm kernel; do mount --bind -o ro /proc/sys/$folder /proc/sys/$folder; done
for setting in vm/overcommit_memory kernel/panic kernel/panic_on_oops; do
    cp /proc/sys/$setting .
    mount --bind "${setting#*/}" /proc/sys/$setting
done
mount --make-rshared /
ip route add default dev eth0

start() { "$@" >"$1.log" 2>&1 & }
start etcd --data-dir /run/etcd
start containerd --config containerd.toml
openssl genrsa -out accounts.key
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir . --token-auth-file tokens.csv \
    --advertise-address "$2" --service-cluster-ip-range "$3" --service-account-issuer https://localhost \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
until kubectl get --raw /readyz; do sleep 2; done
ctr --namespace k8s.io images import images.tar
rm images.tar
start kube-controller-manager --kubeconfig config --leader-elect=false --flex-volume-plugin-dir plugins
start kube-scheduler --kubeconfig config --leader-elect=false
start kubelet --kubeconfig config --config kubelet.yaml --node-ip "$2"
start kube-proxy --kubeconfig config --iptables-localhost-nodeports=false --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
until kubectl get serviceaccount/default && kubectl wait --for condition=Ready node/localhost; do sleep 2; done
echo "The node is ready."
wait
