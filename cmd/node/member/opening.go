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

// Opener gathers the facts of a start and decides from them. Its methods run as jobs. Two calls of Look never overlap,
// but AskArchive may still be blocked when the next begins.
type Opener interface {
	// Look examines the member's files. It leaves them open with VerdictServe.
	Look(context.Context, Learnt) Decision
	// AskArchive reads the archive for the next Look. It calls answered whenever the object store has answered.
	AskArchive(ctx context.Context, answered func())
}

// Learnt is what the actor has found out for a Look.
type Learnt struct {
	// ArchiveAsked says that AskArchive has ended, or has been silent for too long.
	ArchiveAsked bool
	// Leader says that the cluster of the damaged files has a leader, which could replace this member.
	Leader bool
	// Plan is the cluster that has admitted this member or is founded with it, or nil.
	Plan *autobootstrap.Plan
}

// Verdict is what a member does with its files.
type Verdict uint8

// The verdicts.
const (
	// VerdictServe starts raft on the files.
	VerdictServe Verdict = iota + 1
	// VerdictRefuse ends the member.
	VerdictRefuse
	// VerdictWait looks again, because a fact is unknown.
	VerdictWait
	// VerdictWithhold looks again, because the files are sound but must not be served.
	VerdictWithhold
	// VerdictAskArchive looks again with the archive's answer.
	VerdictAskArchive
	// VerdictSearch looks for a cluster, because there are no files.
	VerdictSearch
	// VerdictRepair waits for a leader of the cluster that the damaged files come from. It changes nothing.
	VerdictRepair
	// VerdictReplace asks that leader to replace the member.
	VerdictReplace
	// VerdictPostpone looks again, because there are no files, and the cluster of the flags must not be founded yet.
	VerdictPostpone
	// VerdictFound founds that cluster. The look does that itself, and ends with the verdict on the new files.
	VerdictFound
)

// Decision is the result of a Look.
type Decision struct {
	Verdict Verdict
	// Reason says why the member does not serve, and what an operator can do. It is nil with VerdictServe,
	// VerdictAskArchive and VerdictSearch.
	Reason error
	// Formation is set with VerdictSearch, VerdictRepair and VerdictReplace.
	Formation *Formation
	// Patience is set with VerdictAskArchive. It is how long the archive's first answer may take.
	Patience time.Duration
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

// noteArchiveAnswer may be called very often, so it takes no place in the mailbox.
func (c *Client) noteArchiveAnswer() {
	if !c.archiveAnswered.Swap(true) {
		c.ref.Tick()
	}
}
