package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"troupe/proto"
)

// V2File is a key that a client of the v2 API wrote. Expires is zero if it has no TTL.
type V2File struct {
	Path, Value string
	Expires     time.Time
}

// DecodeV2Store reads the data of a .snap file. It returns the members without their names and client URLs, and the
// keys of the v2 API.
func DecodeV2Store(data []byte) (m *proto.Membership, keys []V2File, err error) {
	var store struct{ Root *v2Node }
	if err := json.Unmarshal(data, &store); err != nil {
		return nil, nil, fmt.Errorf("v2 store: %w", err)
	}
	m = &proto.Membership{}
	cluster := store.Root.children()["0"].children()
	for name, dir := range cluster["members"].children() {
		id, err := strconv.ParseUint(name, 16, 64)
		member := proto.Member{ID: proto.MemberID(id)}
		if attributes := dir.children()["raftAttributes"]; err == nil && attributes != nil {
			err = json.Unmarshal([]byte(attributes.Value), &member)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("member %s of the v2 store: %w", name, err)
		}
		m.Members = append(m.Members, member)
	}
	slices.SortFunc(m.Members, func(a, b proto.Member) int { return cmp.Compare(a.ID, b.ID) })
	for name := range cluster["removed_members"].children() {
		id, err := strconv.ParseUint(name, 16, 64)
		if err != nil {
			return nil, nil, fmt.Errorf("removed member of the v2 store: %w", err)
		}
		m.Removed = append(m.Removed, proto.MemberID(id))
	}
	slices.Sort(m.Removed)
	for _, node := range store.Root.children()["1"].children() {
		keys = node.appendFiles(keys)
	}
	return m, keys, nil
}

// FollowsTakeover reports whether the data of a .snap file was written by troupe, after the member id had published its
// name and client URLs, and so had begun to serve. It recognizes troupe's files by the empty event history of their v2
// store. In etcd's files that history is never empty, because it includes the creation of the members.
func FollowsTakeover(data []byte, id proto.MemberID) bool {
	var store struct {
		Root       *v2Node
		WatcherHub struct {
			EventHistory struct{ Queue struct{ Size, Capacity int } }
		}
	}
	if json.Unmarshal(data, &store) != nil {
		return false
	}
	events := store.WatcherHub.EventHistory.Queue
	member := store.Root.children()["0"].children()["members"].children()[id.String()]
	return events.Capacity > 0 && events.Size == 0 && member.children()["attributes"] != nil
}

// children returns the nodes in a directory. It returns nil if n is a file or nil.
func (n *v2Node) children() map[string]*v2Node {
	if n == nil {
		return nil
	}
	return n.Children
}

func (n *v2Node) appendFiles(files []V2File) []V2File {
	if n != nil && n.Children == nil {
		return append(files, V2File{n.Path, n.Value, n.ExpireTime})
	}
	for _, child := range n.children() {
		files = child.appendFiles(files)
	}
	return files
}
