package setupcmd

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
)

func TestCommands_SayWhatToDo(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("ETCDCTL_DISCOVERY_SRV", "not a domain") // a lookup would fail before it is sent
	for _, c := range []struct {
		arguments string
		status    int
		want      string
	}{
		{"cert list", 1, "pass --dir"},
		{"init a=h --days 0", 1, "--days must be"},
		{"init a=fd00::1", 0, "scp troupe-cluster/members/a/* '[fd00::1]:troupe-files'"},
		{"init a=h", 1, "nothing was changed"},
		{"cert member b=h", 0, "Warning: 2 members are an even number"},
		{"cert member c=10.0.0.3", 0, "Warning: c has no address from which to call a"},
		{"cert member d=h:3379", 0, "Warning: several members are on one machine"},
		{"cert client app --days 30", 0, "30 days left"},
		{"cert renew app", 0, "Step 1. Replace every copy of troupe-cluster/clients/app/client.crt"},
		{"cert renew c --add-address fd00::3", 0, "Step 2. On c: "},
		{"cert renew c", 0, "-t /etc/troupe troupe-files/server.crt troupe-files/peer.crt &&"},
		{"cert renew c", 0, "ssh 10.0.0.3 mkdir -pm 700 troupe-files </dev/null && scp "},
		{"cert revoke b", 0, "Step 3. On a, c, d: "},
		{"cert list", 0, "revoked"},
		{"cert list -w json", 0, `{"name":"app","kind":"client","serial":"`},
		{"init a=h --dir again", 0, "--backup=numbered troupe-files/* &&"},
		{"init a=h --dir a$b", 0, `"troupectl cert renew --dir 'a$b'"`},
	} {
		var out strings.Builder
		root := &cobra.Command{Use: "troupectl"}
		root.SetOut(&out)
		root.SetErr(&out)
		root.SetArgs(strings.Fields(c.arguments))
		e := cli.New(root)
		root.AddCommand(Init(e), Cert(e))
		if status := e.Execute(t.Context(), root); status != c.status || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: want %d and %q, got %d:\n%s", c.arguments, c.status, c.want, status, &out)
		}
	}
}

func TestKeyWarnings_NameALostKey(t *testing.T) {
	cluster := clusterdir.Cluster{Members: []clusterdir.Member{{Name: "a", Host: "h"}}}
	d, err := clusterdir.Create(t.TempDir(), cluster, time.Now(), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if got := keyWarnings(d, d.Held()); len(got) > 0 {
		t.Errorf("all keys are there: %q", got)
	}
	if err := os.RemoveAll(d.ClientFolder(clusterdir.Root)); err != nil {
		t.Fatal(err)
	}
	if got := keyWarnings(d, d.Held()); len(got) != 1 || !strings.Contains(got[0], "cert revoke root") {
		t.Errorf("root's key is gone: %q", got)
	}
}
