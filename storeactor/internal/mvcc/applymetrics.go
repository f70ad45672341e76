package mvcc

import (
	"troupe/proto"
	"troupe/storeactor/internal/applymetrics"
)

// countedKind is the kind under which an executed command is counted. etcd does not count an entry that it refuses for
// lack of the root role.
func (m *Machine) countedKind(c *proto.Command, err error) applymetrics.Op {
	r := c.Request
	switch {
	case r == nil:
		return applyInternalKind(c)
	case err != nil && proto.RootOnlyEntry(r) && m.checkPermission(r) != nil,
		c.Answer == nil && (r.Range != nil || isAuthQuery(r)):
		return applymetrics.None
	}
	return applymetrics.OpOf(r)
}

// applyInternalKind tells the requests that apply has executed itself by what they write.
func applyInternalKind(c *proto.Command) applymetrics.Op {
	if c.Answered == nil || len(c.Writes) == 0 {
		return applymetrics.None
	}
	switch w := &c.Writes[0]; {
	case w.Bucket == proto.BucketMembers:
		return applymetrics.MemberAttributes
	case isClusterVersion(w):
		return applymetrics.ClusterVersion
	}
	return applymetrics.Downgrade
}
