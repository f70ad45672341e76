package member

import (
	"context"
	"errors"
	"time"

	"troupe/cmd/node/autobootstrap"
)

// NotServing is the prefix of the reason for waiting that a member reports if it has data, but must not serve it.
const NotServing = "this member does not serve its data: "

var errNotServing = errors.New(NotServing + "its /readyz says why")

// Opener examines the member's data directory, and decides what the member does with it. Its methods run as jobs. Two
// calls of TryOpen never overlap, but a call of AskBackup may still be blocked when the next TryOpen begins.
type Opener interface {
	// TryOpen makes one start attempt. If it returns ActionServe, it leaves the member's files open.
	TryOpen(context.Context, Learnt) Decision
	// AskBackup reads the continuous backup, and keeps the result for the next TryOpen. It calls answered whenever the
	// object store responds.
	AskBackup(ctx context.Context, answered func())
}

// Learnt holds what the actor has found out between two start attempts. It is the input of Opener.TryOpen.
type Learnt struct {
	// BackupAsked is true if AskBackup has just ended, or the actor has given up waiting for it.
	BackupAsked bool
	// Leader is true if the cluster that the corrupt files belong to has a leader, which could replace this member.
	Leader bool
	// Plan describes the cluster that has admitted this member, or that is being bootstrapped with it. It is nil until
	// there is such a cluster.
	Plan *autobootstrap.Plan
}

// Action is what a member does with its files.
type Action uint8

// The actions that a start attempt can decide on.
const (
	// ActionServe starts raft on the files.
	ActionServe Action = iota + 1
	// ActionRefuse makes the start fail.
	ActionRefuse
	// ActionWait makes another start attempt later, because a fact could not be determined.
	ActionWait
	// ActionWithhold makes another start attempt later, because the files are intact but must not be served.
	ActionWithhold
	// ActionAskBackup runs Opener.AskBackup, and then makes another start attempt with its result.
	ActionAskBackup
	// ActionSearch asks the peers for a cluster, because the member has no files.
	ActionSearch
	// ActionRepair waits for a leader of the cluster that the member's corrupt files belong to. It changes nothing.
	ActionRepair
	// ActionReplace asks the leader of the member's cluster to replace the member, whose files are corrupt.
	ActionReplace
	// ActionPostpone makes another start attempt later, because the member has no files, and must not bootstrap the
	// cluster of its flags yet.
	ActionPostpone
	// ActionBootstrap bootstraps the cluster of the member's flags. TryOpen never returns this action. It creates the
	// files itself, and then returns its decision about the new files.
	ActionBootstrap
)

// Decision is the result of a TryOpen.
type Decision struct {
	Action Action
	// Reason explains why the member does not serve, and what an operator can do. It is nil with ActionServe,
	// ActionAskBackup and ActionSearch.
	Reason error
	// AutoBootstrap is set with ActionSearch, ActionRepair and ActionReplace.
	AutoBootstrap *AutoBootstrap
	// BackupTimeout is set with ActionAskBackup. It limits the wait for the object store's first response.
	BackupTimeout time.Duration
}

// AwaitDelay blocks until it is known whether the start has to wait for peers, a disk or an operator, and returns true
// if so. It returns false if the files are opened or refused without such a wait, or if ctx ends.
func (c *Client) AwaitDelay(ctx context.Context) bool {
	delayed, _ := c.ref.Await(ctx, c.delayed)
	return delayed
}

// AwaitOpened waits until the files may be served. It returns the reason if they are refused.
func (c *Client) AwaitOpened(ctx context.Context) error {
	_, err := c.AwaitPlan(ctx)
	return err
}

// noteBackupResponse tells the actor that the object store has responded. It may be called very often, so it sets a
// flag and wakes the actor, instead of queueing a message.
func (c *Client) noteBackupResponse() {
	if !c.backupResponded.Swap(true) {
		c.ref.Tick()
	}
}
