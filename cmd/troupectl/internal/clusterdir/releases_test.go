package clusterdir

import (
	"archive/zip"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"troupe/cmd/troupectl/internal/planner"
)

// Each archive has the folder ca of a release, after init, cert member, cert client, cert revoke and cert renew. Its
// list.json is the output of that release's `cert list -w json`. The keys have never protected anything.
func TestOpen_GoesOnWithTheDirectoryOfEachRelease(t *testing.T) {
	backups, err := filepath.Glob("testdata/*.zip")
	if err != nil || len(backups) == 0 {
		t.Fatalf("no archives: %v", err)
	}
	for _, backup := range backups {
		t.Run(filepath.Base(backup), func(t *testing.T) {
			path, listed := unpack(t, backup)
			expiry := listed[len(listed)-1].Expires
			d, err := Open(path, expiry)
			must(t, err)
			t.Cleanup(d.Close)
			if got, want := asJSON(t, d.Certificates()), asJSON(t, listed); got != want {
				t.Errorf("the certificates are\n%s\nand the release listed\n%s", got, want)
			}
			if len(d.Members) != 3 || d.Token == "" {
				t.Errorf("the cluster is %+v", d.Cluster)
			}

			must(t, d.Renew(nil, nil, 365))
			for _, c := range d.Held() {
				if !c.Expires.After(expiry.AddDate(0, 0, 300)) {
					t.Errorf("%+v was not renewed", c)
				}
			}
			_, err = d.Revoke("app")
			must(t, err)
			d = reopen(t, d, expiry)
			if held := d.Held("app", "gone"); len(held) > 0 {
				t.Errorf("not revoked: %+v", held)
			}
			must(t, d.AddClient("app", 1))
			must(t, d.AddClientWithoutUser("proxy", 1))
			must(t, d.AddMember(Member{Name: "next", Host: d.Members[0].Host, ClientPort: 1, PeerPort: 2}, 1))
			if held := d.Held("app", "proxy", "next"); len(held) != 4 {
				t.Errorf("two clients and a member have %+v", held)
			}
			for _, m := range d.Members {
				if contents(t, d)["members/"+m.Name+"/"+ClientDERFile] != string(d.clientCA.crl.Raw) {
					t.Errorf("%s lacks the newest list in DER", m.Name)
				}
			}
		})
	}
}

// From 0.12.0 on, an archive also has settings.yaml and backup-s3. Its init had a bucket with made-up keys, and
// --set quota-prefix-bytes=/a/=1MB.
func TestOpen_GivesTheStoredSettingsToANewMember(t *testing.T) {
	path, listed := unpack(t, "testdata/0.12.0.zip")
	d, err := Open(path, listed[len(listed)-1].Expires)
	must(t, err)
	t.Cleanup(d.Close)
	must(t, d.AddMember(Member{Name: "next", Host: d.Members[0].Host, ClientPort: 1, PeerPort: 2}, 1))
	files := contents(t, d)
	config := files["members/next/"+ConfigFile]
	for _, want := range []string{
		`quota-prefix-bytes: "/a/=1MB"`, `backup-url: "s3://`, `backup-encrypt-to: "age1`, `audit-log: "/var/log/`,
	} {
		if !strings.Contains(config, "\n"+want) {
			t.Errorf("the member lacks %s:\n%s", want, config)
		}
	}
	if got := files["members/next/backup-s3"]; got == "" || got != files["backup-s3"] {
		t.Errorf("the member has the bucket's keys %q", got)
	}
}

// From 0.13.0 on, an archive also has the members' folders, delivered, and a settings-m3.yaml that was written before
// m3 joined. If a digest were computed otherwise, apply would take each member's settings for somebody's edit.
func TestOpen_RecognizesWhatTheReleaseHasDelivered(t *testing.T) {
	path, listed := unpack(t, "testdata/0.13.0.zip")
	d, err := OpenWhole(path, listed[len(listed)-1].Expires)
	must(t, err)
	t.Cleanup(d.Close)
	w, err := d.Describe()
	must(t, err)
	for _, h := range w.Hosts {
		for _, place := range []string{h.Address, planner.FolderPlace(h.Want.Name)} {
			if known := w.Directory.Record.Known[place]; !slices.Contains(known, h.Want.Folder.Settings.Digest()) {
				t.Errorf("the settings of %s are none of those noted for %s: %q", h.Want.Name, place, known)
			}
		}
	}
	config := string(d.Render(d.Members[2], planner.BootstrapSettings{}))
	if !strings.Contains(config, `log-level: "warn"`) || strings.Contains(config, "audit-log-max-bytes") {
		t.Errorf("m3 lacks its own settings:\n%s", config)
	}
}

// Only apply writes these fields, so no archive has them. Without them it could found or restore a cluster again.
func TestOpen_ReadsWhatApplyHasBegun(t *testing.T) {
	path, listed := unpack(t, "testdata/0.13.0.zip")
	const stored = `{"founded": true, "restores": [
		{"file": "digest", "token": "new", "members": "m1=https://m1.test:2380", "start": 7, "phase": "released"}]}`
	must(t, os.WriteFile(filepath.Join(path, "delivered"), []byte(stored), 0o600))
	d, err := OpenWhole(path, listed[len(listed)-1].Expires)
	must(t, err)
	t.Cleanup(d.Close)
	want := []planner.Restore{
		{File: "digest", Token: "new", Members: "m1=https://m1.test:2380", Start: 7, Phase: planner.Released}}
	if !d.record.Bootstrapped || !slices.Equal(d.record.Restores, want) {
		t.Errorf("the record is %+v", d.record)
	}
}

func unpack(t *testing.T, backup string) (path string, listed []Certificate) {
	files, err := zip.OpenReader(backup)
	must(t, err)
	path = t.TempDir()
	must(t, os.CopyFS(path, files))
	must(t, files.Close())
	list, err := os.ReadFile(filepath.Join(path, "list.json"))
	must(t, err)
	var output struct{ Certificates []Certificate }
	must(t, json.Unmarshal(list, &output))
	return path, output.Certificates
}

func asJSON(t *testing.T, certificates []Certificate) string {
	text, err := json.Marshal(certificates)
	must(t, err)
	return string(text)
}
