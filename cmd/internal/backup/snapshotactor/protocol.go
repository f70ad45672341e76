package snapshotactor

import "troupe/proto"

type message interface{ isMessage() }

type (
	// ready is Client.Ready.
	ready struct{}
	// backupDue and checkDue are the timers: of the next backup, and of the next look at the one under way.
	backupDue struct{}
	checkDue  struct{}
	// listed, inspected and written end the three jobs.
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
