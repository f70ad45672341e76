package member

import (
	"context"
	"errors"
	"time"

	"troupe/cmd/node/autobootstrap"
)

// NotServing begins what a member waits for that has data, but must not serve it.
const NotServing = "this member does not serve its data: "

var errNotServing = errors.New(NotServing + "its /readyz says why")

// Opener gathers the facts of a start and decides from them. Its methods run as jobs. Two calls of TryOpen never
// overlap, but AskBackup may still be blocked when the next begins.
type Opener interface {
	// TryOpen examines the member's files. It leaves them open with ActionServe.
	TryOpen(context.Context, Learnt) Decision
	// AskBackup reads the archive for the next TryOpen. It calls answered whenever the object store has answered.
	AskBackup(ctx context.Context, answered func())
}

// Learnt is what the actor has found out for a TryOpen.
type Learnt struct {
	// BackupAsked says that AskBackup has ended, or has been silent for too long.
	BackupAsked bool
	// Leader says that the cluster of the damaged files has a leader, which could replace this member.
	Leader bool
	// Plan is the cluster that has admitted this member or is founded with it, or nil.
	Plan *autobootstrap.Plan
}

// Action is what a member does with its files.
type Action uint8

// The verdicts.
const (
	// ActionServe starts raft on the files.
	ActionServe Action = iota + 1
	// ActionRefuse ends the member.
	ActionRefuse
	// ActionWait looks again, because a fact is unknown.
	ActionWait
	// ActionWithhold looks again, because the files are sound but must not be served.
	ActionWithhold
	// ActionAskBackup looks again with the archive's answer.
	ActionAskBackup
	// ActionSearch looks for a cluster, because there are no files.
	ActionSearch
	// ActionRepair waits for a leader of the cluster that the damaged files come from. It changes nothing.
	ActionRepair
	// ActionReplace asks that leader to replace the member.
	ActionReplace
	// ActionPostpone looks again, because there are no files, and the cluster of the flags must not be founded yet.
	ActionPostpone
	// ActionBootstrap founds that cluster. The look does that itself, and ends with the verdict on the new files.
	ActionBootstrap
)

// Decision is the result of a TryOpen.
type Decision struct {
	Action Action
	// Reason says why the member does not serve, and what an operator can do. It is nil with ActionServe,
	// ActionAskBackup and ActionSearch.
	Reason error
	// AutoBootstrap is set with ActionSearch, ActionRepair and ActionReplace.
	AutoBootstrap *AutoBootstrap
	// BackupTimeout is set with ActionAskBackup. It is how long the archive's first answer may take.
	BackupTimeout time.Duration
}

// AwaitDelay reports whether the start has to wait for peers, a disk or an operator. It returns false once the files
// are open or refused without such a wait, or ctx has ended.
func (c *Client) AwaitDelay(ctx context.Context) bool {
	delayed, _ := c.ref.Await(ctx, c.delayed)
	return delayed
}

// AwaitOpened waits until the files may be served. It returns the reason if they are refused.
func (c *Client) AwaitOpened(ctx context.Context) error {
	_, err := c.AwaitPlan(ctx)
	return err
}

// noteBackupResponse may be called very often, so it takes no place in the mailbox.
func (c *Client) noteBackupResponse() {
	if !c.backupResponded.Swap(true) {
		c.ref.Tick()
	}
}
