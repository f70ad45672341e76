package discovery

import (
	"os"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	sizeKey = "/_etcd/registry/token/_config/size"
	waiting = "waiting for peers from discovery service"
)

// flags returns the flags for discovery through the endpoint. They clear the harness's --initial-cluster.
func flags(endpoint string, more ...string) []string {
	return append([]string{"--initial-cluster=", "--discovery-token=token", "--discovery-endpoints", endpoint}, more...)
}

func launch(t *testing.T, args []string) *harness.Server {
	t.Helper()
	s := harness.New(t, harness.Options{Args: args})
	if err := s.Launch(); err != nil {
		t.Fatal(err)
	}
	return s
}

func waitLog(t *testing.T, s *harness.Server, text string) {
	t.Helper()
	if !s.Log().Wait(harness.Context(t, clustertest.Timeout), text) {
		t.Fatalf("the log lacks %q:\n%s", text, s.Log().Ending())
	}
}

// wantRefusal requires a member to exit with the reason before it has created its data directory.
func wantRefusal(t *testing.T, args []string, reason string) *harness.Server {
	t.Helper()
	s := launch(t, args)
	waitLog(t, s, reason)
	if code := s.ExitCode(t); code != 1 {
		t.Errorf("%s: exit code %d", reason, code)
	}
	if files, _ := os.ReadDir(s.Dir); len(files) > 0 {
		t.Errorf("%s: the member created %v", reason, files)
	}
	return s
}

func TestTroupeAndEtcdFindEachOther(t *testing.T) {
	t.Parallel()
	service := harness.Start(t, harness.Options{})
	service.MustCtl(t, "put", sizeKey, "3")
	service.MustCtl(t, "put", "/_etcd/registry/token/members/0", "not a registration")
	c := clustertest.New(t, clustertest.Options{
		Kinds: []harness.Kind{harness.Troupe, harness.Etcd, harness.Troupe}, Args: flags(service.URL),
	})
	c.Members[0].Launch(t)
	waitLog(t, c.Members[0].Server, waiting)
	c.Start(t)
	c.AdvanceLog(t, 1)
	c.Converge(t)

	// A member with a WAL does not need the service.
	service.Kill(t)
	c.Members[0].Terminate(t)
	c.Start(t)
	c.Converge(t)
}

func TestWaitingSurvivesRestarts(t *testing.T) {
	harness.TroupeOnly(t, "the test reads troupe's log")
	t.Parallel()
	service := harness.Start(t, harness.Options{})
	service.MustCtl(t, "put", sizeKey, "2")
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(2, harness.Troupe), Args: flags(service.URL)})
	first := c.Members[0]
	first.Launch(t)
	waitLog(t, first.Server, waiting)
	first.Terminate(t)

	service.Kill(t)
	first.SetArgs("--discovery-request-timeout=2s")
	first.Launch(t)
	waitLog(t, first.Server, "request to the discovery service failed; retrying")
	service.Start(t)
	waitLog(t, first.Server, waiting)

	service.Kill(t)
	service.Start(t)
	c.Start(t)
	c.Converge(t)
}

func TestRefusedMembersDoNotRegister(t *testing.T) {
	harness.TroupeOnly(t, "etcd creates its database first")
	t.Parallel()
	service := harness.Start(t, harness.Options{})
	wantRefusal(t, flags(service.URL), "discovery: size key not found")
	service.MustCtl(t, "put", sizeKey, "0")
	wantRefusal(t, flags(service.URL), "discovery: size key is bad")

	service.MustCtl(t, "put", sizeKey, "1")
	harness.Start(t, harness.Options{Args: flags(service.URL, "--name=first")})
	registrations := func() string { return service.MustCtl(t, "get", "--prefix", "/_etcd/registry/token/members") }
	before := registrations()
	wantRefusal(t, flags(service.URL), "discovery: cluster is full")

	service.MustCtl(t, "put", sizeKey, "2")
	for flag, reason := range map[string]string{
		"--name=first":                     "discovery: found duplicate name",
		"--name=a,b":                       "must not contain",
		"--initial-cluster-state=existing": "discovery URL should not be set when joining",
		"--discovery-user=root":            "both --discovery-user and --discovery-password",
		"--discovery-cacert=missing.pem":   "open missing.pem",
	} {
		wantRefusal(t, flags(service.URL, flag), reason)
	}
	if after := registrations(); after != before {
		t.Errorf("the registrations changed from\n%s\nto\n%s", before, after)
	}
}
