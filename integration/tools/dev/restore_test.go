//go:build slow

package dev_test

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestDev_RestoresOnlyIntoAnEmptyDirectory(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s, dir := harness.Start(t, harness.Options{}), t.TempDir()
	for _, args := range [][]string{{"put", "key", "saved"}, {"snapshot", "save", dir + "/backup.db"}} {
		args = append(args, "--endpoints", s.URL, "--dial-timeout=1m", "--command-timeout=1m")
		if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
			t.Fatalf("troupectl %q: %+v", args, out)
		}
	}
	c := newCluster(t)
	c.refuses(1, "no such file", "--restore", dir+"/missing.db")
	c.refuses(1, "is not empty", "--restore", dir+"/backup.db", "--data-dir", dir)
	c.start(binary(t), "--restore", dir+"/backup.db")
	c.awaitCtl(2, "saved", "get", "key")
}

func TestDev_ReadsACopyWhoseRootHasNoPassword(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	for _, args := range []string{"put key saved", "user add root --no-password", "auth enable"} {
		args := strings.Fields(args + " --dial-timeout=1m --command-timeout=1m --endpoints " + s.URL)
		if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
			t.Fatalf("troupectl %q: %+v", args, out)
		}
	}
	s.Kill(t)
	locked := newCluster(t)
	locked.refuses(2, "--no-auth needs --restore", "--no-auth")
	locked.start(binary(t), "--restore", s.Dir)
	locked.await("Authentication is on.*--no-auth")
	c := newCluster(t)
	c.start(binary(t), "--restore", s.Dir, "--no-auth")
	c.awaitCtl(2, "saved", "get", "key")
}
