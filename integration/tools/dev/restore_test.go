package dev_test

import (
	"testing"

	"troupe/integration/harness"
)

func TestDev_RestoresOnlyIntoAnEmptyDirectory(t *testing.T) {
	s, dir := harness.Start(t, harness.Options{}), t.TempDir()
	s.MustCtl(t, "put", "key", "saved")
	s.MustCtl(t, "snapshot", "save", dir+"/backup.db")
	c := newCluster(t)
	c.refuses(1, "no such file", "--restore", dir+"/missing.db")
	c.refuses(1, "is not empty", "--restore", dir+"/backup.db", "--data-dir", dir)
	c.start(binary(t), "--restore", dir+"/backup.db")
	c.awaitCtl(2, "saved", "get", "key")
}
