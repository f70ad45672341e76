package membercmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/memberlist"
)

// hexNameDigitsMax is the most hexadecimal digits that an argument may have and still be looked up as a member's name.
// It is the length of a container's default host name.
//
// A longer number is always treated as an ID, even if a member has that name. Otherwise a script that repeats `member
// remove ID` would also remove a successor that is named after the old ID.
const hexNameDigitsMax = 12

// findID returns the ID of the member whose name or hexadecimal ID is word. A short word such as "db1" could be either,
// so findID looks it up in the member list.
func findID(ctx context.Context, c *clientv3.Client, word string) (uint64, error) {
	id, notNumber := strconv.ParseUint(word, 16, 64)
	if notNumber == nil && len(word) > hexNameDigitsMax {
		return id, nil
	}
	list, err := c.MemberList(ctx)
	if err != nil {
		return 0, err
	}
	return choose(list.Members, word)
}

func choose(members []*pb.Member, word string) (uint64, error) {
	id, notNumber := strconv.ParseUint(word, 16, 64)
	var named []string
	var namedID uint64
	for _, m := range members {
		if notNumber == nil && m.ID == id {
			return id, nil
		}
		if m.Name == word && word != "" {
			named = append(named, memberlist.Hex(m.ID))
			namedID = m.ID
		}
	}
	switch {
	case len(named) == 1:
		return namedID, nil
	case len(named) > 1:
		return 0, fmt.Errorf("several members are named %q; give one of the IDs %s", word, strings.Join(named, ", "))
	case notNumber == nil:
		return id, nil // let the cluster reject the unknown ID with etcd's usual error
	}
	hint := ""
	if slices.ContainsFunc(members, func(m *pb.Member) bool { return m.Name == "" }) {
		hint = ". A member that has never started has only an ID"
	}
	return 0, fmt.Errorf(`%q is neither the name nor the ID of a member; "troupectl member list" shows them%s`, word, hint)
}
