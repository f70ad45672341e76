package authcmd

import (
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

func showRole(e *cli.Env, name string, r *clientv3.AuthRoleGetResponse) error {
	permissions := r.Perm
	if name == root && len(permissions) == 0 {
		permissions = []*authpb.Permission{{PermType: clientv3.PermReadWrite, RangeEnd: []byte(unbounded)}}
	}
	reads := []string{"KV Read:"}
	writes := []string{"KV Write:"}
	for _, p := range permissions {
		line := "\t" + e.Data(describePermission(string(p.Key), string(p.RangeEnd)))
		if p.PermType != clientv3.PermWrite {
			reads = append(reads, line)
		}
		if p.PermType != clientv3.PermRead {
			writes = append(writes, line)
		}
	}
	lines := slices.Concat([]string{"Role " + e.Data(name)}, reads, writes)
	return show(e, (*pb.AuthRoleGetResponse)(r), lines, func(f cli.Fields) {
		for _, p := range r.Perm {
			f.Word("PermType", " "+p.PermType.String()) // etcdctl also prints two spaces before this value
			f.Quoted("Key", string(p.Key))
			f.Quoted("RangeEnd", string(p.RangeEnd))
		}
	})
}

func describePermission(key, end string) string {
	if key != "" && end == clientv3.GetPrefixRangeEnd(key) {
		return describeKeys(key, end) + " (prefix " + key + ")"
	}
	return describeKeys(key, end)
}

func describeKeys(key, end string) string {
	switch end {
	case "":
		return key
	case unbounded:
		return "[" + key + ", <open ended>"
	}
	return "[" + key + ", " + end + ")"
}
