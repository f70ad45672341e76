package recoverycmd

import (
	"errors"
	"testing"
)

func TestSource_ChoosesAmongTheVariables(t *testing.T) {
	for name, c := range map[string]struct {
		flag, own, shared, url, credentials string
		err                                 error
	}{
		"admin.env":          {own: "/a", url: "/a", credentials: "own"},
		"a member's":         {shared: "/b", url: "/b", credentials: "shared"},
		"both agree":         {own: "/a", shared: "/a", url: "/a", credentials: "own"},
		"both differ":        {own: "/a", shared: "/b", err: errTwoBackups},
		"the flag decides":   {flag: "/b", own: "/a", shared: "/b", url: "/b", credentials: "shared"},
		"for admin.env, too": {flag: "/a", own: "/a", shared: "/b", url: "/a", credentials: "own"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TROUPECTL_BACKUP_URL", c.own)
			t.Setenv("TROUPE_BACKUP_URL", c.shared)
			t.Setenv("TROUPECTL_BACKUP_CREDENTIALS_FILE", "own")
			t.Setenv("TROUPE_BACKUP_CREDENTIALS_FILE", "shared")
			s := source{url: c.flag}
			if err := s.checkLocation(); !errors.Is(err, c.err) {
				t.Fatalf("got %v, want %v", err, c.err)
			}
			if c.err == nil && (s.location() != c.url || s.credentials() != c.credentials) {
				t.Errorf("got %s with %s, want %s with %s", s.location(), s.credentials(), c.url, c.credentials)
			}
		})
	}
}
