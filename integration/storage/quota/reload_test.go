//go:build slow

package quota

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"troupe/integration/harness"
)

func TestPrefixQuota_FollowsTheFileAtAHangup(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no such quotas")
	path := filepath.Join(t.TempDir(), "troupe.yaml")
	s := harness.New(t, harness.Options{NoFlags: true, Args: []string{"--config-file", path}})
	write := func(last string) {
		text := fmt.Appendf(nil, "data-dir: %s\nlisten-client-urls: %s\nadvertise-client-urls: %[2]s\n"+
			"listen-peer-urls: %s\n%s\n", s.Dir, s.URL, s.PeerURL, last)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("")
	s.Start(t)
	client := s.Client(t)
	expect := func(refused bool) error {
		_, err := client.Put(harness.Context(t, limit), "/a/key", strings.Repeat("v", 200))
		if refused != strings.Contains(fmt.Sprint(err), "prefix quota exceeded") {
			return errors.New(fmt.Sprint("the put gets ", err))
		}
		return nil
	}
	write("quota-prefix-bytes: /a/=100")
	s.Signal(syscall.SIGHUP)
	harness.Eventually(t, limit, "the new quota", func() error { return expect(true) })

	write("quota-prefix-byte: /a/=1GB")
	s.Signal(syscall.SIGHUP)
	if !s.Log().Wait(harness.Context(t, limit), "keeping the previous ones") {
		t.Fatal("the misspelling is not reported")
	}
	if err := expect(true); err != nil {
		t.Errorf("after a misspelling, %v", err)
	}

	write("quota-prefix-bytes: /a/=1GB")
	s.Signal(syscall.SIGHUP)
	harness.Eventually(t, limit, "the larger quota", func() error { return expect(false) })
}
