package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"troupe/proto"
)

// DecodeV2Store reads the data of a .snap file. It returns the members without their names and client URLs, and the
// paths of the keys that clients of the v2 API wrote.
func DecodeV2Store(data []byte) (m *proto.Membership, keys []string, err error) {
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

// children is nil for a file and for a missing node.
func (n *v2Node) children() map[string]*v2Node {
	if n == nil {
		return nil
	}
	return n.Children
}

func (n *v2Node) appendFiles(paths []string) []string {
	if n != nil && n.Children == nil {
		return append(paths, n.Path)
	}
	for _, child := range n.children() {
		paths = child.appendFiles(paths)
	}
	return paths
}
