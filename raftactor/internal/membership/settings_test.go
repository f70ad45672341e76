package membership

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// play applies steps such as "2=AB", in which member 2 publishes the keys A and B. Instead of keys, "old" is a program
// that does not publish, "off" has no backup, "moved" has another store, and "gone" removes the member.
// It requires that the writes keep the stored records equal to the membership.
func play(t *testing.T, size int, steps string) (m *proto.Membership, stored map[string]string) {
	m, stored = &proto.Membership{}, map[string]string{}
	for id := range proto.MemberID(size) {
		m.Members = append(m.Members, proto.Member{ID: id + 1})
	}
	for i, step := range strings.Fields(steps) {
		id, keys := uint64(step[0]-'0'), step[2:]
		r := &membershippb.ClusterMemberAttrSetRequest{Member_ID: id,
			MemberAttributes: &membershippb.Attributes{ClientUrls: []string{"url"}}}
		p := &proto.Publication{Settings: proto.MemberSettings{Backup: &proto.BackupSettings{Store: "s"}}}
		switch keys {
		case "", "old", "gone":
		case "off":
			p.Settings.Backup = nil
		case "moved":
			p.Settings.Backup.Store = "other"
		default:
			p.Settings.Backup.Keys = strings.Split(keys, "")
		}
		if keys != "old" {
			p.AttachTo(r)
		}
		var writes []proto.BucketWrite
		if keys == "gone" {
			m, writes = ApplyConfChange(m, &raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &id},
				MemberContext{})
		} else {
			m, writes = ApplyAttributes(m, r, proto.Index(i+1))
		}
		for _, w := range writes {
			if w.Bucket == proto.BucketMembers {
				stored[string(w.Key)] = string(w.Value)
			}
		}
		for _, member := range m.Members {
			var record proto.StoredMember
			_ = json.Unmarshal([]byte(stored[member.ID.String()]), &record) // a member that has not started has none
			if !reflect.DeepEqual(record.Settings, m.Settings[member.ID]) {
				t.Errorf("%s: after %s, member %v has stored %+v", steps, step, member.ID, record.Settings)
			}
		}
	}
	return m, stored
}

func TestKeyAgreement(t *testing.T) {
	const allA, allB = "1=A 2=A 3=A ", "1=A 2=A 3=A 1=B 2=B 3=B "
	for name, c := range map[string]struct {
		size        int
		steps, want string
	}{
		"the first member to start":          {3, "1=A", ""},
		"a majority has started":             {3, "1=A 2=A", "A"},
		"one member has new keys":            {3, allA + "1=B", "A"},
		"a majority has new keys":            {3, allA + "1=B 2=B", "B"},
		"half of the members":                {2, "1=A 2=A 1=B", "A"},
		"a key is added":                     {3, allA + "1=AB 2=AB", "AB"},
		"no keys":                            {3, allA + "1= 2= 3=", "A"},
		"no keys prevent no agreement":       {4, "1=B 2=B 3=A 4=", "B"},
		"no keys help no minority":           {3, allA + "2= 3= 1=B", "A"},
		"a majority returns":                 {3, allB + "1=A 2=A", "B"},
		"a majority adds a retired key":      {3, allB + "1=AB 2=AB", "B"},
		"all return":                         {3, allB + "1=A 2=A 3=A", "A"},
		"the last holdout is removed":        {3, allB + "1=A 2=A 3=gone", "A"},
		"a member without a backup":          {3, "1=A 2=off 3=off 1=B", "B"},
		"members with another store":         {3, allA + "2=moved 3=moved 1=B", "B"},
		"a new member has not started":       {4, allA + "1=B 2=B", "B"},
		"beside an earlier release":          {3, allA + "3=old", ""},
		"changed under an earlier release":   {3, allA + "1=old 2=old 1=B 2=C", ""},
		"the earlier release is removed":     {3, allA + "3=old 3=gone", "A"},
		"upgraded again with a new majority": {3, allA + "1=old 2=old 1=B 2=B", "B"},
	} {
		m, _ := play(t, c.size, c.steps)
		got := ""
		if a := m.KeyAgreement("s"); a != nil {
			got = strings.Join(a.Keys, "")
		}
		if got != c.want {
			t.Errorf("%s: the keys are %q, want %q", name, got, c.want)
		}
	}
}

func TestSettings_AreNotStoredWithoutABackup(t *testing.T) {
	for _, steps := range []string{"1=off 2=off", "1=A 2=off 1=off"} {
		if _, stored := play(t, 2, steps); strings.Contains(fmt.Sprint(stored), "troupe") {
			t.Errorf("%s: the records are %v", steps, stored)
		}
	}
}
