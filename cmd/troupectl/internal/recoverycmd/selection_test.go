package recoverycmd

import (
	"strings"
	"testing"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay/backuptest"
)

// backupOf archives keys with empty values, and returns the flag that names the archive.
func backupOf(t *testing.T, keys ...string) string {
	dir := t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	h := backuptest.New(t, store, 1)
	h.Base()
	for _, key := range keys {
		h.Apply(backuptest.Put(key, "", 0))
	}
	h.Segment()
	return "--url=" + dir
}

func TestExport_SelectsKeysAndPrefixes(t *testing.T) {
	t.Parallel()
	url := backupOf(t, "/a/1", "/a/10", "/a/2", "/b/1", "/c/1")
	for args, want := range map[string]string{
		"/a/1":                    "/a/1 /a/10",
		"/a/1 --exact":            "/a/1",
		"/a/10 /a/1 /a/1 --exact": "/a/1 /a/10",
		"/c/ /a/1 /a/ /a/2 /d/":   "/a/1 /a/10 /a/2 /c/1",
	} {
		out := expect(t, 0, "", append([]string{"export", url}, strings.Fields(args)...)...)
		if got := strings.Join(strings.Fields(out), " "); got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
	expect(t, 1, `^Error: there is no key "/b/" at revision 6`, "export", url, "--exact", "/a/1", "/b/")
	expect(t, 1, "^Error: a key cannot be empty", "export", url, "--exact", "")
	expect(t, 1, "^Error: .*must be the only one", "export", url, "/a/", "")
	expect(t, 1, "^Error: wrong number of arguments", "export", url)
}

func TestExport_SelectsAKubernetesNamespace(t *testing.T) {
	t.Parallel()
	inside := []string{
		"/registry/example.com/widgets/specs/w", "/registry/namespaces/specs", "/registry/pods/specs/web",
		"/registry/services/endpoints/specs/web", "/registry/services/specs/specs/web",
	}
	url := backupOf(t, append([]string{
		"/registry/namespaces/specs-2", "/registry/pods/specs-2/web", "/registry/pods/other/specs",
		"/registry/clusterroles/specs", "/registry/specs/cluster-wide", "/registry/example.com/specs/cluster-wide",
		"/registry/example.com/specs/other/w", "/registry/example.com/namespaces/specs",
		"/registry/services/specs/other/web", "/registry/services/specs", "/registry/", "/other/pods/specs/web",
	}, inside...)...)
	out := expect(t, 0, "Keys as of .*: 5\n", "export", url, "/registry/", "--kubernetes-namespace=specs")
	if got := strings.Join(strings.Fields(out), " "); got != strings.Join(inside, " ") {
		t.Errorf("got %s", got)
	}
	expect(t, 0, "^/registry/pods/specs/web\n\nKeys", "export", url, "/registry/pods/", "--kubernetes-namespace=specs")
	for _, name := range []string{"", "a/b", "Shop"} {
		expect(t, 1, "^Error: .*not the name of a namespace", "export", url, "", "--kubernetes-namespace="+name)
	}
	expect(t, 1, "^Error: use only one of", "export", url, "k", "--exact", "--kubernetes-namespace=specs")
}
