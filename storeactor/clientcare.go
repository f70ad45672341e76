package storeactor

import (
	"hash/crc32"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/caretaker"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// SpawnCaretaker starts the actor that does what a store needs from time to time without being asked: compactions by
// age or number of revisions, defragmentations, the warning before the quota is reached, and the end of the alarm. It
// reads the published state and asks through the log like everybody else.
func (c *Client) SpawnCaretaker(sys *actors.System, cfg CareConfig) (*Caretaker, error) {
	return caretaker.Spawn(sys, cfg, caretaker.CaredStore{
		State: c.State, Defragment: c.defragmentTo, DiskFree: dbfile.DiskOf(c.file).DiskFree, Raises: &c.raises,
		Checksum: c.revisionChecksum,
	})
}

// revisionChecksum is caretaker.CaredStore.Checksum. A deletion may be found only once it is in the database.
func (c *Client) revisionChecksum(revision proto.Revision) (checksum uint32, found bool) {
	v := c.View()
	defer v.Release()
	first := proto.Version{Main: revision}
	from := schema.AppendVersionKey(nil, first)
	to := schema.AppendVersionKey(nil, proto.Version{Main: revision, Sub: 1})
	err := mvcc.FileOf(v).Scan(proto.BucketKey, from, to, func(_, record []byte) bool {
		checksum = crc32.ChecksumIEEE(record)
		found = true
		return false
	})
	if err != nil || found {
		return checksum, err == nil
	}
	record, found := v.Value(first)
	return crc32.ChecksumIEEE(record), found
}

// defragmentTo is Defragment for an actor: it never waits.
func (c *Client) defragmentTo(reply actors.Reply[struct{}]) {
	m := &backend.DefragmentFile{Reply: reply}
	if err := c.ref.Tell(actors.Normal, m); err != nil {
		m.Abort(err)
	}
}

// NoteQuotaRaise says with which request the quota of this member raised its NOSPACE alarm, or tried to; 0 is none.
// --quota-auto-disarm ends no other alarm.
func (c *Client) NoteQuotaRaise(id proto.RequestID) { c.raises.Note(id) }

// AdoptAlarm makes the member's NOSPACE alarm, if it is raised now, the quota's: at a start, when the log is applied
// and no client was served yet, nobody knows any more who raised it.
func (c *Client) AdoptAlarm(member proto.MemberID) {
	for _, a := range c.State().Alarms {
		if mvcc.AlarmIs(a, member, pb.AlarmType_NOSPACE) {
			c.raises.Note(a.By)
		}
	}
}

// Types of package internal/caretaker, which documents their fields and methods.
type (
	// Retention is how much history is kept before it is compacted without being asked.
	Retention = caretaker.Retention
	// CareConfig says what a caretaker does.
	CareConfig = caretaker.CareConfig
	// Caretaker is the running caretaker.
	Caretaker = caretaker.Caretaker
)
