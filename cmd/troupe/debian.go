package main

import (
	"os"
	"path/filepath"
	"strings"
)

// warnOfPurge warns of directories that `apt purge etcd-server` would delete. root is "/" outside tests.
func warnOfPurge(o *options, root string) {
	// The script that deletes them stays after `apt remove`.
	if _, err := os.Stat(filepath.Join(root, "var/lib/dpkg/info/etcd-server.postrm")); err != nil {
		return
	}
	purged := realPath(filepath.Join(root, "var/lib/etcd")) + "/"
	for _, dir := range []string{o.dataDir(), o.node.WALDir} {
		if dir != "" && strings.HasPrefix(realPath(dir)+"/", purged) {
			o.warn("purging the package etcd-server will delete %s: move it out of /var/lib/etcd first, as "+
				"docs/migrating.md shows", dir)
		}
	}
}

// realPath makes path absolute, and resolves its links if it exists.
func realPath(path string) string {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return path
	}
	resolved, err := filepath.EvalSymlinks(absolute)
	if err != nil {
		return absolute
	}
	return resolved
}
