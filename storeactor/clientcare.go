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

// SpawnCaretaker starts the caretaker, the actor for the store's automatic maintenance. The caretaker compacts by age
// or by number of revisions, defragments, warns before the quota is reached, and disarms the NOSPACE alarm. It reads
// the store's State, and proposes compactions and alarm changes through the raft log, as a client does. A
// defragmentation is local.
func (c *Client) SpawnCaretaker(sys *actors.System, cfg CareConfig) (*Caretaker, error) {
	return caretaker.Spawn(sys, cfg, caretaker.CaredStore{
		State: c.State, Defragment: c.defragmentTo, DiskFree: dbfile.DiskOf(c.file).DiskFree, Raises: &c.raises,
		Checksum: c.revisionChecksum,
	})
}

// revisionChecksum implements caretaker.CaredStore.Checksum: it returns the checksum of a revision's first record. If
// that record is a deletion, it may not be found until it has been committed to the database.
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

// defragmentTo is like Defragment, but never blocks, so that an actor can call it. The result is sent to reply.
func (c *Client) defragmentTo(reply actors.Reply[struct{}]) {
	m := &backend.DefragmentFile{Reply: reply}
	if err := c.ref.Tell(actors.Normal, m); err != nil {
		m.Abort(err)
	}
}

// NoteQuotaRaise records the ID of a request with which this member raised, or tried to raise, its NOSPACE alarm
// because of the quota. An ID of 0 is ignored. --quota-auto-disarm disarms only alarms that the quota has raised.
func (c *Client) NoteQuotaRaise(id proto.RequestID) { c.raises.Note(id) }

// AdoptAlarm records the member's NOSPACE alarm, if it is active, as raised by the quota. It is called at a start,
// after the log has been applied and before any client is served, because the record of who raised the alarm does not
// survive a restart.
func (c *Client) AdoptAlarm(member proto.MemberID) {
	for _, a := range c.State().Alarms {
		if mvcc.AlarmIs(a, member, pb.AlarmType_NOSPACE) {
			c.raises.Note(a.By)
		}
	}
}

// Types of package internal/caretaker, which documents their fields and methods.
type (
	// Retention is how much history is kept by automatic compaction.
	Retention = caretaker.Retention
	// CareConfig configures the automatic maintenance that a Caretaker does.
	CareConfig = caretaker.CareConfig
	// Caretaker is the running actor for automatic maintenance.
	Caretaker = caretaker.Caretaker
)
