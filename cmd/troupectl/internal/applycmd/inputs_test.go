package applycmd

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func debWith(t *testing.T, control string) []byte {
	var packed bytes.Buffer
	compressor := gzip.NewWriter(&packed)
	files := tar.NewWriter(compressor)
	must(t, files.WriteHeader(&tar.Header{Name: "./control", Size: int64(len(control))}))
	_, err := files.Write([]byte(control))
	must(t, err)
	must(t, files.Close())
	must(t, compressor.Close())
	deb := []byte(arMagic)
	for _, part := range [][2]string{
		{"debian-binary", "2.0"}, {"control.tar.gz", packed.String()}, {"data.tar.gz", "the programs"},
	} {
		deb = fmt.Appendf(deb, "%-48s%-10d`\n%s%s", part[0], len(part[1]), part[1], strings.Repeat("\n", len(part[1])%2))
	}
	return deb
}

func TestReadPackage_TakesOnlyAWholePackageOfTroupe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "x.deb")
	read := func(content []byte) (string, error) {
		must(t, os.WriteFile(file, content, 0o600))
		version, _, err := readPackage(t.Context(), file)
		return version, err
	}
	whole := debWith(t, "Package: troupe\nVersion: 0.13.0-20270108.abc\n")
	if version, err := read(whole); version != "0.13.0-20270108.abc" {
		t.Errorf("got %q, %v", version, err)
	}
	for size := range len(whole) {
		if _, err := read(whole[:size]); err == nil {
			t.Errorf("%d of %d bytes pass", size, len(whole))
		}
	}
	if _, err := read(debWith(t, "Package: troupe-tools\nVersion: 1\n")); err == nil {
		t.Error("another package passes")
	}
}

func newDir(t *testing.T, hosts ...string) *clusterdir.Dir {
	var c clusterdir.Cluster
	for i, host := range hosts {
		m, err := clusterdir.ParseMember(fmt.Sprintf("m%d=%s", i+1, host))
		must(t, err)
		c.Members = append(c.Members, m)
	}
	d, err := clusterdir.Create(clusterdir.DefaultPath, c, clusterdir.Setup{}, time.Now(), 1)
	must(t, err)
	d.Close()
	return d
}

func TestApply_FindsBadInputBeforeItContactsAHost(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "") // no ssh
	t.Setenv("ETCDCTL_DIAL_TIMEOUT", "does not count")
	d := newDir(t, "127.0.0.1")
	must(t, os.WriteFile("text", []byte("neither a package nor a snapshot"), 0o600))
	for _, c := range []struct{ arguments, settings, want string }{
		{"--dir other", "", "pass --dir"},
		{"--package=", "", "--package is empty"},
		{"--package text", "", "no Debian package"},
		{"--restore text", "", "--restore text: "},
		{"--again", "", "need --restore"},
		{"--endpoints other", "", "takes no --endpoints"},
		{"--adopt --dry-run", "", "on a copy"},
		{"", "a: 1\n\tb: 2\n", "line 2"},
		{"", "\n", "settings.yaml is empty"},
		{"", "data-dir: /x\n", "settings-NAME.yaml"},
		{"", "backup-url: /home/x\n", "home directory"},
	} {
		must(t, os.WriteFile(d.SettingsFile(), []byte(cmp.Or(c.settings, "# none\n")), 0o600))
		if status, out := apply(t, c.arguments); status != 1 || !strings.Contains(out, c.want) {
			t.Errorf("%+v: %d, %s", c, status, out)
		}
	}
}

func TestAdoption_SharesOnlyWhatAllMembersHave(t *testing.T) {
	t.Chdir(t.TempDir())
	r := &run{dir: newDir(t, "a", "b")}
	got := strings.Join(r.adoption([]planner.Edit{
		{Name: "m1", Settings: planner.Settings{"cors": `"x"`, "data-dir": `"/d"`, "discovery-password": `"hidden"`}},
		{Name: "m1", InFolder: true, Settings: planner.Settings{"cors": `"older"`}},
		{Name: "m2", Settings: planner.Settings{"cors": `"x"`, "data-dir": `"/d"`, "force-new-cluster": "true"}},
	}), "\n")
	for _, want := range []string{
		"settings.yaml, in place of any with the same key:\n    cors: \"x\"\nTo drop",
		"settings-m1.yaml, in place of any with the same key:\n    data-dir: \"/d\"\n    discovery-password: (",
		"cannot keep m2's force-new-cluster",
	} {
		if !strings.Contains(got, want) || strings.Contains(got, "hidden") {
			t.Errorf("want %q, and no password, in:\n%s", want, got)
		}
	}
}

func TestUnitState_CountsAQueuedJobAndAWaitForTheNextAttempt(t *testing.T) {
	for properties, want := range map[string]planner.Unit{
		"ActiveState=inactive Job=":                    planner.Stopped,
		"ActiveState=inactive Job=17":                  planner.Starting,
		"ActiveState=activating SubState=auto-restart": planner.Stopped,
		"ActiveState=activating SubState=start":        planner.Starting,
		"ActiveState=active Job=18":                    planner.Starting,
		"ActiveState=active Job=":                      planner.Active,
	} {
		if got := parseUnit(strings.ReplaceAll(properties, " ", "\n")).state(); got != want {
			t.Errorf("%s is %d", properties, got)
		}
	}
}

func TestApply_DeliversNoKeyWithWhichAMemberCannotStart(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "") // no ssh
	d := newDir(t, "127.0.0.1")
	must(t, os.WriteFile(filepath.Join(d.MemberFolder("m1"), planner.PeerKey), nil, 0o600))
	if status, out := apply(t, "--yes"); status != 1 || !strings.Contains(out, "peer.key: it is not the key") {
		t.Errorf("%d, %s", status, out)
	}
}

func apply(t *testing.T, arguments string) (status int, output string) {
	var out strings.Builder
	root := &cobra.Command{Use: "troupectl"}
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(strings.Fields("apply " + arguments))
	e := cli.New(root)
	root.AddCommand(Command(e))
	status = e.Execute(t.Context(), root)
	return status, out.String()
}
