package membership

import (
	"fmt"
	"path"
	"strings"
	"time"

	"troupe/proto"
)

// The membership in the form of etcd's v2 store, which is the data of a .snap file and of a snapshot message. etcd 3.7
// never reads it; 3.6 and earlier build their membership from it, and so do tools. Only what those read is filled with
// meaning: the directories, the members, the removed ids and the cluster version. The history and the counters are
// those of a store in which nothing has happened.

// v2HistorySlots is the number of slots in the store's history, all of which are written out.
const v2HistorySlots = 1000

// v2StoreFormat is the whole store. Its arguments are the root node, the history's slots, their number, and the index.
const v2StoreFormat = `{"Root":%[1]s,` +
	`"WatcherHub":{"EventHistory":{` +
	`"Queue":{"Events":[%[2]s],"Size":0,"Front":0,"Back":0,"Capacity":%[3]d},"StartIndex":%[4]d,"LastIndex":%[4]d}},` +
	`"CurrentIndex":%[4]d,` +
	`"Stats":{"getsSuccess":0,"getsFail":0,"setsSuccess":0,"setsFail":0,"deleteSuccess":0,"deleteFail":0,` +
	`"updateSuccess":0,"updateFail":0,"createSuccess":0,"createFail":0,"compareAndSwapSuccess":0,` +
	`"compareAndSwapFail":0,"compareAndDeleteSuccess":0,"compareAndDeleteFail":0,"expireCount":0,"watchers":0},` +
	`"CurrentVersion":2}`

// v2Node is a file or a directory. A file's Children are null, a directory's an object.
type v2Node struct {
	Path          string
	CreatedIndex  uint64
	ModifiedIndex uint64
	ExpireTime    time.Time
	Value         string
	Children      map[string]*v2Node
}

// v2RaftAttributes is what a member's raftAttributes file holds.
type v2RaftAttributes struct {
	PeerURLs  []string `json:"peerURLs"`
	IsLearner bool     `json:"isLearner,omitempty"`
}

// v2Attributes is what a member's attributes file holds.
type v2Attributes struct {
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

func v2Dir(at string, index uint64) *v2Node {
	return &v2Node{Path: at, CreatedIndex: index, ModifiedIndex: index, Children: map[string]*v2Node{}}
}

// file puts a file into a directory.
func (n *v2Node) file(name, value string, index uint64) {
	n.Children[name] = &v2Node{Path: path.Join(n.Path, name), CreatedIndex: index, ModifiedIndex: index, Value: value}
}

// dir makes a directory in a directory.
func (n *v2Node) dir(name string, index uint64) *v2Node {
	child := v2Dir(path.Join(n.Path, name), index)
	n.Children[name] = child
	return child
}

// EncodeV2Members gives the membership in that form. index is put wherever the store counts its own changes.
func EncodeV2Members(m *proto.Membership, index uint64) []byte {
	root := v2Dir("/", 0)
	root.dir("1", 0)
	cluster := root.dir("0", 0)
	members := cluster.dir("members", index)
	for i := range m.Members {
		member := &m.Members[i]
		dir := members.dir(member.ID.String(), index)
		dir.file("raftAttributes", string(encodeJSON(&v2RaftAttributes{member.PeerURLs, member.IsLearner})), index)
		if len(member.ClientURLs) > 0 {
			dir.file("attributes", string(encodeJSON(&v2Attributes{member.Name, member.ClientURLs})), index)
		}
	}
	if len(m.Removed) > 0 {
		removed := cluster.dir("removed_members", index)
		for _, id := range m.Removed {
			removed.file(id.String(), "", index)
		}
	}
	if m.ClusterVersion != "" {
		cluster.file("version", m.ClusterVersion, index)
	}
	slots := strings.Repeat("null,", v2HistorySlots-1) + "null"
	return fmt.Appendf(nil, v2StoreFormat, encodeJSON(root), slots, v2HistorySlots, index)
}
