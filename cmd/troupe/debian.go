package main

import (
	"os"
	"path/filepath"
	"strings"

	"troupe/cmd/internal/realpath"
)

// warnOfPurge warns of directories that `apt purge etcd-server` would delete. root is "/" outside tests.
func warnOfPurge(o *options, root string) {
	// The package's postrm script deletes the directories on a purge. It stays installed after `apt remove`.
	if _, err := os.Stat(filepath.Join(root, "var/lib/dpkg/info/etcd-server.postrm")); err != nil {
		return
	}
	purged := realpath.Of(filepath.Join(root, "var/lib/etcd")) + "/"
	for _, dir := range []string{o.dataDir(), o.node.WALDir} {
		if dir != "" && strings.HasPrefix(realpath.Of(dir)+"/", purged) {
			o.warn("purging the package etcd-server will delete %s: move it out of /var/lib/etcd first, as "+
				"docs/migrating.md shows", dir)
		}
	}
}
