//go:build compat

package continuousbackup

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"

	"troupe/cmd/s3test"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// serve makes the fake reachable at an address until stop is called.
func serve(t *testing.T, fake *s3test.Fake, address string) (stop func()) {
	var listener net.Listener
	// A child process of a parallel test may hold a copy of the last listener between its fork and its exec.
	harness.Eventually(t, clustertest.Timeout, "listen on "+address, func() (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	})
	server := &http.Server{Handler: fake}
	go func() { _ = server.Serve(listener) }()
	stop = func() { _ = server.Close() }
	t.Cleanup(stop)
	return stop
}

func TestOutage_HarmsNeitherTheMemberNorTheChain(t *testing.T) {
	t.Parallel()
	fake, address := s3test.NewFake(t), harness.FreeAddress(t)
	stop, bucket := serve(t, fake, address), s3test.Bucket{Endpoint: "http://" + address}
	b := newBackup(t, bucket.URL("cluster"), bucket.Env()...)
	c := clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(1, harness.Troupe), Env: b.env, Args: b.flags("--log-level=debug"),
	})
	m := c.Members[0]
	awaitBackedUp(t, c, put(t, m, "healthy"))
	write := func(prefix string) (revision int64) {
		for i := range 50 {
			revision = put(t, m, fmt.Sprint(prefix, i))
		}
		return revision
	}
	terminate := func() {
		m.Terminate(t)
		for _, secret := range []string{s3test.AccessKey, s3test.SecretKey} {
			if m.Log().Contains(secret) {
				t.Errorf("the log holds %q:\n%s", secret, m.Log().Tail(40))
			}
		}
	}

	fake.Set(s3test.Behavior{Fault: s3test.Stall})
	put(t, m, "stalls")
	harness.Eventually(t, clustertest.Timeout, "a request stalls", func() error {
		if _, faults := fake.Counts(); faults == 0 {
			return errors.New("none has arrived")
		}
		return nil
	})
	write("stalled/")
	terminate()

	stop()
	m.Start(t)
	write("absent/")
	awaitMetric(t, c, "troupe_archive_failing", 1)
	terminate()

	// The refusal of a key repeats the request's credentials.
	fake.Set(s3test.Behavior{AccessKey: "ANOTHERKEY"})
	serve(t, fake, address)
	m.Start(t)
	revision := write("refused/")
	if !m.Log().Wait(harness.Context(t, clustertest.Timeout), "InvalidAccessKeyId") {
		t.Error("the log does not say why the backup fails")
	}

	fake.Set(s3test.Behavior{})
	awaitBackedUp(t, c, revision)
	want := observe(t, m)
	terminate()
	b.unbrokenChains(t, 1)
	b.run(t, "verify")
	restoreForEtcd(t, b, want, false)
}
