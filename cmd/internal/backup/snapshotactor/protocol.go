package snapshotactor

import "troupe/proto"

type message interface{ isMessage() }

type (
	// ready is sent by Client.Ready.
	ready struct{}
	// backupDue and checkDue come from timers. backupDue starts the next backup. checkDue makes the actor check the
	// running backup for a stall or a full disk.
	backupDue struct{}
	checkDue  struct{}
	// listed, inspected and written are the results of listJob, inspectJob and writeJob.
	listed struct {
		series *series
		err    error
	}
	inspected struct {
		snapshot Snapshot // nil after an error
		revision proto.Revision
		err      error
	}
	written struct {
		path     string
		revision proto.Revision
		bytes    int64
		err      error
	}
)

func (ready) isMessage()     {}
func (backupDue) isMessage() {}
func (checkDue) isMessage()  {}
func (listed) isMessage()    {}
func (inspected) isMessage() {}
func (written) isMessage()   {}

// Abort implements actors.Aborter.
func (m inspected) Abort(error) {
	if m.snapshot != nil {
		_ = m.snapshot.Close()
	}
}
