package authactor

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
)

// Every bound is one of the keys, so a range is covered exactly if each of the keys in it is.
func TestGrants_AgreeWithAKeyByKeyCheck(t *testing.T) {
	bounds := []string{"\x00", "a", "a\x00", "aa", "b", "c", "d", "e", "\xff"}
	keys, ends := slices.Clone(bounds), append([]string{""}, bounds...)
	for _, b := range bounds {
		keys = append(keys, b+"\x00")
	}
	within := func(k, key, end string) bool {
		return end == "" && k == key || k >= key && (end == "\x00" || k < end)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		g, readable := &grants{roles: []*roleIndex{{role: &authpb.Role{}}, {role: &authpb.Role{}}}}, map[string]bool{}
		for range random.IntN(12) {
			key, end := bounds[random.IntN(len(bounds))], ends[random.IntN(len(ends))]
			if !within(key, key, end) {
				continue
			}
			p := &authpb.Permission{PermType: authpb.Permission_Type(random.IntN(3)), Key: []byte(key), RangeEnd: []byte(end)}
			role := g.roles[random.IntN(2)].role
			role.KeyPermission = append(role.KeyPermission, p)
			for _, k := range keys {
				readable[k] = readable[k] || within(k, key, end) && p.PermType != authpb.Permission_WRITE
			}
		}
		tree := g.tree(authpb.Permission_READ)
		for _, key := range bounds {
			for _, end := range ends {
				want := !slices.ContainsFunc(keys, func(k string) bool { return within(k, key, end) && !readable[k] })
				got := g.allow(authpb.Permission_READ, []byte(key), []byte(end))
				byTree := tree.covers(intervalOf([]byte(key), []byte(end)))
				if within(key, key, end) && (got != want || byTree != want) {
					t.Fatalf("[%q, %q) with %v: %t, by the tree %t, want %t", key, end, g.roles, got, byTree, want)
				}
			}
		}
	}
}

func TestGrants_OddRanges(t *testing.T) {
	for _, c := range []struct {
		granted, wanted string
		want            bool
	}{
		{"b-d", "c-c", true},
		{"b-d", "d-d", false},
		{"b-d", "c-a", true},
		{"b-d", "e-c", false},
		{"m-p b-d", "n-a", true},
		{"b-d m-p", "n-a", false}, // the root of the tree hides the match
		{"b-d m-p x-z", "n-a", true},
		{"\x00-\x00", "-", false},
		{"\x00-\x00", "-\x00", false},
		{"-\x00", "a-", false},
		{"x-a b-d", "b-c", true},
	} {
		role := &authpb.Role{}
		for text := range strings.FieldsSeq(c.granted) {
			key, end, _ := strings.Cut(text, "-")
			role.KeyPermission = append(role.KeyPermission, &authpb.Permission{Key: []byte(key), RangeEnd: []byte(end)})
		}
		key, end, _ := strings.Cut(c.wanted, "-")
		g := &grants{roles: []*roleIndex{{role: role}}}
		if got := g.allow(authpb.Permission_READ, []byte(key), []byte(end)); got != c.want {
			t.Errorf("%q with %q: %t", c.wanted, c.granted, got)
		}
	}
}
