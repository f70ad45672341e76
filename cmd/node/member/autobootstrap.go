package member

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
	"troupe/cmd/node/autobootstrap"
	"troupe/proto"
	"troupe/raftactor"
)

// questionsMax limits the questions from peers that are handled at once. Without it, they could fill the mailbox's
// Normal lane, which the requests to stop use too.
const questionsMax = 32

// firstQuestions is the reason for waiting that a searching member reports until its first round of questions ends.
const firstQuestions = "asking the members of --initial-cluster"

var errTooManyQuestions = errors.New("too many questions at once")

// AutoBootstrap holds the settings and functions that the actor needs for --initial-cluster-state=auto.
type AutoBootstrap struct {
	Self autobootstrap.Identity
	// AskAll sends a question to all URLs at once, and waits for the replies until the timeout.
	AskAll func(ctx context.Context, urls []string, q autobootstrap.Question, timeout time.Duration) []autobootstrap.Reply

	// The fields from Caller to Restore are used while the member searches for a cluster.
	//
	// Caller returns the URL of a peer that has just sent a raft request to this member, or "". It must not block.
	Caller func() string
	// Damaged is non-nil if the member is not empty, but has corrupt files. It identifies the cluster of those files.
	Damaged *autobootstrap.Origin
	// SettingsError, unless nil, is the error with which the member exits instead of bootstrapping an empty cluster.
	SettingsError error
	// HasData reports whether the data directory has been filled during the search, for example by a manual restore.
	HasData func() bool
	// FindBackup reads --backup-url, and describes the backup that it finds there.
	FindBackup func(context.Context) BackupSearchResult
	// KeepID durably stores the member's ID, before the member offers that ID for the bootstrap of a cluster.
	KeepID func(proto.MemberID) error
	// KeepSource, unless nil, is called before KeepID. It records which backup, if any, the new cluster begins from.
	KeepSource func(autobootstrap.Backup) error
	// RestoreCluster creates a new cluster from this member's backup. It calls confirm as its last step, and fills the
	// data directory only if confirm succeeds. RestoreCluster must be set if FindBackup can report a Backup with a Target,
	// which comes from --initial-restore.
	RestoreCluster func(ctx context.Context, plan autobootstrap.Plan, source autobootstrap.Backup,
		confirm func() error) error

	// The remaining fields are used by a member that has data, to respond to peers and to admit them.
	Cluster     proto.ClusterID
	LearnersMax int
	// ForcedOut are the members that a start of this member with --force-new-cluster has removed.
	ForcedOut []proto.MemberID
	// Linearize waits until everything that was committed before the call is applied.
	Linearize func(context.Context) error
	// Change is raftactor.Client.ChangeMembersOn.
	Change func(context.Context, proto.Term, *proto.Membership, raftactor.MemberVerb, proto.Member) error
}

// BackupSearchResult describes the backup at --backup-url. The zero value means that there is none.
type BackupSearchResult struct {
	// Command is the troupectl command that restores the backup. Failure is the error text if the URL could not be read.
	Command, Failure string
	// Backup is the description of the backup that this member sends to the other members.
	Backup autobootstrap.Backup
	// Copy is true if the backup belongs to another set of members, whose cluster may still be writing to it.
	Copy bool
}

// findBackup calls FindBackup, and completes the result's Backup field from its Failure and Command fields.
func (f *AutoBootstrap) findBackup(ctx context.Context) BackupSearchResult {
	a := f.FindBackup(ctx)
	switch {
	case a.Failure != "":
		a.Backup.Fault = "it cannot be read: " + a.Failure
	case a.Command != "" && a.Backup == autobootstrap.Backup{}:
		a.Backup.Cluster = "unknown"
	}
	return a
}

// queryTimeout limits a question to a peer. On a new TLS connection, a question takes up to four round trips, and each
// may last an election timeout.
func (c *Config) queryTimeout() time.Duration { return 4 * max(time.Second, c.Election) }

// admitTimeout limits the admit task, which makes a ReadIndex round, a round of questions and a proposal.
func (c *Config) admitTimeout() time.Duration { return c.queryTimeout() + 2*c.RequestTimeout }

// AwaitPlan waits until the search for a cluster has ended, or with an Opener until the start attempts have ended.
func (c *Client) AwaitPlan(ctx context.Context) (autobootstrap.Plan, error) {
	return c.ref.Await(ctx, c.plan)
}

// Configure sets the configuration that the actor uses from Begin on, in place of the one that Spawn was given.
func (c *Client) Configure(cfg Config) { c.cfg = &cfg }

// Waiting returns a description of what a delayed start waits for.
func (c *Client) Waiting() string {
	if reason := c.waiting.Load(); reason != nil {
		return *reason
	}
	return firstQuestions
}

// Respond returns this member's response to a peer's question. It needs Config.AutoBootstrap.
func (c *Client) Respond(ctx context.Context, q autobootstrap.Question) (*autobootstrap.Response, error) {
	defer c.questions.Add(-1)
	if c.questions.Add(1) > questionsMax {
		return nil, errTooManyQuestions
	}
	response := actors.NewReply[*autobootstrap.Response]()
	if err := c.ref.Tell(actors.Normal, asked{q, response}); err != nil {
		return nil, err
	}
	return c.ref.Await(ctx, response)
}
