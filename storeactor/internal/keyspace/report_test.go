package keyspace

import "testing"

func TestKeyspace_PrefixesOfKeys(t *testing.T) {
	for _, c := range []struct {
		key   string
		depth int
		want  string
	}{
		{"", 1, ""}, {"a", 1, ""}, {"a/", 1, "a/"}, {"a/b", 1, "a/"}, {"a/b", 2, "a/"}, {"a/b/c", 2, "a/b/"},
		{"a/b/c/d", 2, "a/b/"}, {"/", 1, "/"}, {"/a", 1, "/"}, {"/a/b", 1, "/a/"},
		{"/registry/pods/ns/p", 2, "/registry/pods/"},
		{"//a", 1, "//"}, {"a//b", 2, "a//"},
	} {
		if got := string(PrefixOf([]byte(c.key), c.depth)); got != c.want {
			t.Errorf("prefix of %q at depth %d: %q, want %q", c.key, c.depth, got, c.want)
		}
	}
}
