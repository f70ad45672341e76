package member

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"troupe/cmd/node/autobootstrap"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// queryPause is the pause between two rounds of questions to the peers.
	queryPause = 250 * time.Millisecond
	// confirmPause is the pause between a poll that finds all members of --initial-cluster empty and the second poll,
	// which confirms the bootstrap. If a running member is missing from --initial-cluster, it has this long to send a raft
	// request, which prevents the bootstrap.
	confirmPause = time.Second
	// backupPause is the pause between two reads of the backup, while the members cannot decide which backup, if any, the
	// new cluster begins from.
	backupPause = 10 * time.Second
	// waitingPause is the time between two log lines of a start that keeps waiting for the same reason. changePause is the
	// least time between two log lines if the reason changes.
	waitingPause = time.Minute
	changePause  = 2 * time.Second
)

// search is the state of a member that has no usable data, and searches for a cluster. Package autobootstrap has the
// rules of the search and their reasons.
type search struct {
	autoBootstrap *AutoBootstrap
	self          autobootstrap.Identity
	// caller is the peer URL of a member of any cluster that has just sent a raft request to this member, or "".
	caller string
	// backup describes what was found at --backup-url at the time backupAt. It is reset to nil by any round of questions
	// that does not find all members empty.
	backup   *BackupSearchResult
	backupAt time.Duration
	// accepted is the source of the new cluster that this member has agreed to, by storing self.ID on disk. The source is
	// a backup, or the zero Backup for an empty cluster. accepted is nil until the member has agreed.
	accepted *autobootstrap.Backup
	// staleRound is true if the replies of the running poll of the peers must be discarded. Another member has meanwhile
	// asked to confirm a bootstrap, so the replies may describe a cluster that is gone.
	staleRound bool
	// proposed are the member IDs from the first round of questions. The second round must return the same IDs.
	proposed []proto.MemberID
}

// status records what a delayed start has reported to the operator.
type status struct {
	// reason describes what the member waits for. logged is the last reason that was logged, and loggedAt is when.
	reason, logged string
	loggedAt       time.Duration
}

func (c *core) searching(m message) {
	found, ok := c.queryPeers(m)
	if !ok {
		return
	}
	switch s := &c.search; {
	case found.Conclusion != autobootstrap.AllEmpty:
		c.follow(found)
	case c.mayBootstrap(found):
		s.proposed = found.IDs
		c.enter(Bootstrapping)
		c.wait("founding the cluster")
		c.emit(arm{timer{taskTimer, query}, confirmPause})
	case found.Earlier == s.self.Name:
		c.waitAndAsk(cmp.Or(c.blocker(), "all members are empty, but --backup-url holds a backup. To start empty, choose "+
			"another URL. To restore, set --initial-restore=latest on all members, or run this for this member alone: "+
			s.backup.Command))
	default:
		c.waitAndAsk(cmp.Or(c.blocker(), found.Reason))
	}
}

func (c *core) bootstrapping(m message) {
	s := &c.search
	if e, ok := m.(ended); ok && e.task == restore {
		c.endRestore(e)
		return
	}
	switch found, ok := c.queryPeers(m); {
	case !ok:
	case found.Conclusion != autobootstrap.AllEmpty:
		c.follow(found)
	case !c.mayBootstrap(found) || !slices.Equal(found.IDs, s.proposed):
		c.enter(Searching)
		c.waitAndAsk(cmp.Or(c.blocker(), found.Reason, "a member has restarted"))
	case *found.Source != autobootstrap.Backup{}:
		c.wait("restoring the cluster from its backup")
		c.runOn(restore, found)
	default:
		c.endSearch(found.Plan, s.autoBootstrap.SettingsError)
	}
}

func (c *core) endRestore(e ended) {
	switch {
	case e.err == nil || e.filled:
		c.endSearch(autobootstrap.Plan{}, nil)
	case errors.Is(e.err, errOutdated):
		c.search.backup, c.search.accepted = nil, nil
		c.enter(Searching)
		c.waitAndAsk(e.err.Error())
	default:
		c.endSearch(autobootstrap.Plan{}, e.err)
	}
}

func (c *core) enrolling(m message) {
	e, _ := m.(ended)
	switch found, ok := c.queryPeers(m); {
	case !ok:
	case e.task == enroll && (found.Conclusion == autobootstrap.Enroll || found.Conclusion == autobootstrap.Wait):
		c.waitAndAsk(autobootstrap.Refusal(e.replies))
	default:
		c.follow(found)
	}
}

// queryPeers handles the messages that are common to all states in which the member polls its peers for a cluster. If m
// ends a poll whose result the caller must act on, queryPeers returns that result and true.
func (c *core) queryPeers(m message) (found autobootstrap.Finding, ok bool) {
	s := &c.search
	switch m := m.(type) {
	case observed:
		s.caller = m.caller
	case asked:
		s.staleRound = s.staleRound || m.Purpose == autobootstrap.Confirm && m.From.ID != s.self.ID
		c.emit(respond{m.reply, c.emptyResponse()})
	case due:
		purpose := autobootstrap.Inspect
		if c.state == Bootstrapping {
			purpose = autobootstrap.Confirm
		}
		c.ask(query, purpose, s.self.ListedURLs())
	case ended:
		return c.endRound(m)
	}
	return found, false
}

func (c *core) endRound(m ended) (found autobootstrap.Finding, ok bool) {
	switch s := &c.search; {
	case m.err != nil || m.filled:
		c.endSearch(autobootstrap.Plan{}, m.err)
	case m.task == findBackup:
		s.backup, s.backupAt = &m.backup, c.now
		fallthrough
	case m.task == accept || s.staleRound:
		c.emit(arm{timer{taskTimer, query}, 0})
	default:
		return c.assess(m.replies)
	}
	return found, false
}

// assess evaluates the peers' replies to one poll of a member that searches for a cluster. It returns false if the
// member must first read the backup or store its member ID for a bootstrap, and has started the task for that.
func (c *core) assess(replies []autobootstrap.Reply) (found autobootstrap.Finding, ok bool) {
	s := &c.search
	if origin := s.autoBootstrap.Damaged; origin != nil {
		return autobootstrap.AssessDamaged(&s.self, origin, replies), true
	}
	for _, url := range s.self.PeerURLs() { // reply for this member, which may be unable to reach its own URLs
		replies = append(replies, autobootstrap.Reply{URL: url, Response: c.emptyResponse()})
	}
	found = autobootstrap.Assess(&s.self, replies)
	switch {
	case found.Conclusion != autobootstrap.AllEmpty:
		s.backup = nil
	case c.state != Searching:
	case s.backup == nil || found.Source == nil && c.now-s.backupAt >= backupPause:
		c.runOn(findBackup, found)
		return found, false
	case found.Source != nil && (s.accepted == nil || *s.accepted != *found.Source):
		// The member stores its ID only once the new cluster's source is decided. Until then the operator may have to restore
		// by hand, which needs an empty data directory.
		s.accepted = found.Source
		c.runOn(accept, found)
		return found, false
	}
	return found, true
}

func (c *core) runOn(task Task, found autobootstrap.Finding) {
	c.running[task] = true
	c.emit(run{task: task, found: &found, autoBootstrap: c.search.autoBootstrap,
		question: autobootstrap.Question{Purpose: autobootstrap.Confirm, From: c.search.self}})
}

// follow acts on the result of a round of questions that has not found all members empty.
func (c *core) follow(found autobootstrap.Finding) {
	s := &c.search
	state := Searching
	if found.Conclusion == autobootstrap.Enroll {
		state = Enrolling
	}
	switch found.Conclusion {
	case autobootstrap.Adopt:
		c.endSearch(found.Plan, nil)
		return
	case autobootstrap.Refuse:
		c.endSearch(autobootstrap.Plan{}, errors.New(found.Reason))
		return
	case autobootstrap.Renew:
		s.self.ID, s.accepted = raftactor.NewMemberID(s.self.PeerURLs(), s.self.ID.String()), nil
	}
	if c.state != Repairing {
		c.enterOnce(state)
	}
	if state == Enrolling {
		c.ask(enroll, autobootstrap.Join, found.LeaderURLs)
	} else {
		c.waitAndAsk(found.Reason)
	}
}

// blocker returns why this member refuses to take part in a new cluster even if all listed members are empty, or "".
func (c *core) blocker() string {
	if c.search.caller == "" {
		return ""
	}
	return "a member that has data calls from " + c.search.caller + "; if it belongs to this cluster, add it to " +
		"--initial-cluster, and otherwise check which of its peers' names leads here"
}

// mayBootstrap reports whether this member is the one that must bootstrap the cluster, and nothing prevents that.
func (c *core) mayBootstrap(found autobootstrap.Finding) bool {
	return found.Plan.Member != 0 && found.Reason == "" && c.blocker() == ""
}

func (c *core) emptyResponse() *autobootstrap.Response {
	s := &c.search
	a := &autobootstrap.Response{Identity: s.self, Stage: autobootstrap.Empty, Blocker: c.blocker(),
		Called: s.caller != ""}
	if !c.running[accept] && !a.Called {
		a.Accepts = s.accepted
	}
	switch nothing := (autobootstrap.Backup{}); {
	case s.autoBootstrap.Damaged != nil:
		a.Stage = autobootstrap.Damaged
		a.Blocker = "its files are damaged, and may hold the newest data; its /readyz says what to do"
	case c.running[restore]:
		a.Stage, a.Blocker = autobootstrap.Opening, "it is restoring the cluster"
	case s.backup != nil:
		a.Backup = &s.backup.Backup
		if a.Accepts != nil && *a.Accepts == nothing && *a.Backup == nothing {
			a.Stage = autobootstrap.Ready
		}
	}
	return a
}

func (c *core) ask(task Task, purpose autobootstrap.Purpose, urls []string) {
	c.search.staleRound, c.running[task] = false, true
	question := autobootstrap.Question{Purpose: purpose, From: c.search.self}
	if origin := c.search.autoBootstrap.Damaged; origin != nil {
		question.Former = origin.Member
	}
	c.emit(run{task: task, urls: urls, autoBootstrap: c.search.autoBootstrap, question: question})
}

func (c *core) waitAndAsk(reason string) {
	c.wait(reason)
	c.emit(arm{timer{taskTimer, query}, queryPause})
}

// wait publishes what the member waits for. It also logs the reason, as often as waitingPause and changePause allow.
func (c *core) wait(reason string) {
	s := &c.status
	if shown := c.describe(c.state, reason); shown != s.reason {
		s.reason = shown
		c.emit(explain{shown})
	}
	since := c.now - s.loggedAt
	if s.logged == "" || since >= waitingPause || reason != s.logged && (since >= changePause ||
		c.state == Bootstrapping) {
		s.logged, s.loggedAt = reason, c.now
		c.emit(note{noteWaiting, errors.New(reason)})
	}
}

// endSearch ends the search for a cluster. Without an Opener, or with an error, it delivers the result and enters
// Starting, where the member waits for Begin.
//
// With an Opener, endSearch instead begins another attempt to open the data directory. That attempt creates the files
// for plan, or opens the files that a restore has written if plan is zero. A member with corrupt files stays in
// Repairing during that attempt.
func (c *core) endSearch(plan autobootstrap.Plan, err error) {
	if !c.opening.active || err != nil {
		c.opening = opening{}
		c.enter(Starting)
		c.emit(planned{plan, err})
		return
	}
	if plan.Member != 0 {
		c.opening.learnt.Plan = &plan
	}
	c.opening.learnt.Leader = false
	if c.state != Repairing {
		c.enter(Starting)
	}
	c.beginAttempt()
}
