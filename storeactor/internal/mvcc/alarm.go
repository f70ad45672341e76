package mvcc

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// AlarmIs reports whether a is that member's alarm of that kind, whoever raised it.
func AlarmIs(a codec.Alarm, member proto.MemberID, kind pb.AlarmType) bool {
	return a.Member == member && a.Type == kind
}

// raised reports whether any member has raised the alarm.
func raised(alarms []codec.Alarm, kind pb.AlarmType) bool {
	return slices.ContainsFunc(alarms, func(a codec.Alarm) bool { return a.Type == kind })
}

// alarm executes an alarm request. Raising and clearing are idempotent; the answer lists what now is, or was, raised.
// The list is replaced, never changed, because the published state shares it. An alarm that is raised again is the
// later request's: who raises by hand what the quota has raised wants it to stay.
func (m *Machine) alarm(r *pb.AlarmRequest, by proto.RequestID) (*proto.Result, error) {
	a := codec.Alarm{Member: proto.MemberID(r.MemberID), Type: r.Alarm, By: by}
	at := slices.IndexFunc(m.alarms, func(b codec.Alarm) bool { return AlarmIs(b, a.Member, a.Type) })
	var listed []codec.Alarm
	switch r.Action {
	case pb.AlarmRequest_GET:
		if r.MemberID == defragNoticeID {
			m.defragNotices++
		}
		return codec.BytesResult(m.revision, codec.EncodeAlarms(m.alarms, r.Alarm)), nil
	case pb.AlarmRequest_ACTIVATE:
		if a.Type == pb.AlarmType_NONE {
			break
		}
		listed = []codec.Alarm{a}
		if at >= 0 {
			m.setAlarms(slices.Replace(slices.Clone(m.alarms), at, at+1, a))
			break
		}
		m.setAlarms(append(slices.Clone(m.alarms), a))
		m.out.put(proto.BucketAlarm, codec.AlarmRecord(a), nil)
	case pb.AlarmRequest_DEACTIVATE:
		if at < 0 {
			break
		}
		listed = []codec.Alarm{a}
		m.setAlarms(slices.Delete(slices.Clone(m.alarms), at, at+1))
		m.out.delete(proto.BucketAlarm, codec.AlarmRecord(a))
	}
	return codec.BytesResult(m.revision, codec.EncodeAlarms(listed, pb.AlarmType_NONE)), nil
}

// setAlarms takes over a new list, and puts it into the order in which alarms are listed: kind, then member.
func (m *Machine) setAlarms(alarms []codec.Alarm) {
	slices.SortFunc(alarms, func(a, b codec.Alarm) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Member, b.Member))
	})
	m.alarms = alarms
	m.noSpace = raised(alarms, pb.AlarmType_NOSPACE)
	m.corrupt = raised(alarms, pb.AlarmType_CORRUPT)
}

// gate refuses what the raised alarms forbid. It looks at replicated data only, and comes before anything else.
func (m *Machine) gate(r *pb.InternalRaftRequest) error {
	if m.corrupt {
		switch {
		case r.Put != nil, r.Range != nil, r.DeleteRange != nil, r.Txn != nil, r.Compaction != nil,
			r.LeaseGrant != nil, r.LeaseRevoke != nil:
			return schema.ErrCorrupt
		}
	}
	if m.noSpace && QuotaCost(r) > 0 {
		return schema.ErrNoSpace
	}
	return nil
}
