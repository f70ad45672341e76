//go:build slow

package harness

import "testing"

func TestVersionsSettled_WaitsForTheStorageVersion(t *testing.T) {
	for _, c := range []struct {
		cluster, storage string
		settled          bool
	}{
		{"not_decided", "3.5.0", false},
		{"3.7.0", "unknown", false},
		{"3.7.0", "3.5.0", false},
		{"3.7.0", "3.7.0", true},
		{"3.6.0", "3.7.0", true},
	} {
		if err := versionsSettled(c.cluster, c.storage); (err == nil) != c.settled {
			t.Errorf("cluster %s, storage %s: %v", c.cluster, c.storage, err)
		}
	}
}
