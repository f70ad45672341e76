package bootstrap

import (
	"context"
	"errors"
	"strings"
	"testing"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/proto/backuphealth"
	"troupe/raftactor/transport/peerapi"
)

// keyedPeers answers with the keys that a peer's URL spells.
type keyedPeers struct{ ids *strings.Replacer }

func (p keyedPeers) Status(_ context.Context, url string, _ proto.ClusterID, _ proto.MemberID) (peerapi.Status, error) {
	switch url {
	case "silent":
		return peerapi.Status{}, errors.New("no answer")
	case "no backup":
		return peerapi.Status{}, nil
	}
	return peerapi.Status{Backup: &backuphealth.Report{Keys: p.ids.Replace(url)}}, nil
}

func TestCheckBackupKeys_RefusesOnlyAKeyThatNoMemberHas(t *testing.T) {
	var keys, ids []string
	for _, name := range []string{"A", "B"} {
		public, _, _ := continuous.NewKey()
		recipients, err := continuous.ParseRecipients(public)
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, name, public)
		ids = append(ids, name, continuous.KeyIDs(recipients)[0])
	}
	for name, c := range map[string]struct {
		own     string
		peers   []string
		refused bool
	}{
		"the same key":            {"A", []string{"A", "A"}, false},
		"a replaced key":          {"A", []string{"B", "no backup", "B"}, true},
		"a withdrawn key":         {"A,B", []string{"B", "B"}, true},
		"fewer keys":              {"A", []string{"A B"}, false},
		"a change under way":      {"A", []string{"B", "A"}, false},
		"a silent peer":           {"A", []string{"B", "silent"}, false},
		"a peer that names none":  {"A", []string{"B", ""}, false},
		"the only one to archive": {"A", []string{"no backup"}, false},
		"no key":                  {"", []string{"B"}, false},
	} {
		cfg := config.Default()
		cfg.Archive.URL = "/backup"
		cfg.Archive.EncryptTo = strings.NewReplacer(keys...).Replace(c.own)
		neverStarted := proto.Member{ID: 8, PeerURLs: []string{"silent"}}
		plan := Plan{Joining: true, Member: 9, Members: []proto.Member{{ID: 9}, neverStarted}}
		for i, url := range c.peers {
			plan.Members = append(plan.Members,
				proto.Member{ID: proto.MemberID(i + 1), PeerURLs: []string{url}, ClientURLs: []string{url}})
		}
		err := CheckBackupKeys(t.Context(), keyedPeers{ids: strings.NewReplacer(ids...)}, &cfg, plan)
		if (err != nil) != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
		cfg.InitialClusterState = config.StateAuto
		if err := CheckBackupKeys(t.Context(), keyedPeers{ids: strings.NewReplacer(ids...)}, &cfg, plan); err != nil {
			t.Errorf("%s, with auto: %v", name, err)
		}
	}
}
