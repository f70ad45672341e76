package main

import (
	"errors"
	"os"
	"testing"

	"troupe/cmd/internal/realpath"
)

func TestWarnsOfDataThatAPurgeWouldDelete(t *testing.T) {
	root := realpath.Of(t.TempDir())
	warns := func(flag, dir string) bool {
		o, err := parse([]string{flag, root + dir}, nil)
		if err != nil {
			t.Fatal(err)
		}
		o.warnings = nil
		warnOfPurge(o, root)
		return len(o.warnings) > 0
	}
	if warns("--data-dir", "/var/lib/etcd") {
		t.Error("a warning without the package")
	}
	err := errors.Join(os.MkdirAll(root+"/var/lib/dpkg/info", 0o700), os.MkdirAll(root+"/var/lib/etcd/default", 0o700),
		os.WriteFile(root+"/var/lib/dpkg/info/etcd-server.postrm", nil, 0o600),
		os.Symlink("var/lib/etcd/default", root+"/link"))
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{
		"/var/lib/etcd": true, "/var/lib/etcd/new": true, "/link": true, "/var/lib/etcd2": false, "/var/lib/troupe": false,
	} {
		if warns("--data-dir", dir) != want || warns("--wal-dir", dir) != want {
			t.Errorf("%s: want %t", dir, want)
		}
	}
}
