package setupcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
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
		{"init --from-etcd https://h:2379", 1, "without a scheme or a port"},
		{"init --from-etcd=", 1, "one member's host"},
		{"init --from-etcd h a=h", 1, "takes one host"},
		{"init --from-etcd h --backup-url /mnt", 1, "after the move"},
		{"init a=h --days 0", 1, "--days must be"},
		{"init a=fd00::1", 0, "scp troupe-cluster/members/a/* '[fd00::1]:troupe-files-a'"},
		{"init a=h", 1, "nothing was changed"},
		{"cert member b=h", 0, "Warning: 2 members are an even number"},
		{"cert member c=10.0.0.3", 0, "Warning: c has no address from which to call a"},
		{"cert member d=h:3379", 0, "Warning: several members are on one machine"},
		{"cert client app --days 30", 0, "30 days left"},
		{"cert renew app", 0, "Step 1. Replace every copy of troupe-cluster/clients/app/client.crt"},
		{"cert renew c --add-address fd00::3", 0, "Step 2. On c: "},
		{"cert renew c", 0, "-t /etc/troupe troupe-files-c/server.crt troupe-files-c/peer.crt &&"},
		{"cert renew c", 0, "ssh 10.0.0.3 mkdir -pm 700 troupe-files-c </dev/null && scp "},
		{"cert revoke b", 0, "Step 6. On d: "},
		{"cert revoke b", 0, "troupe-files-d/client-der.crl troupe-files-d/peer-der.crl &&"},
		{"cert member e=e", 0, "On a, c, d: List the present members in initial-cluster"},
		{"cert client web", 0, "A JSON client such as Patroni must also log in"},
		{"cert client root --no-user", 1, "choose another"},
		{"cert client proxy --no-user", 0, "troupectl user add proxy\n"},
		{"cert client proxy", 1, "already has"},
		{"cert renew proxy -w json", 0, `"no_user":true`},
		{"cert list", 0, "no-user"},
		{"cert revoke proxy", 0, `"troupectl cert client proxy --no-user"`},
		{"init a=h --dir short --days 30", 0, "also in short/steps.txt"},
		{"cert client app --dir short --days 365", 0, "365 days left"},
		{"cert renew app --dir short", 0, " 30 days left"},
		{"cert member b=i --dir short", 0, " 30 days left"},
		{"cert client web --dir short", 0, " 30 days left"},
		{"cert list", 0, "revoked"},
		{"cert list -w json", 0, `{"name":"app","kind":"client","serial":"`},
		{"init a=h --dir again", 0, "--backup=numbered troupe-files-a/* &&"},
		{"init a=h --dir offer", 0, "\n\"troupectl apply --package FILE.deb --dir offer\" brings this to the hosts"},
		{"cert renew --dir offer -w json", 0, `"apply":"troupectl apply --dir offer"`},
		{"cert member b=i b=j --dir offer", 1, "two members have the name b"},
		{"cert member b=i c=j --dir offer", 0, "other members than a, b, copy"},
		{"cert revoke b typo --dir offer", 1, `is named "typo"`},
		{"cert revoke a b c --dir offer", 1, "would leave no member"},
		{"cert list --dir offer -w json", 0, `{"name":"b","kind":"peer","serial":"`},
		{"init a=h --dir a$b", 0, `"troupectl cert renew --dir 'a$b'"`},
	} {
		if status, out := execute(t, strings.Fields(c.arguments)...); status != c.status || !strings.Contains(out, c.want) {
			t.Errorf("%s: want %d and %q, got %d:\n%s", c.arguments, c.status, c.want, status, out)
		}
	}
	saved, err := os.ReadFile("short/steps.txt")
	if err != nil || !strings.Contains(string(saved), "\n    troupectl auth enable\n") {
		t.Errorf("the saved steps are %q: %v", saved, err)
	}
}

func TestKeyWarnings_NameALostKey(t *testing.T) {
	cluster := clusterdir.Cluster{Members: []clusterdir.Member{{Name: "a", Host: "h"}}}
	d, err := clusterdir.Create(t.TempDir(), cluster, clusterdir.Setup{}, time.Now(), 1)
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

// followSteps runs the edits on this machine, and returns all commands with the hosts on which they run.
func followSteps(t *testing.T, arguments string) (all string) {
	var r result
	if err := json.Unmarshal([]byte(strings.Split(succeed(t, arguments+" -w json"), "\n")[0]), &r); err != nil {
		t.Fatal(err)
	}
	for _, s := range r.Steps {
		for _, command := range s.Commands {
			all += fmt.Sprintln(s.On, command)
			if !strings.HasPrefix(command, "sed ") {
				continue
			}
			if out, err := exec.Command("sh", "-ec", command).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", command, err, out)
			}
		}
	}
	return all
}

func TestMemberSteps_KeepEveryListUpToDate(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=a")
	for _, c := range []struct{ arguments, hosts, list string }{
		{"cert member b=b", "[a]", "a=https://a:2380,b=https://b:2380"},
		{"cert member c=fd00::1", "[a b]", "a=https://a:2380,b=https://b:2380,c=https://[fd00::1]:2380"},
		{"cert revoke b", "[a c]", "a=https://a:2380,c=https://[fd00::1]:2380"},
	} {
		line := `initial-cluster: "` + c.list + `"`
		expect(t, followSteps(t, c.arguments), c.hosts+" sudo sed -i 's|^initial-cluster: .*=.*|"+line)
		expect(t, read(t, "troupe-cluster/members/a/troupe.yaml"), "\n"+line+"\n", "\ninitial-cluster-state: existing\n")
	}
	if err := os.RemoveAll("troupe-cluster/members/a"); err != nil {
		t.Fatal(err)
	}
	expect(t, followSteps(t, "cert member d=d"), "[a c] sudo sed ")
}

func TestRemovalSteps_StopOnlyAServiceOfItsOwnThatTheQuorumCanSpare(t *testing.T) {
	for _, c := range []struct {
		members, order string
		stops          bool
	}{
		{"a=a b=b c=fd00::3", `(?s)ssh '?fd00::3'? sudo systemctl disable --now troupe .*member remove c`, true},
		{"a=a c=c", `(?s)move-leader a.*member remove c`, false},
		{"a=a b=h c=h:3379", `member remove c`, false},
		{"--local a=127.0.0.1 b=127.0.0.2 c=127.0.0.3", `member remove c`, false},
	} {
		t.Chdir(t.TempDir())
		succeed(t, "init "+c.members)
		got := followSteps(t, "cert revoke c")
		if !regexp.MustCompile(c.order).MatchString(got) || strings.Contains(got, "systemctl") != c.stops {
			t.Errorf("%s: want %s, and a stop: %t, got:\n%s", c.members, c.order, c.stops, got)
		}
	}
}

// The stand-in for ssh fails, and would swallow the later commands if it were given them.
func TestRemovalSteps_StopOnlyAmongHealthyVotersAndAlwaysRemove(t *testing.T) {
	const standIns = `ssh() { cat >/dev/null; echo "ssh $*"; return 255; }
troupectl() { case $2 in health) return $HEALTH;; list) printf %s "$LIST";; remove) echo "$*";; esac; }
`
	const voter = "1, started, c, https://h:2380, https://h:2379, false\n"
	t.Chdir(t.TempDir())
	succeed(t, "init a=a b=b c=h")
	script := standIns
	for line := range strings.Lines(followSteps(t, "cert revoke c")) {
		if script += strings.TrimPrefix(line, "[] "); strings.Contains(line, "member remove") {
			break
		}
	}
	for name, c := range map[string]struct{ health, list, want string }{
		"all healthy":       {"0", voter + voter + voter, "ssh h sudo systemctl disable --now troupe\n"},
		"one is down":       {"1", voter + voter + voter, ""},
		"removed before":    {"0", strings.Repeat("2, started, b, https://b:2380, https://b:2379, false\n", 3), ""},
		"only two":          {"0", voter + voter, ""},
		"no list":           {"0", "", ""},
		"a learner":         {"0", voter + voter + "2, started, b, https://b:2380, https://b:2379, true\n", ""},
		"a late founder":    {"0", voter + voter + "2, started, b, https://b:2380, , false\n", ""},
		"an unstarted join": {"0", "2, unstarted, , https://d:2380, , false\n" + voter + voter + voter, ""},
	} {
		shell := exec.Command("sh", "-e")
		shell.Stdin = strings.NewReader(script)
		shell.Env = append(os.Environ(), "HEALTH="+c.health, "LIST="+c.list)
		if out, err := shell.CombinedOutput(); err != nil || string(out) != c.want+"member remove c\n" {
			t.Errorf("%s: got %q, %v", name, out, err)
		}
	}
}

// The folders have the whole list, which would cut off a member that is still to be removed.
func TestRemovalSteps_DeliverTheListsAfterTheLastRemoval(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=a b=b c=c")
	succeed(t, "cert client app")
	got := followSteps(t, "cert revoke app b c")
	if before, after, _ := strings.Cut(got, "member remove c"); strings.Contains(before, ".crl") ||
		!strings.Contains(before, "member remove b") || !strings.Contains(after, "client.crl") {
		t.Error(got)
	}
}

func TestVariables_LeaveNoBackupOfAnotherCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=a --dir with --backup-url /backup")
	succeed(t, "init a=a --dir without")
	succeed(t, "init a=a --dir earlier")
	if err := os.WriteFile("earlier/admin.env", []byte("export TROUPECTL_BACKUP_URL=/own\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	succeed(t, "cert list --dir earlier")
	for dir, want := range map[string]string{"without": "\n", "earlier": "/own\n"} {
		out, err := exec.Command("sh", "-ec",
			". with/admin.env; . $0/admin.env; echo $TROUPECTL_BACKUP_URL$TROUPECTL_BACKUP_IDENTITY_FILE", dir).Output()
		if err != nil || string(out) != want {
			t.Errorf("%s: got %q, %v", dir, out, err)
		}
	}
}

func TestCertList_LeavesTheVariablesInTheirFile(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=a --dir d")
	write(t, "shared.env", "export A=1\n")
	err := errors.Join(os.Chmod("shared.env", 0o640), os.Remove("d/admin.env"), os.Symlink("../shared.env", "d/admin.env"))
	before, missing := os.Stat("d/admin.env")
	if err != nil || missing != nil {
		t.Fatal(err, missing)
	}
	succeed(t, "cert list --dir d")
	if after, err := os.Stat("d/admin.env"); err != nil || !os.SameFile(before, after) || after.Mode() != before.Mode() {
		t.Errorf("the file was replaced, and so has the owner of whoever ran the command: %v", err)
	}
	expect(t, read(t, "shared.env"), "unset TROUPECTL_BACKUP_URL", "\nexport A=1\n")
}

func TestBootstrapSteps_LeaveNoMemberThatBootstraps(t *testing.T) {
	members := []clusterdir.Member{{Name: "a", Host: "a"}, {Name: "b", Host: "b"}, {Name: "c", Host: "c"}}
	for _, local := range []bool{true, false} {
		d, err := clusterdir.Create(t.TempDir()+"/my cluster", clusterdir.Cluster{Members: members, Local: local},
			clusterdir.Setup{}, time.Now(), 1)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		var hosts []string
		steps, err := byHand(d, beforeBootstrap(d))
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range steps {
			switch script := strings.Join(s.Commands, "\n"); {
			case strings.HasPrefix(script, "sudo sed "):
				hosts = s.On
			case strings.HasPrefix(script, "sed "):
				if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
					t.Fatalf("%s: %v\n%s", script, err, out)
				}
			}
		}
		if !local && !slices.Equal(hosts, names(members)) || local && hosts != nil {
			t.Errorf("local: %t, but the files are edited on the hosts %q", local, hosts)
		}
		for _, m := range members {
			text, err := os.ReadFile(d.Config(m))
			if !strings.Contains(string(text), "\ninitial-cluster-state: existing\n") {
				t.Errorf("%s has %s, %v", m.Name, text, err)
			}
		}
	}
}

func execute(t *testing.T, arguments ...string) (status int, output string) {
	var out strings.Builder
	root := &cobra.Command{Use: "troupectl"}
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(arguments)
	e := cli.New(root)
	root.AddCommand(Init(e), Cert(e))
	return e.Execute(t.Context(), root), out.String()
}
