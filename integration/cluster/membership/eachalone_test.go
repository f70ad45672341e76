//go:build slow

package membership

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

func TestMembersThatWereEachRestoredAloneDoNotAllServe(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd runs three clusters")
	t.Parallel()
	troupectl := func(args ...string) {
		t.Helper()
		if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
			t.Fatalf("%v: %+v", args, out)
		}
	}
	file := filepath.Join(t.TempDir(), "backup.db")
	source := harness.Start(t, harness.Options{})
	troupectl("put", "a", "b", "--endpoints", source.URL)
	troupectl("snapshot", "save", file, "--endpoints", source.URL)
	var servers []*harness.Server
	var list []string
	for i := range 3 {
		dir := filepath.Join(t.TempDir(), "data")
		troupectl("snapshot", "restore", file, "--data-dir", dir)
		servers = append(servers, harness.New(t, harness.Options{Dir: dir}))
		list = append(list, fmt.Sprintf("m%d=%s", i, servers[i].PeerURL))
	}
	for i, s := range servers {
		s.SetArgs("--name", fmt.Sprint("m", i), "--initial-cluster", strings.Join(list, ","))
	}
	servers[1].Start(t)
	for _, s := range []*harness.Server{servers[0], servers[2]} {
		if err := s.Launch(); err != nil {
			t.Fatal(err)
		}
		if !s.Log().Wait(harness.Context(t, time.Minute), "runs as a cluster of its own") {
			t.Fatalf("a second cluster of one is not refused:\n%s", s.Log().Ending())
		}
	}
	servers[0].SetArgs("--name", "m0", "--initial-cluster", list[0])
	servers[0].Start(t)
	servers[1].Kill(t)
	servers[1].Start(t) // it has served the key
}

func TestOfTwoClustersOfOneTheOneWithKeysStarts(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd runs both")
	t.Parallel()
	holder, empty := harness.New(t, harness.Options{}), harness.New(t, harness.Options{})
	for name, s := range map[string]*harness.Server{"m1": holder, "m2": empty} {
		s.SetArgs("--name="+name, "--initial-cluster="+name+"="+s.PeerURL)
		s.Start(t)
	}
	list := "--initial-cluster=m1=" + holder.PeerURL + ",m2=" + empty.PeerURL
	put := []string{"put", "a", "b", "--endpoints", holder.URL}
	if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: put}); out.Code != 0 {
		t.Fatalf("%+v", out)
	}
	holder.Kill(t)
	holder.SetArgs("--name=m1", list)
	holder.Start(t)

	empty.Terminate(t)
	empty.SetArgs("--name=m2", list)
	if err := empty.Launch(); err != nil {
		t.Fatal(err)
	}
	if !empty.Log().Wait(harness.Context(t, time.Minute), "runs as a cluster of its own") {
		t.Fatalf("the empty one is not refused:\n%s", empty.Log().Ending())
	}
}

func TestAMemberThatHasRunAloneMayGrowButNotJoin(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd stays a cluster of its own")
	t.Parallel()
	tried, other := harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})
	tried.Terminate(t)
	tried.SetArgs("--name=m1", "--initial-cluster-state=existing",
		"--initial-cluster=m1="+tried.PeerURL+",m2="+other.PeerURL)
	if err := tried.Launch(); err != nil {
		t.Fatal(err)
	}
	if !tried.Log().Wait(harness.Context(t, time.Minute), "that this machine has run alone") {
		t.Fatalf("it is not refused beside a cluster:\n%s", tried.Log().Ending())
	}
	tried.Kill(t)
	other.Kill(t)
	tried.Start(t)
}
