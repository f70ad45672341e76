//go:build slow

package discovery

import (
	"fmt"
	"os"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	sizeKey = "/_etcd/registry/token/_config/size"
	waiting = "waiting for peers from discovery service"
)

func TestMain(m *testing.M) { harness.Main(m) }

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

func setSize(t *testing.T, service *harness.Server, size string) {
	t.Helper()
	if _, err := service.Client(t).Put(harness.Context(t, clustertest.Timeout), sizeKey, size); err != nil {
		t.Fatal(err)
	}
}

// registrations returns the registered members as text. There must be at least one.
func registrations(t *testing.T, service *harness.Server) string {
	t.Helper()
	r, err := service.Client(t).Get(harness.Context(t, clustertest.Timeout), "/_etcd/registry/token/members",
		clientv3.WithPrefix())
	if err != nil || len(r.Kvs) == 0 {
		t.Fatalf("read the registrations: %v, %v", r, err)
	}
	return fmt.Sprint(r.Kvs)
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

func TestWaitingSurvivesRestarts(t *testing.T) {
	harness.TroupeOnly(t, "the test reads troupe's log")
	t.Parallel()
	service := harness.Start(t, harness.Options{})
	setSize(t, service, "2")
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
	setSize(t, service, "0")
	wantRefusal(t, flags(service.URL), "discovery: size key is bad")

	setSize(t, service, "1")
	harness.Start(t, harness.Options{Args: flags(service.URL, "--name=first")})
	before := registrations(t, service)
	wantRefusal(t, flags(service.URL), "discovery: cluster is full")

	setSize(t, service, "2")
	for flag, reason := range map[string]string{
		"--name=first":                     "discovery: found duplicate name",
		"--name=a,b":                       "must not contain",
		"--initial-cluster-state=existing": "discovery URL should not be set when joining",
		"--discovery-user=root":            "both --discovery-user and --discovery-password",
		"--discovery-cacert=missing.pem":   "open missing.pem",
	} {
		wantRefusal(t, flags(service.URL, flag), reason)
	}
	if after := registrations(t, service); after != before {
		t.Errorf("the registrations changed from\n%s\nto\n%s", before, after)
	}
}
