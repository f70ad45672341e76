package config

import (
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"troupe/proto"
)

func TestWarnOfOtherCluster(t *testing.T) {
	const one, two = "a=http://127.0.0.1:1", "a=http://127.0.0.1:1,b=http://127.0.0.1:2"
	alone := []proto.Member{{ID: 1}}
	for name, c := range map[string]struct {
		flag   string
		stored proto.Membership
		warns  bool
	}{
		"restored alone": {two, proto.Membership{Members: alone}, true},
		"single member":  {one, proto.Membership{Members: alone}, false},
		"shrunk":         {two, proto.Membership{Members: alone, Removed: []proto.MemberID{2}}, false},
		"grown":          {one, proto.Membership{Members: []proto.Member{{ID: 1}, {ID: 2}}}, false},
	} {
		var log strings.Builder
		WarnOfOtherCluster(&Config{InitialCluster: c.flag}, zerolog.New(&log), &c.stored)
		if (log.Len() > 0) != c.warns {
			t.Errorf("%s: logged %q", name, &log)
		}
	}
}
