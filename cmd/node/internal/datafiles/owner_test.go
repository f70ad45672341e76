package datafiles

import (
	"context"
	"net"
	"net/netip"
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
	members[0].PeerURLs = append(members[0].PeerURLs, "http://[10.0.0.1]:1") // as an older etcd has stored it
	for what, c := range map[string]struct {
		list    string // which begins with the member that starts on the data of m1
		members int
		own     bool
	}{
		"unchanged":                  {"m1=http://a:1,m2=http://b:1", 2, true},
		"renamed, with TLS":          {"n1=https://a:1,n2=https://b:1", 2, true},
		"stored with brackets":       {"n1=http://10.0.0.1:1,n2=http://b:1", 2, true},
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

// stubResolver knows the host "here", fails for "flaky", and denies all others.
type stubResolver struct{ *net.Resolver }

func (stubResolver) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if host == "here" {
		return []netip.Addr{netip.MustParseAddr("::ffff:127.0.0.1")}, nil
	}
	return nil, &net.DNSError{Name: host, IsTemporary: host == "flaky", IsNotFound: host != "flaky"}
}

func TestStillAtItsAddress(t *testing.T) {
	for _, c := range []struct {
		stored, listen string
		still, unknown bool
	}{
		{"127.0.0.1:1", "0.0.0.0:1", true, false},
		{"here:1", "[::]:1", true, false},
		{"here:1", ":1", true, false},
		{"here:1", "localhost:1", true, false},
		{"flaky:1", "flaky:1", true, false},
		{"flaky:1 here:1", "0.0.0.0:1", true, false},
		{"here:1", "0.0.0.0:2", false, false},
		{"here:1", "127.0.0.2:1", false, false},
		{"203.0.113.77:1", "0.0.0.0:1", false, false}, // reserved for documentation, and nothing is sent
		{"gone:1", "0.0.0.0:1", false, false},
		{"flaky:1", "0.0.0.0:2", false, false},
		{"flaky:1", "0.0.0.0:1", false, true},
		{"here:1", "flaky:1", false, true},
	} {
		m := proto.Member{ID: 1}
		for address := range strings.FieldsSeq(c.stored) {
			m.PeerURLs = append(m.PeerURLs, "https://"+address)
		}
		f := Files{Meta: raftactor.LogMeta{Member: 1},
			Restored: &storeactor.Restored{Membership: &proto.Membership{Members: []proto.Member{m}}}}
		cfg := &config.Config{ListenPeerURLs: []url.URL{{Scheme: "http", Host: c.listen}}}
		still, err := f.StillAtItsAddress(t.Context(), cfg, stubResolver{})
		if still != c.still || (err != nil) != c.unknown {
			t.Errorf("%+v: got %t, %v", c, still, err)
		}
	}
}
