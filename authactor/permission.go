package authactor

import (
	"bytes"
	"slices"
	"sort"
	"sync"
	"weak"

	"go.etcd.io/etcd/api/v3/authpb"
)

// keyBound is the begin or the end of a key interval. An empty keyBound sorts after all keys.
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

// intervalOf converts a key and a range end, as etcd's API defines them, to a keyInterval.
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

// roleIndex is a searchable form of one role's permissions. All users who hold the role share its index, so the memory
// for indexes does not grow with the number of users. The index is built on first use, so that a series of changes to a
// role does not rebuild it each time.
type roleIndex struct {
	role  *authpb.Role
	kinds [2]struct { // indexed by Permission_READ and Permission_WRITE
		once   sync.Once
		merged []keyInterval // sorted; no two intervals overlap or touch
	}
}

// intervals returns the key intervals on which the role has the permission kind or READWRITE, in stored order.
func (x *roleIndex) intervals(kind authpb.Permission_Type) []keyInterval {
	var list []keyInterval
	for _, p := range x.role.KeyPermission {
		if p.PermType == kind || p.PermType == authpb.Permission_READWRITE {
			list = append(list, intervalOf(p.Key, p.RangeEnd))
		}
	}
	return list
}

// reach reports whether the role permits key, and returns the end of the permitted interval that contains key.
func (x *roleIndex) reach(kind authpb.Permission_Type, key keyBound) (end keyBound, permitted bool) {
	index := &x.kinds[kind]
	index.once.Do(func() { index.merged = mergeIntervals(x.intervals(kind)) })
	return reachIn(index.merged, key)
}

// reachIn reports whether one of the intervals contains key, and returns the end of that interval. merged must be a
// result of mergeIntervals.
func reachIn(merged []keyInterval, key keyBound) (end keyBound, permitted bool) {
	i := sort.Search(len(merged), func(i int) bool { return key.below(merged[i].end) })
	if i == len(merged) || key.below(merged[i].begin) {
		return nil, false
	}
	return merged[i].end, true
}

func mergeIntervals(list []keyInterval) (merged []keyInterval) {
	slices.SortFunc(list, func(a, b keyInterval) int { return a.begin.compare(b.begin) })
	for _, next := range list {
		switch last := len(merged) - 1; {
		case next.empty(): // old versions of etcd stored such permissions
		case last < 0 || merged[last].end.below(next.begin):
			merged = append(merged, next)
		case merged[last].end.below(next.end):
			merged[last].end = next.end
		}
	}
	return merged
}

// grants has the combined permissions of all roles of one user.
type grants struct {
	roles []*roleIndex

	// mu guards trees and merged, which are both indexed by Permission_READ and Permission_WRITE.
	//
	// trees caches the interval trees that check empty and inverted ranges (see intervalNode). A tree's shape depends
	// on all roles of the user, so users cannot share a tree. The pointers are weak, so that the trees of many users
	// cannot fill the memory.
	mu    sync.Mutex
	trees [2]weak.Pointer[intervalNode]
	// merged caches the merged intervals of all the user's roles, for checks that would otherwise search many roles
	// repeatedly. These pointers are weak too.
	merged [2]weak.Pointer[[]keyInterval]
}

// allow reports whether the permissions together cover a range for reading or for writing.
func (g *grants) allow(kind authpb.Permission_Type, key, end []byte) bool {
	search := grantSearch{grants: g, kind: kind}
	reach, permitted := search.reach(key)
	if !permitted || len(end) == 0 {
		return permitted
	}
	wanted := intervalOf(key, end)
	if wanted.empty() {
		return g.tree(kind).covers(wanted)
	}
	for permitted && reach.below(wanted.end) { // another role may permit the keys from reach on
		reach, permitted = search.reach(reach)
	}
	return permitted
}

// roleSearchesMax is the number of searches in the indexes of single roles after which one permission check switches to
// a merged index of all the user's roles. The switch happens between two key lookups, so the first lookup still
// searches every role. Without the switch, a range or a lease whose keys are spread over 500 roles would search each of
// those roles 500 times.
const roleSearchesMax = 16

// grantSearch looks up keys in a user's permissions during one permission check.
type grantSearch struct {
	*grants
	kind         authpb.Permission_Type
	roleSearches int
	all          *[]keyInterval
}

// reach reports whether a role permits key, and returns the end of a permitted interval that contains key.
func (s *grantSearch) reach(key keyBound) (end keyBound, permitted bool) {
	if s.all == nil && s.roleSearches >= roleSearchesMax && len(s.roles) > 1 {
		s.all = untilCollected(s.grants, &s.merged[s.kind], s.kind,
			func(list []keyInterval) *[]keyInterval { return new(mergeIntervals(list)) })
	}
	if s.all != nil {
		return reachIn(*s.all, key)
	}
	s.roleSearches += len(s.roles)
	end = key
	for _, role := range s.roles {
		if reach, found := role.reach(s.kind, key); found && end.below(reach) {
			end, permitted = reach, true
		}
	}
	return end, permitted
}

// tree returns etcd's interval tree of the permissions that include kind.
func (g *grants) tree(kind authpb.Permission_Type) *intervalNode {
	return untilCollected(g, &g.trees[kind], kind, newIntervalTree)
}

// untilCollected returns an index of all the user's permissions that include kind. The index is cached in the weak
// pointer kept. If there is no cached index, or the garbage collector has freed it, untilCollected calls build to make
// a new one.
func untilCollected[Index intervalNode | []keyInterval](g *grants, kept *weak.Pointer[Index],
	kind authpb.Permission_Type, build func([]keyInterval) *Index) *Index {
	g.mu.Lock()
	defer g.mu.Unlock()
	index := kept.Value()
	if index == nil {
		var list []keyInterval
		for _, role := range g.roles {
			list = append(list, role.intervals(kind)...)
		}
		index = build(list)
		*kept = weak.Make(index)
	}
	return index
}
