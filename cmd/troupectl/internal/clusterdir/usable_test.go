package clusterdir

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func threeMembers(t *testing.T) *Dir { return wholeDir(t, t.TempDir(), "a=a", "b=b", "c=c") }

func TestCheckFolders_RefusesFilesWithWhichAMemberFails(t *testing.T) {
	d := threeMembers(t)
	own, other := contents(t, d), contents(t, threeMembers(t))
	for want, files := range map[string]map[string]string{
		"b/peer.key: it is not":     {"peer.key": "$ANSIBLE_VAULT;1.1;AES256\n6231"},
		"b/server.key: it is not":   {"server.crt": own["members/a/server.crt"]},
		"b/ca.crt: a PEM block is":  {"ca.crt": own["members/b/ca.crt"] + other["members/b/ca.crt"][:200]},
		"b/peer-ca.crt: found no":   {"peer-ca.crt": ""},
		"b/peer.crl: it is no":      {"peer.crl": own["members/b/peer.crl"][:100]},
		"b/client.crl: it is no":    {"client.crl": own["members/b/ca.crt"]},
		"b/peer.crt is for another": {"peer.crt": own["members/a/peer.crt"], "peer.key": own["members/a/peer.key"]},
		"b/peer.crt is not from a":  {"peer.crt": other["members/b/peer.crt"], "peer.key": other["members/b/peer.key"]},
		"a/peer.crt is not from a":  {"peer-ca.crt": other["members/b/peer-ca.crt"]},
	} {
		for name, content := range files {
			must(t, os.WriteFile(filepath.Join(d.MemberFolder("b"), name), []byte(content), secretMode))
		}
		if err := d.CheckFolders(); err == nil || !strings.Contains(filepath.ToSlash(err.Error()), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		for name := range files {
			must(t, os.WriteFile(filepath.Join(d.MemberFolder("b"), name), []byte(own["members/b/"+name]), secretMode))
		}
	}
	must(t, os.RemoveAll(d.MemberFolder("b")))
	must(t, d.CheckFolders())
}

func TestCheckFolders_AcceptsEachStageOfARotation(t *testing.T) {
	d := threeMembers(t)
	old, next := contents(t, d), contents(t, threeMembers(t))
	for stage, names := range [][]string{
		{CAFile, PeerCAFile, ClientCRLFile, PeerCRLFile},
		{"server.crt", "server.key", "peer.crt", "peer.key"},
		{CAFile, PeerCAFile, ClientCRLFile, PeerCRLFile},
	} {
		for _, m := range d.Members {
			for _, name := range names {
				path := "members/" + m.Name + "/" + name
				content := next[path]
				if stage == 0 {
					content = old[path] + content
				}
				must(t, os.WriteFile(d.file(path), []byte(content), secretMode))
			}
			must(t, d.CheckFolders())
		}
	}
}

func TestCheckFolders_AcceptsTheDirectoryOfEachRelease(t *testing.T) {
	backups, _ := filepath.Glob("testdata/*.zip") // the pattern is valid
	for _, backup := range backups {
		path, _ := unpack(t, backup)
		must(t, wholeDir(t, path).CheckFolders())
	}
}

func TestCheckFolders_RefusesKeysOfABucketThatTheDaemonCannotRead(t *testing.T) {
	d := threeMembers(t)
	d.settings.set(keyCredentials, deliveredCredentials)
	t.Setenv("AWS_PROFILE", "administrator") // the service does not have it
	const keys = "[default]\naws_access_key_id = id\naws_secret_access_key = hidden\n"
	for _, path := range []string{filepath.Join(d.MemberFolder("b"), credentialsFile), d.file(credentialsFile)} {
		for _, text := range []string{"", keys[:33], "$ANSIBLE_VAULT;1.1;AES256\nhidden"} {
			must(t, os.WriteFile(path, []byte(text), secretMode))
			err := d.CheckFolders()
			if err == nil || !strings.HasPrefix(err.Error(), path+": ") || strings.Contains(err.Error(), "hidden") {
				t.Errorf("%q in %s: got %v", text, path, err)
			}
		}
		must(t, os.WriteFile(path, []byte(keys), secretMode))
		must(t, d.CheckFolders())
	}
}

func TestSettingsFiles_RefuseOperatorErrors(t *testing.T) {
	const line = "log-level: debug\n"
	for _, c := range []struct{ file, text, want string }{
		{"settings.yml", line, "settings.yml would not be read"},
		{"settings-a.yml", line, "settings-a.yml would not be read"},
		{"settings-typo.yaml", line, "settings-typo.yaml would not be read"},
		{"settings.yaml", "", "settings.yaml is empty"},
		{"settings.yaml", " \r\n\t\n", "settings.yaml is empty"},
		{"settings.yaml", "# none\n", ""},
		{"settings-c.yaml", line, ""}, // c is revoked
	} {
		d := threeMembers(t)
		_, err := d.Revoke("c")
		must(t, err)
		must(t, os.WriteFile(d.file(c.file), []byte(c.text), secretMode))
		err = cmp.Or(d.readSettings(d.Members), d.CheckSettingsNames())
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q in %s: got %v, want %q", c.text, c.file, err, c.want)
		}
	}
}
