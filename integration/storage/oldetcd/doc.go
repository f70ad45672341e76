// Package oldetcd tests troupe on data directories and backups that etcd 3.4, 3.5 and 3.6 wrote.
//
// Each file in testdata holds the directories of one stopped cluster, a backup of it, and expected.json: what the
// cluster served before it stopped, with the hash and the verdict of etcd 3.7 on a copy. Peer URLs are Unix sockets
// beside the directories, so a stored cluster needs no fixed ports.
//
// record_test.go writes the files. It needs a directory with the programs etcd-3.4, etcdctl-3.4 (Debian 12's packages
// etcd-server and etcd-client, unpacked), etcd-3.5, etcd-3.6 and etcd-3.7 (builds of go.etcd.io/etcd/server/v3):
//
//	go test -tags slow,compat,long ./integration/storage/oldetcd -run Record -oldetcd.programs=DIR
package oldetcd
