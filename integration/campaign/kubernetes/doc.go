// Package kubernetes runs a kubeadm control plane on troupe. The test is behind the build tag "kubernetes":
//
//	just kubernetes
//	just kubernetes objects=300
//
// kubeadm writes the certificates and static pod manifests of three nodes, and itself adds and promotes the second
// and third member. The test plays the kubelet: it runs each manifest's command unchanged, with troupe as etcd, and
// calls its probes. kubectl then creates, pages and watches objects through a kube-apiserver while each member in turn
// is killed as the leader.
//
// A second test gives some resource types a cluster of their own, with --etcd-servers-overrides. It kills that
// cluster's leaders under the same load, and checks where each type is stored and that both clusters are compacted.
//
// A third test adds kube-controller-manager, deletes a namespace, and gets it back with the commands in
// docs/point-in-time-restore.md.
//
// A fourth test floods the API server with large ConfigMaps. No renewal of a node lease may fail, troupectl top and
// /debug/clients must name the prefix first, and once its quota is reached other objects must still be written.
//
// A fifth test, which `just chart` runs, follows docs/kubernetes.md with Helm and the real StatefulSet and disruption
// controllers. It plays the scheduler, the kubelets, the client Service and cert-manager. Each pod gets a new address,
// which the others learn through a DNS cache of 30 s. A sixth upgrades the released chart there in both ways.
//
// A sixth test lets kubeadm build the cluster of etcd 3.5. It swaps each member to troupe, and then back, with the
// manifests unchanged, while the API server creates and watches objects.
//
// The test runs in its own user, PID, mount and network namespaces, with no route out. Each node has its own network
// stack, /etc and /var/lib, so nothing reads or writes the machine's /etc/kubernetes. It needs Linux with user
// namespaces, unshare, nsenter, ip, curl and openssl. kubeadm, kube-apiserver, kube-controller-manager, kubectl and
// helm come from PATH; if one is missing, micromamba installs it from conda-forge into the user's cache directory.
package kubernetes
