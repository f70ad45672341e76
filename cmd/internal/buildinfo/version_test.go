package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestStampedCommit(t *testing.T) {
	for _, c := range []struct{ revision, modified, want string }{
		{"1a2b3c4d5e6f", "false", "1a2b3c4"},
		{"1a2b3c4d5e6f", "true", "1a2b3c4-dirty"},
		{"", "true", "unknown"},
	} {
		settings := []debug.BuildSetting{{Key: "vcs.revision", Value: c.revision}, {Key: "vcs.modified", Value: c.modified}}
		if got := stampedCommit(settings); got != c.want {
			t.Errorf("%v: got %q, want %q", settings, got, c.want)
		}
	}
}
