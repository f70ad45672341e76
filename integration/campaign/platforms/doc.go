// Package platforms runs the manual's commands where troupe is deployed. Its tests are behind the build tag
// "kubernetes"; README.md shows how `just platforms` runs them.
//
//   - TestDebian installs the package under systemd, and moves three members from Debian's etcd-server and back.
//   - TestFirstDay follows the steps that troupectl init and cert print, with the package under systemd.
//   - TestApply runs every task of troupectl apply over real sshd and sudo, under load, and kills it at each step.
//   - TestImage runs the image under podman.
//   - TestKubeadm founds clusters with troupe as their etcd. It kills each leader under load, also with
//     --etcd-servers-overrides, and brings back a deleted namespace.
//   - TestKubeadmFlood floods the API server with large ConfigMaps, while no renewal of a lease may fail.
//   - TestKubeadmMove takes three nodes from etcd to troupe, to a newer build and back, while a client writes.
//   - TestChart follows docs/kubernetes.md. It can also use a cluster that -platforms.kubeconfig names.
//
// The packages come from cmd/packaging/release. The newer build is that of the working tree. Only what the chosen tests
// need is prepared: see parts in needs_test.go.
//
// # Machines
//
// A machine is a Debian root under an overlay, with systemd as PID 1 of its own namespaces (see scripts/). The test
// first prepares all files, and then runs a copy of itself in new PID, mount and network namespaces. That copy
// has the machines' bridge, and no route out. However it ends, the kernel ends all machines with it, and the first
// process removes their disks and their cgroups, which are children of its own.
//
// The cgroup that holds all machines has four times the default CPU weight. Otherwise they would together get no more
// CPU time than one of the test's kubectl processes.
package platforms
