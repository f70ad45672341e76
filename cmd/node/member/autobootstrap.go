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

// questionsMax keeps the questions of peers from filling the lane that a stop uses too.
const questionsMax = 32

// firstQuestions is what a search waits for until its first round has ended.
const firstQuestions = "asking the members of --initial-cluster"

var errTooManyQuestions = errors.New("too many questions at once")

// AutoBootstrap is what the actor needs for --initial-cluster-state=auto.
type AutoBootstrap struct {
	Self autobootstrap.Identity
	// AskAll sends a question to all URLs at once, and waits for the replies until the timeout.
	AskAll func(ctx context.Context, urls []string, q autobootstrap.Question, timeout time.Duration) []autobootstrap.Reply

	// The next fields are for a search. Caller returns the URL of a peer that has just sent a raft request, or "". It must
	// not wait.
	Caller func() string
	// Damaged, unless nil, says that the member is not empty: it has damaged files from that cluster.
	Damaged *autobootstrap.Origin
	// SettingsError, unless nil, ends the member where it would found an empty cluster.
	SettingsError error
	// HasData reports whether somebody has filled the data directory.
	HasData func() bool
	// FindBackup looks into the backup URL.
	FindBackup func(context.Context) BackupSearchResult
	// KeepID makes the ID durable that the member offers to a founder.
	KeepID func(proto.MemberID) error
	// KeepSource, unless nil, records before that what the new cluster begins from.
	KeepSource func(autobootstrap.Backup) error
	// RestoreCluster founds a cluster from this member's backup. It calls confirm last, and fills the data directory only
	// if that succeeds. It is needed if FindBackup reports a Backup with a Target.
	RestoreCluster func(ctx context.Context, plan autobootstrap.Plan, source autobootstrap.Backup,
		confirm func() error) error
	// Restore, unless nil, takes the place of RestoreCluster. It makes a cluster of this member alone, which the others
	// then join. Unlike RestoreCluster, it is not safe against volumes that are mounted late.
	Restore func(context.Context) error

	// The other fields are for a member with data.
	Cluster     proto.ClusterID
	LearnersMax int
	// ForcedOut are the members that --force-new-cluster has removed on this one.
	ForcedOut []proto.MemberID
	// Linearize waits until everything that was committed before the call is applied.
	Linearize func(context.Context) error
	// Change is raftactor.Client.ChangeMembersOn.
	Change func(context.Context, proto.Term, *proto.Membership, raftactor.MemberVerb, proto.Member) error
}

// BackupSearchResult is what a backup URL holds. The zero value is nothing.
type BackupSearchResult struct {
	// Command restores the archive that was found. Failure says why the URL could not be read.
	Command, Failure string
	// Backup is what the other members are told.
	Backup autobootstrap.Backup
	// Copy says that the archive belongs to other members, whose cluster may go on writing to it.
	Copy bool
}

// findBackup completes the Backup of FindBackup from the other fields.
func (f *AutoBootstrap) findBackup(ctx context.Context) BackupSearchResult {
	a := f.FindBackup(ctx)
	switch {
	case a.Failure != "":
		a.Backup.Fault = "it cannot be read: " + a.Failure
	case a.Command != "" && a.Backup == autobootstrap.Backup{}:
		a.Backup.Cluster = "unknown"
	}
	if f.Restore != nil {
		a.Backup.Target = autobootstrap.Latest
	}
	return a
}

// queryTimeout lets a question on a new TLS connection take four round trips of an election timeout.
func (c *Config) queryTimeout() time.Duration { return 4 * max(time.Second, c.Election) }

// admitTimeout covers a read round, a round of questions and a proposal.
func (c *Config) admitTimeout() time.Duration { return c.queryTimeout() + 2*c.RequestTimeout }

// AwaitPlan waits for the end of the search.
func (c *Client) AwaitPlan(ctx context.Context) (autobootstrap.Plan, error) {
	return c.ref.Await(ctx, c.plan)
}

// Configure gives the actor of Open or Search the configuration that it uses from Begin on.
func (c *Client) Configure(cfg Config) { c.cfg = &cfg }

// Waiting says what a delayed start waits for.
func (c *Client) Waiting() string {
	if reason := c.waiting.Load(); reason != nil {
		return *reason
	}
	return firstQuestions
}

// Respond answers a peer's question. It needs Config.AutoBootstrap.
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
