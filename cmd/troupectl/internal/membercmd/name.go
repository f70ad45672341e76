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

// hexNameDigitsMax is the length of a container's host name. A longer number is an ID, even if it is also the name of a
// member: a script that repeats a removal must not remove the successor.
const hexNameDigitsMax = 12

// findID returns the ID of the member that a word names. A name such as "db1" is also a number, so the list decides.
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
		return id, nil // the cluster refuses it, in etcd's words
	}
	hint := ""
	if slices.ContainsFunc(members, func(m *pb.Member) bool { return m.Name == "" }) {
		hint = ". A member that has never started has only an ID"
	}
	return 0, fmt.Errorf(`%q is neither the name nor the ID of a member; "troupectl member list" shows them%s`, word, hint)
}
