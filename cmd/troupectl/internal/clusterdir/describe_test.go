package clusterdir

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/cmd/troupectl/internal/planner"
)

func wholeDir(t *testing.T, path string, members ...string) *Dir {
	if len(members) > 0 {
		var c Cluster
		for _, argument := range members {
			m, err := ParseMember(argument)
			must(t, err)
			c.Members = append(c.Members, m)
		}
		d, err := Create(path, c, Setup{}, time.Now(), 1)
		must(t, err)
		d.Close()
	}
	d, err := OpenWhole(path, time.Now())
	must(t, err)
	t.Cleanup(d.Close)
	return d
}

func described(t *testing.T, d *Dir) planner.World {
	w, err := d.Describe()
	must(t, err)
	return w
}

func TestRender_OwnSettingsReplaceAnyLine(t *testing.T) {
	path := t.TempDir()
	d := wholeDir(t, path, "a=a", "b=b")
	if _, err := OpenWhole(path, time.Now()); err == nil || !strings.Contains(err.Error(), "another apply") {
		t.Errorf("a second run: %v", err)
	}
	d.Close()
	own := "data-dir: /srv/$(x)\naudit-log: null\nclient-transport-security: {cert-file: /c}\n"
	must(t, os.WriteFile(d.OwnSettingsFile("a"), []byte(own), 0o600))
	must(t, os.WriteFile(d.OwnSettingsFile("typo"), nil, 0o600))
	d = wholeDir(t, path)
	w := described(t, d)
	a, b := w.Hosts[0].Want.Settings, w.Hosts[1].Want.Settings
	if a.Text("data-dir") != "/srv/$(x)" || a["audit-log"] != "" || b.Text("data-dir") != DataDir ||
		a["client-transport-security"] != `{"cert-file":"/c"}` {
		t.Errorf("a has %v, and b %v", a, b)
	}
	if len(d.Warnings) != 1 || !w.Directory.Unfounded {
		t.Errorf("warnings: %q; %+v", d.Warnings, w.Directory)
	}
}

func TestUpdateInitialCluster_ChangesNothingElse(t *testing.T) {
	next := planner.BootstrapSettings{Members: "a=https://a:2380,b=https://[::1]:2380"}
	for text, kept := range map[string]string{
		"# mine\ninitial-cluster: a=x\ninitial-cluster-state: new\ncors: 'a'\n": "# mine\n",
		"initial-cluster: >-\n  a=x\ninitial-cluster-state: new\ncors: a\n":     "",
		`{"Initial-Cluster": "a=x", "cors": "a"}`:                               "",
	} {
		edited := UpdateInitialCluster([]byte(text), next)
		if got := ParseConfig(edited); got.BootstrapSettings != next ||
			!maps.Equal(got.Settings, planner.Settings{"cors": `"a"`}) ||
			!strings.Contains(string(edited), kept) {
			t.Errorf("%q becomes %q", text, edited)
		}
	}
}

func TestContent_SignsAListWithoutTheWithheldEntries(t *testing.T) {
	d := wholeDir(t, t.TempDir(), "a=a", "b=b", "c=c")
	for _, name := range []string{"b", "c"} {
		_, err := d.Revoke(name)
		must(t, err)
	}
	w := described(t, d)
	serials := []string{w.Directory.Revoked[0].Serial}
	for _, name := range []string{PeerCRLFile, PeerDERFile} {
		data, err := d.Content("a", name, planner.File{Serials: serials})
		must(t, err)
		must(t, parseCRL(data).CheckSignatureFrom(d.peerCA.certificate))
		if got := DescribeFile(name, data); !slices.Equal(got.Serials, serials) {
			t.Errorf("%s has %v", name, got)
		}
	}
	if urls := d.FormerURLs(w.Directory.Revoked[0]); !slices.Equal(urls, []string{"https://b:2379"}) {
		t.Errorf("b served at %q", urls)
	}
}

func TestAdopt_LetsAnOlderCopyDescribeTheHosts(t *testing.T) {
	newer := wholeDir(t, t.TempDir(), "a=a", "b=b", "c=c")
	path := t.TempDir()
	must(t, os.CopyFS(path, os.DirFS(newer.Path)))
	for _, name := range []string{"b", "c", Root} {
		_, err := newer.Revoke(name)
		must(t, err)
	}
	for _, argument := range []string{"b=[fd00::2]:3379", "d=10.0.0.4,db"} {
		m, err := ParseMember(argument)
		must(t, err)
		must(t, newer.AddMember(m, 1))
	}
	must(t, newer.Renew([]string{"a"}, nil, 2))
	var hosts []HostFiles
	for _, d := range []*Dir{newer, wholeDir(t, t.TempDir(), "stranger=e")} {
		for _, m := range d.Members {
			files, err := d.memberFiles(m)
			must(t, err)
			files[ConfigFile] = d.Render(m, planner.BootstrapSettings{})
			hosts = append(hosts, HostFiles{Files: files, Listed: true})
		}
	}

	older := wholeDir(t, path)
	_, err := older.Adopt(hosts)
	must(t, err)
	if again, err := older.Adopt(hosts); len(again) > 0 || err != nil {
		t.Errorf("a second time: %q, %v", again, err)
	}
	w := described(t, newer).Assumed()
	adopted := described(t, older)
	w.Directory = adopted.Directory
	if len(adopted.Hosts) != len(w.Hosts) {
		t.Fatalf("the members are %s", older.InitialCluster())
	}
	for i := range w.Hosts {
		w.Hosts[i].Want = adopted.Hosts[i].Want
	}
	groups, last := planner.Plan(w)
	if steps := slices.Concat(groups...); len(last.Problems) > 0 ||
		slices.ContainsFunc(steps, func(s planner.Step) bool { return s.Kind != planner.UpdateFolder }) {
		t.Errorf("%+v\n%+v", steps, last)
	}
	if _, err := os.Stat(filepath.Join(older.MemberFolder("b"), Peer.KeyFile())); err == nil {
		t.Error("b's revoked key is still in its folder")
	}
	must(t, older.AddClient(Root, 1))
}

// The older copy renews everything, and only then learns that b was replaced, and that c and app are revoked.
func TestAdopt_RevokesWhatTheOlderCopyHasRenewedOfRevokedKeys(t *testing.T) {
	newer := wholeDir(t, t.TempDir(), "a=a", "b=b", "c=c")
	must(t, newer.AddClient("app", 1))
	path := t.TempDir()
	must(t, os.CopyFS(path, os.DirFS(newer.Path)))
	b := newer.Members[1]
	for _, name := range []string{"b", "c", "app"} {
		_, err := newer.Revoke(name)
		must(t, err)
	}
	must(t, newer.AddMember(b, 1))
	files, err := newer.memberFiles(b)
	must(t, err)
	files[ConfigFile] = newer.Render(b, planner.BootstrapSettings{})

	older := wholeDir(t, path)
	older.now = older.now.Add(time.Hour)
	must(t, older.Renew(nil, nil, 1))
	_, err = older.Adopt([]HostFiles{{Files: files, Listed: true}})
	must(t, err)
	if held := older.Held("c", "app"); len(held) > 0 || older.InitialCluster() != newer.InitialCluster() {
		t.Errorf("the members are %s, and these are valid: %+v", older.InitialCluster(), held)
	}
	sameSerial := func(a, b Certificate) bool { return a.Serial == b.Serial }
	if got, want := older.Held("b"), newer.Held("b"); !slices.EqualFunc(got, want, sameSerial) {
		t.Errorf("b has %+v, and not %+v", got, want)
	}
	if _, err := os.Stat(filepath.Join(older.MemberFolder("b"), Peer.KeyFile())); err == nil {
		t.Error("b's revoked key is still in its folder")
	}
}

func TestAdopt_FinishesARevocationThatOnlyTheClientsListHas(t *testing.T) {
	newer := wholeDir(t, t.TempDir(), "a=a", "b=b", "c=c")
	path := t.TempDir()
	must(t, os.CopyFS(path, os.DirFS(newer.Path)))
	_, err := newer.Revoke("b")
	must(t, err)
	older := wholeDir(t, path)
	_, err = older.Adopt([]HostFiles{{Files: map[string][]byte{ClientCRLFile: newer.lists()[ClientCRLFile]}}})
	must(t, err)
	if held := older.Held("b"); len(held) > 0 || older.InitialCluster() != newer.InitialCluster() {
		t.Errorf("the members are %s, and b has %+v", older.InitialCluster(), held)
	}
}
