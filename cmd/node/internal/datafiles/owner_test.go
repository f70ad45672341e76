package datafiles

import (
	"net/url"
	"strings"
	"testing"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

func TestCheckOwner(t *testing.T) {
	members := []proto.Member{
		{ID: 1, Name: "m1", PeerURLs: []string{"http://a:1"}}, {ID: 2, Name: "m2", PeerURLs: []string{"http://b:1"}},
	}
	for what, c := range map[string]struct {
		list    string // which begins with the member that starts on the data of m1
		members int
		own     bool
	}{
		"unchanged":                  {"m1=http://a:1,m2=http://b:1", 2, true},
		"renamed, with TLS":          {"n1=https://a:1,n2=https://b:1", 2, true},
		"moved":                      {"m1=http://c:1,m2=http://b:1", 2, true},
		"moved alone":                {"m1=http://c:1", 1, true},
		"swapped":                    {"m2=http://b:1,m1=http://a:1", 2, false},
		"cloned for another cluster": {"m1=http://c:1,m2=http://d:1", 2, false},
		"cloned from a sole member":  {"m1=http://c:1,m2=http://d:1", 1, false},
	} {
		name, address, _ := strings.Cut(strings.Split(c.list, ",")[0], "=")
		parsed, _ := url.Parse(address)
		f := Files{Meta: raftactor.LogMeta{Member: 1},
			Restored: &storeactor.Restored{Membership: &proto.Membership{Members: members[:c.members]}}}
		err := f.CheckOwner(&config.Config{Name: name, InitialCluster: c.list, AdvertisePeerURLs: []url.URL{*parsed}})
		if (err == nil) != c.own {
			t.Errorf("%s: %v", what, err)
		}
	}
}
