package storeactor

import (
	"errors"
	"testing"

	"troupe/storeactor/internal/storetest"
)

func TestPrefixQuota_FollowsAnInstallACompactionAndARestart(t *testing.T) {
	cfg := Config{PrefixQuotas: []PrefixQuota{{Prefix: "new", Limit: 1000}}}
	s := newBoltStore(t, cfg)
	expect := func(when string, refused bool) {
		t.Helper()
		report, err := s.Keyspace(s.ctx, KeyspaceQuery{Within: []byte("new")})
		storetest.NoError(t, err)
		storetest.WaitUntil(t, "the use equals the report "+when, func() bool {
			q := s.State().PrefixQuotas[0]
			return q.Known && q.Used == report.Total.Bytes
		})
		if err := s.CheckPrefixQuotas(storetest.PutOf("new", 1)); (err != nil) != refused {
			t.Errorf("a put %s: %v", when, err)
		}
	}
	s.do(storetest.PutOf("new-here", 100))
	expect("at first", false)
	s.install(newLeader(t).snapshotFor(s))
	expect("after the install", true)
	s.compactAll()
	expect("after the compaction", false)
	s.fill("new", 20, 100)
	storetest.NoError(t, errors.Join(s.Stop(s.ctx), s.file.Close()))
	s = openBoltStore(t, s.path, cfg, nil)
	expect("after the restart", true)
}
