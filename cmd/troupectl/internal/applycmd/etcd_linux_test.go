package applycmd

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The test's two volumes are its temporary directory, which is $here, and one in /dev/shm, which is $there.
func TestFindPlace_FollowsTheDataIfTheVolumesHaveChanged(t *testing.T) {
	for name, c := range map[string]struct{ etcd, data, want string }{
		"etcd on troupe's volume":         {"$here/etcd", "$here/etcd", "$here/data"},
		"etcd on a volume of its own":     {"$there/etcd", "$there/etcd", "$there/etcd/troupe"},
		"after a move on that volume":     {"$there/etcd", "$there/etcd/troupe", "$there/etcd/troupe"},
		"etcd's directory was deleted":    {"$here/etcd/default", "$here/data", "$here/data"},
		"troupe's data is on a new disk":  {"$there/etcd", "$here/data", "distant yes $here/data"},
		"the volumes have become one now": {"$here/etcd", "$here/etcd/troupe", "$here/etcd/troupe"},
	} {
		here := t.TempDir()
		there, err := os.MkdirTemp("/dev/shm", "troupe-test-")
		if err != nil {
			t.Skip("there is no second volume:", err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(there) })
		expand := strings.NewReplacer("$here", here, "$there", there).Replace
		const script = `troupe_data=$1; fact() { printf '%s %s ' "$@"; }
			mkdir -p "$3/member/snap"; touch "$3/member/snap/db"; obstacles "$2"; printf %s "$to"`
		out, err := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", etcdFunctions+script, "test",
			here+"/data", expand(c.etcd), expand(c.data)).CombinedOutput()
		if err != nil || string(out) != expand(c.want) {
			t.Errorf("%s: got %q and %v, want %q", name, out, err, expand(c.want))
		}
	}
}
