//go:build slow

package continuousbackup

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func ctl(t *testing.T, endpoints string, args ...string) (output string, code int) {
	out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t),
		Args: append([]string{"--endpoints", endpoints, "--command-timeout=1m"}, args...)})
	return out.Stdout + out.Stderr, out.Code
}

func TestBase_IsTakenForRootAndStaysEncryptedOnAMemberWithoutKeys(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	b, auditLog := newBackup(t, t.TempDir()), filepath.Join(t.TempDir(), "audit.log")
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), Args: quick})
	m, root := c.Members[0], "--user=root:"+clustertest.RootPassword
	restart := func(args ...string) {
		m.Terminate(t)
		m.SetArgs(args...)
		m.Start(t)
	}
	refused := func(want string, args ...string) {
		t.Helper()
		if out, code := ctl(t, m.URL, args...); code == 0 || !strings.Contains(out, want) {
			t.Errorf("troupectl %q exits with %d, and lacks %q:\n%s", args, code, want, out)
		}
	}
	refused("has no --backup-url", "backup", "base")

	restart(b.flags("--audit-log", auditLog)...)
	c.EnableAuth(t)
	revision := put(t, m, "key")
	response, err := http.Post(m.URL+"/backup/base", "", nil)
	if must(t, err); response.Body.Close() != nil || response.StatusCode != http.StatusUnauthorized {
		t.Errorf("an anonymous request gets %s", response.Status)
	}
	refused("root role", "backup", "base")
	var base struct{ Revision int64 }
	out, code := ctl(t, m.URL, root, "backup", "base", "-wjson")
	if code != 0 || json.Unmarshal([]byte(out), &base) != nil || base.Revision != revision {
		t.Fatalf("want a base of revision %d: %s", revision, out)
	}
	if bases := b.unbrokenChains(t, 1)[0].Spans[0].Bases; bases[len(bases)-1].Revision != revision {
		t.Errorf("the archive has the bases %v", bases)
	}

	restart(slices.Concat(quick, []string{"--backup-url", b.url})...)
	awaitOn(t, m, "troupe_setting_overridden", 1)
	harness.Eventually(t, clustertest.Timeout, "a base", func() error {
		if out, code := ctl(t, m.URL, root, "backup", "base"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
	b.unbrokenChains(t, 1)
	if list := b.run(t, "list", "-wjson"); !strings.Contains(list, `"encryption":"yes"`) {
		t.Errorf("not all of the backup is encrypted: %s", list)
	}
	refused("earlier keys stay in force", root, "doctor", "--sample=10ms")
	audited, err := os.ReadFile(auditLog)
	if must(t, err); !strings.Contains(string(audited), `"kind":"maintenance","user":"root"`) {
		t.Errorf("the audit log lacks the base:\n%s", audited)
	}
}
