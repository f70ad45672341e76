package clusterdir

import (
	"crypto/tls"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"sigs.k8s.io/yaml"

	"troupe/cmd/troupectl/internal/planner"
)

var today = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func create(t *testing.T) *Dir {
	t.Parallel()
	members, err := parseAll("m1=10.0.0.1 no=db.test")
	must(t, err)
	d, err := Create(t.TempDir(), Cluster{Members: members}, Setup{}, today, 365)
	must(t, err)
	return reopen(t, d, today)
}

func reopen(t *testing.T, d *Dir, now time.Time) *Dir {
	d.Close()
	d, err := Open(d.Path, now)
	must(t, err)
	t.Cleanup(d.Close)
	return d
}

func contents(t *testing.T, d *Dir) map[string]string {
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(d.Path), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(d.file(path))
		files[path] = string(data)
		return err
	}))
	return files
}

func TestCreate_WritesEachKeyOnceAndForItsOwnerOnly(t *testing.T) {
	d := create(t)
	keys := map[string]bool{}
	for path, text := range contents(t, d) {
		if !strings.Contains(text, "PRIVATE KEY") {
			continue
		}
		info, err := os.Stat(d.file(path))
		must(t, err)
		if keys[text] || info.Mode() != secretMode {
			t.Errorf("%s is a copy, or has the mode %v", path, info.Mode())
		}
		keys[text] = true
	}
	if len(keys) != 7 {
		t.Errorf("two CAs, two members and root have %d keys", len(keys))
	}
}

func TestConfig_HasThePackagedDefaults(t *testing.T) {
	d := create(t)
	packaged, err := os.ReadFile("../../../packaging/troupe.yaml")
	must(t, err)
	for _, d.Kubernetes = range []bool{false, true} {
		config := d.Render(d.Members[1], planner.BootstrapSettings{Members: d.InitialCluster(), New: true})
		for _, line := range regexp.MustCompile(`(?m)^\w.*\n`).FindAllString(string(packaged), -1) {
			if !strings.Contains(strings.ReplaceAll(string(config), `"`, ""), line) {
				t.Errorf("the configuration lacks %s", line)
			}
		}
		var got struct {
			Name      string
			Retention string `json:"auto-compaction-retention"`
		}
		must(t, yaml.Unmarshal(config, &got))
		if got.Name != "no" || (got.Retention == "") != d.Kubernetes {
			t.Errorf("with Kubernetes %v:\n%s", d.Kubernetes, config)
		}
	}
}

func TestRefusalsChangeNothing(t *testing.T) {
	d := create(t)
	must(t, os.Remove(d.file(peerCAStem+".key")))
	must(t, os.Mkdir(d.ClientFolder("mine"), folderMode))
	must(t, os.MkdirAll(d.file("data/former"), folderMode))
	before := contents(t, d)
	_, err := Create(d.Path, d.Cluster, Setup{}, today, 1)
	wantError(t, err, "not empty")
	wantError(t, d.AddClient(Root, 1), "already has")
	wantError(t, d.AddClient("m1", 1), "already has")
	wantError(t, d.AddClient("mine", 1), "exists")
	wantError(t, d.AddClient("member:m1", 1), "the name")
	wantError(t, d.AddMember(Member{Name: "m3", Host: "h"}, 1), "key is needed")
	wantError(t, d.AddMember(Member{Name: "former", Host: "h"}, 1), "data/former exists")
	wantError(t, d.Renew(nil, nil, 1), "key is needed")
	wantError(t, d.Renew([]string{Root, "nobody"}, nil, 1), "nobody")
	wantError(t, d.Renew([]string{Root}, []string{"h"}, 1), "one member")
	_, err = d.Revoke("ca")
	wantError(t, err, "no member or client")
	d = reopen(t, d, today.AddDate(11, 0, 0))
	wantError(t, d.AddClient("late", 1), "expired")
	if !maps.Equal(before, contents(t, d)) {
		t.Error("the files have changed")
	}
}

func TestRenew_KeepsKeysAndAddressesAndEndsWithTheCA(t *testing.T) {
	d := create(t)
	must(t, d.Renew([]string{"m1"}, []string{"fd00::1"}, 1))
	d = reopen(t, d, today.AddDate(9, 6, 0))
	before := contents(t, d)
	must(t, d.Renew(nil, nil, 365))
	for path, text := range contents(t, d) {
		want := regexp.MustCompile(`(server|peer|client)\.crt|issued`).MatchString(path)
		if changed := text != before[path]; changed != want {
			t.Errorf("%s has changed: %v", path, changed)
		}
	}
	pair, err := tls.LoadX509KeyPair(d.file("members/m1/peer.crt"), d.file("members/m1/peer.key"))
	must(t, err)
	must(t, pair.Leaf.VerifyHostname("fd00::1"))
	must(t, pair.Leaf.VerifyHostname("10.0.0.1"))
	if !pair.Leaf.NotAfter.Equal(d.peerCA.certificate.NotAfter) {
		t.Errorf("it ends at %v", pair.Leaf.NotAfter)
	}
}

func TestRevoke_CoversEarlierCertificatesAndFreesTheName(t *testing.T) {
	d := create(t)
	must(t, d.Renew(nil, nil, 1))
	for _, name := range []string{Root, "m1", "m1"} {
		_, err := d.Revoke(name)
		must(t, err)
		d = reopen(t, d, today)
	}
	must(t, d.Renew(nil, nil, 1))
	if len(d.clientCA.crl.RevokedCertificateEntries) != 3 || len(d.peerCA.crl.RevokedCertificateEntries) != 1 ||
		len(d.Held(Root, "m1")) != 0 {
		t.Errorf("not all are revoked: %+v", d.Certificates())
	}
	for _, issued := range d.peerCA.issued[1:] { // a renewal shares its entry with the first certificate
		if c := d.describe(d.peerCA, issued); c.Revoked != (c.Name == "m1") {
			t.Errorf("%+v", c)
		}
	}
	_, err := d.Revoke("no")
	wantError(t, err, "only member")
	must(t, d.AddClient(Root, 1))
	must(t, d.AddMember(Member{Name: "m1", Host: "h", ClientPort: 1, PeerPort: 2}, 1))
	files := contents(t, d)
	for path, want := range map[string]string{
		"members/no/client.crl":  files["ca/ca.crl"],
		"members/m1/peer.crl":    files["ca/peer-ca.crl"],
		"members/m1/troupe.yaml": `"no=https://db.test:2380,m1=https://h:2"`,
		"admin.env":              "=https://db.test:2379,https://h:1\n",
	} {
		if !strings.Contains(files[path], want) {
			t.Errorf("%s lacks %s", path, want)
		}
	}
}

func TestOpen_LosesNoCertificateToAnotherRun(t *testing.T) {
	d := create(t)
	d.Close()
	var runs errgroup.Group
	for i := range 4 {
		runs.Go(func() error {
			own, err := Open(d.Path, today)
			if err != nil {
				return err
			}
			defer own.Close()
			return own.AddClient(fmt.Sprint(i), 1)
		})
	}
	must(t, runs.Wait())
	if held := reopen(t, d, today).Held("0", "1", "2", "3"); len(held) != 4 {
		t.Errorf("recorded are %+v", held)
	}
}

func TestOpen_NamesADamagedFile(t *testing.T) {
	d := create(t)
	d.Close()
	files := contents(t, d)
	for _, name := range []string{"ca/ca.issued", "ca/peer-ca.crl", clusterFile} {
		whole := []byte(files[name])
		must(t, os.WriteFile(d.file(name), whole[:len(whole)-50], secretMode))
		_, err := Open(d.Path, today)
		wantError(t, err, name)
		must(t, os.WriteFile(d.file(name), whole, secretMode))
	}
}
