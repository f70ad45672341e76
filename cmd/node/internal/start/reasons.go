package start

import (
	"cmp"
	"errors"
	"fmt"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/peers"
	"troupe/cmd/node/internal/repair"
	"troupe/cmd/node/member"
	"troupe/raftactor"
	"troupe/storeactor"
)

// attempt holds the Facts of one start attempt, and for each fact the error that explains it, if any.
type attempt struct {
	Facts
	filesErr, ownerErr, backupErr, earlierErr, peersErr, repairErr, writesErr error
	learnt                                                                    member.Learnt
	// asked is true once this attempt has queried the peers. responses are the results of that query.
	asked     bool
	responses []peers.Response
	// waysOut is the advice on how to recover from corrupt files.
	waysOut string
}

// failure returns the error of the failed file operation because of which this attempt decides to wait, or nil.
func (l *attempt) failure() error {
	switch {
	case Decide(l.Facts).Action != member.ActionWait:
		return nil
	case l.Files == FilesUnknown:
		return l.filesErr
	}
	return cmp.Or(l.repairErr, l.earlierErr)
}

// The following methods of attempt are the values of Row.reason in table.go. Each returns the message for the operator.

func (l *attempt) unknownFiles() error {
	if errors.Is(l.filesErr, storeactor.ErrFileLocked) {
		return fmt.Errorf("it needs another process to release its files: %w", l.filesErr)
	}
	remedy := "check the disk"
	if kind := lastingFailureOf(l.filesErr); kind != nil {
		remedy = kind.remedy
	}
	return fatal.Unmark(fmt.Errorf("it cannot tell whether its files are sound, and keeps looking: %w. If this lasts, %s",
		l.filesErr, remedy))
}

func (l *attempt) refusedFiles() error { return l.filesErr }

func (l *attempt) otherTimeline() error {
	return fmt.Errorf("an earlier start has failed with: %w. If the other members have been put right since, delete "+
		"member/findings in the data directory. To go on from these files alone, use --force-new-cluster", l.filesErr)
}

func (l *attempt) damage() error {
	err := l.filesErr
	if l.Files != FilesSetAside && !errors.Is(err, raftactor.ErrDataRolledBack) { // both already contain advice
		err = fmt.Errorf("%w. %s", err, l.waysOut)
	}
	if l.writesErr != nil {
		err = fmt.Errorf("%w. It cannot write new files: %w", err, l.writesErr)
	}
	if l.Mode&(Auto|AutoAlone) != 0 {
		return fatal.Unmark(err) // at level fatal, a script would delete the files that were not repaired
	}
	return err
}

func (l *attempt) unrepaired() error {
	return fatal.Unmark(fmt.Errorf("%w. This member does not repair itself: %w", l.damage(), l.repairErr))
}

// refusal returns the peers' objection to the start. If that objection has aborted the opening of the files, refusal
// returns filesErr, which wraps peersErr.
func (l *attempt) refusal() error { return cmp.Or(l.filesErr, l.peersErr) }

func (l *attempt) otherOwner() error { return l.ownerErr }

func (l *attempt) outdated() error { return l.backupErr }

func (l *attempt) outdatedEarlier() error { return l.earlierErr }

func (l *attempt) notForced() error {
	return fmt.Errorf("--force-new-cluster has changed nothing, because %w", l.backupErr)
}

// waysOut returns the advice for a member with corrupt files. It lists the ways to get the data back, the best first.
func (o *Opener) waysOut() string {
	rejoin := "remove this member and add it again"
	if repair.Enabled(o.Config) {
		rejoin = "this member can rejoin"
	}
	restore := "go back to a snapshot, as in docs/restore.md"
	if o.Backup != nil {
		restore = fmt.Sprintf("restore the archive at %s, as in docs/restore.md", o.Backup.Store)
	}
	salvage := walmatch.Dir{Data: config.DataDir(o.Config), WAL: o.Config.WALDir}.SalvageCommand()
	return "Keep these files. If other members have a quorum, " + rejoin + " with empty directories. If they have " +
		"none, these files may hold writes that the others lack: `troupectl data verify DIR...` with the files of all " +
		"members says how to keep them. If no member is sound, " + restore + ". As a last resort, `" + salvage +
		"` saves what can be read, which may include wrong values"
}

// ReferToNextStart adds advice to the error with which a running member has stopped, if the next start will deal with
// the cause. That is so for a corrupt or unreadable database, and for rolled-back data on a member that may repair
// itself. Other errors are returned unchanged.
func ReferToNextStart(cfg *config.Config, failure error) error {
	switch {
	case errors.Is(failure, storeactor.ErrFileDamaged), errors.Is(failure, storeactor.ErrFileUnreadable):
		return fmt.Errorf("%w. Keep the data directory and start this member again: the start checks all files, and "+
			"then serves, repairs the member or says how to recover", failure)
	case errors.Is(failure, raftactor.ErrDataRolledBack) && repair.Enabled(cfg):
		return fmt.Errorf("%w. Check that the right volume is mounted; on this one, the next start repairs the member",
			raftactor.ErrDataRolledBack)
	}
	return failure
}
