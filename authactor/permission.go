package authactor

import (
	"bytes"
	"slices"
	"sort"
	"sync"

	"go.etcd.io/etcd/api/v3/authpb"
)

// keyBound is one side of a key interval. The empty bound lies above all keys.
type keyBound []byte

func (a keyBound) compare(b keyBound) int {
	if len(a) == 0 || len(b) == 0 {
		return len(b) - len(a)
	}
	return bytes.Compare(a, b)
}

func (a keyBound) below(b keyBound) bool { return a.compare(b) < 0 }

// keyInterval is the keys from begin up to, but excluding, end.
type keyInterval struct{ begin, end keyBound }

// intervalOf converts a key and range end of the API.
func intervalOf(key, end []byte) keyInterval {
	switch string(end) {
	case "":
		return keyInterval{key, append(slices.Clip(key), 0)}
	case "\x00":
		return keyInterval{key, nil}
	}
	return keyInterval{key, end}
}

func (i keyInterval) empty() bool { return !i.begin.below(i.end) }

// grants is the permissions of a list of roles. They are indexed on first use, so that a change to a role costs little
// for each user who holds it.
type grants struct {
	roles   []*authpb.Role
	indexes [2]grantIndex // by Permission_READ and Permission_WRITE
}

type grantIndex struct {
	mergeOnce sync.Once
	merged    []keyInterval // sorted, with a gap between any two

	treeOnce sync.Once
	tree     *intervalNode
}

// intervals lists the permissions that include kind, in stored order.
func (g *grants) intervals(kind authpb.Permission_Type) []keyInterval {
	var list []keyInterval
	for _, role := range g.roles {
		for _, p := range role.KeyPermission {
			if p.PermType == kind || p.PermType == authpb.Permission_READWRITE {
				list = append(list, intervalOf(p.Key, p.RangeEnd))
			}
		}
	}
	return list
}

// allow reports whether the permissions together cover a range for reading or for writing.
func (g *grants) allow(kind authpb.Permission_Type, key, end []byte) bool {
	x := &g.indexes[kind]
	x.mergeOnce.Do(func() { x.merge(g.intervals(kind)) })
	i := sort.Search(len(x.merged), func(i int) bool { return keyBound(key).below(x.merged[i].end) })
	if i == len(x.merged) || keyBound(key).below(x.merged[i].begin) {
		return false
	}
	if len(end) == 0 {
		return true
	}
	wanted := intervalOf(key, end)
	if !wanted.empty() {
		return !x.merged[i].end.below(wanted.end)
	}
	x.treeOnce.Do(func() { x.tree = newIntervalTree(g.intervals(kind)) })
	return x.tree.covers(wanted)
}

func (x *grantIndex) merge(list []keyInterval) {
	slices.SortFunc(list, func(a, b keyInterval) int { return a.begin.compare(b.begin) })
	for _, next := range list {
		switch last := len(x.merged) - 1; {
		case next.empty(): // old versions of etcd stored such permissions
		case last < 0 || x.merged[last].end.below(next.begin):
			x.merged = append(x.merged, next)
		case x.merged[last].end.below(next.end):
			x.merged[last].end = next.end
		}
	}
}
