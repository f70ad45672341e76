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
	// queryPause separates two rounds of questions.
	queryPause = 250 * time.Millisecond
	// confirmPause precedes the founder's second round. Members that it does not list have that long to call.
	confirmPause = time.Second
	// archivePause separates two looks at the backup while the members cannot decide what to begin from.
	archivePause = 10 * time.Second
	// waitingPause separates the lines of a start that keeps waiting, and changePause those of changing reasons.
	waitingPause = time.Minute
	changePause  = 2 * time.Second
)

// search is the state of a member without data. Package autobootstrap has the rules and their reasons.
type search struct {
	formation *Formation
	self      autobootstrap.Identity
	// caller is the URL of a member of some cluster that has just called, or "".
	caller string
	// archive is what the backup URL held at archiveAt. It is nil unless every round since has found all members empty.
	archive   *Archive
	archiveAt time.Duration
	// accepted is the source of the new cluster for which self.ID is on disk, or nil.
	accepted *autobootstrap.Backup
	// staleRound discards the round that is under way.
	staleRound bool
	// proposed are the IDs that the second round must confirm.
	proposed []proto.MemberID
}

// status is what a delayed start has told its operator.
type status struct {
	// reason is what the member waits for, and logged the last one that it logged, at loggedAt.
	reason, logged string
	loggedAt       time.Duration
}

func (c *core) searching(m message) {
	found, ok := c.queryPeers(m)
	if !ok {
		return
	}
	switch s := &c.search; {
	case found.Verdict != autobootstrap.AllEmpty:
		c.follow(found)
	case c.mayFound(found):
		s.proposed = found.IDs
		c.enter(Founding)
		c.wait("founding the cluster")
		c.emit(arm{timer{taskTimer, query}, confirmPause})
	case found.Earlier == s.self.Name:
		c.waitAndAsk(cmp.Or(c.obstacle(), "all members are empty, but --backup-url holds a backup. To start empty, choose "+
			"another URL. To restore, set --initial-restore=latest on all members, or run this for this member alone: "+
			s.archive.Command))
	default:
		c.waitAndAsk(cmp.Or(c.obstacle(), found.Reason))
	}
}

func (c *core) founding(m message) {
	s := &c.search
	if e, ok := m.(ended); ok && e.task == restore {
		c.endRestore(e)
		return
	}
	switch found, ok := c.queryPeers(m); {
	case !ok:
	case found.Verdict != autobootstrap.AllEmpty:
		c.follow(found)
	case !c.mayFound(found) || !slices.Equal(found.IDs, s.proposed):
		c.enter(Searching)
		c.waitAndAsk(cmp.Or(c.obstacle(), found.Reason, "a member has restarted"))
	case *found.Source != autobootstrap.Backup{}:
		c.wait("restoring the cluster from its backup")
		c.runOn(restore, found)
	default:
		c.endSearch(found.Plan, s.formation.Slip)
	}
}

func (c *core) endRestore(e ended) {
	switch {
	case e.err == nil || e.filled:
		c.endSearch(autobootstrap.Plan{}, nil)
	case errors.Is(e.err, errOutdated):
		c.search.archive, c.search.accepted = nil, nil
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
	case e.task == enroll && (found.Verdict == autobootstrap.Enroll || found.Verdict == autobootstrap.Wait):
		c.waitAndAsk(autobootstrap.Refusal(e.replies))
	default:
		c.follow(found)
	}
}

// queryPeers is what the states of the search share. It returns the finding of a round that has just ended.
func (c *core) queryPeers(m message) (found autobootstrap.Finding, ok bool) {
	s := &c.search
	switch m := m.(type) {
	case observed:
		s.caller = m.caller
	case asked:
		s.staleRound = s.staleRound || m.Purpose == autobootstrap.Confirm && m.From.ID != s.self.ID
		c.emit(respond{m.answer, c.emptyAnswer()})
	case due:
		purpose := autobootstrap.Look
		if c.state == Founding {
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
		s.archive, s.archiveAt = &m.archive, c.now
		fallthrough
	case m.task == accept || s.staleRound:
		c.emit(arm{timer{taskTimer, query}, 0})
	default:
		return c.assess(m.replies)
	}
	return found, false
}

// assess returns the finding of a round, unless the member has something to do before it can act on one.
func (c *core) assess(replies []autobootstrap.Reply) (found autobootstrap.Finding, ok bool) {
	s := &c.search
	if origin := s.formation.Damaged; origin != nil {
		return autobootstrap.AssessDamaged(&s.self, origin, replies), true
	}
	for _, url := range s.self.PeerURLs() { // which it may not reach
		replies = append(replies, autobootstrap.Reply{URL: url, Answer: c.emptyAnswer()})
	}
	found = autobootstrap.Assess(&s.self, replies)
	switch {
	case found.Verdict != autobootstrap.AllEmpty:
		s.archive = nil
	case c.state != Searching:
	case s.archive == nil || found.Source == nil && c.now-s.archiveAt >= archivePause:
		c.runOn(findBackup, found)
		return found, false
	case found.Source != nil && (s.accepted == nil || *s.accepted != *found.Source):
		// Nothing is written without a source, because a restore by hand needs an empty directory.
		s.accepted = found.Source
		c.runOn(accept, found)
		return found, false
	}
	return found, true
}

func (c *core) runOn(task Task, found autobootstrap.Finding) {
	c.running[task] = true
	c.emit(run{task: task, found: &found, formation: c.search.formation,
		question: autobootstrap.Question{Purpose: autobootstrap.Confirm, From: c.search.self}})
}

// follow acts on a finding that does not lead to a new cluster.
func (c *core) follow(found autobootstrap.Finding) {
	s := &c.search
	state := Searching
	if found.Verdict == autobootstrap.Enroll {
		state = Enrolling
	}
	switch found.Verdict {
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

// obstacle is why this member would not be part of a new cluster although all are empty, or "".
func (c *core) obstacle() string {
	if c.search.caller == "" {
		return ""
	}
	return "a member that has data calls from " + c.search.caller + "; if it belongs to this cluster, add it to " +
		"--initial-cluster, and otherwise check which of its peers' names leads here"
}

// mayFound reports whether founding is up to this member, and nothing speaks against it.
func (c *core) mayFound(found autobootstrap.Finding) bool {
	return found.Plan.Member != 0 && found.Reason == "" && c.obstacle() == ""
}

func (c *core) emptyAnswer() *autobootstrap.Answer {
	s := &c.search
	a := &autobootstrap.Answer{Identity: s.self, Stage: autobootstrap.Empty, Obstacle: c.obstacle(),
		Called: s.caller != ""}
	if !c.running[accept] && !a.Called {
		a.Accepts = s.accepted
	}
	switch nothing := (autobootstrap.Backup{}); {
	case s.formation.Damaged != nil:
		a.Stage = autobootstrap.Damaged
		a.Obstacle = "its files are damaged, and may hold the newest data; its /readyz says what to do"
	case c.running[restore]:
		a.Stage, a.Obstacle = autobootstrap.Opening, "it is restoring the cluster"
	case s.archive != nil:
		a.Backup = &s.archive.Backup
		if a.Accepts != nil && *a.Accepts == nothing && *a.Backup == nothing {
			a.Stage = autobootstrap.Ready
		}
	}
	return a
}

func (c *core) ask(task Task, purpose autobootstrap.Purpose, urls []string) {
	c.search.staleRound, c.running[task] = false, true
	question := autobootstrap.Question{Purpose: purpose, From: c.search.self}
	if origin := c.search.formation.Damaged; origin != nil {
		question.Former = origin.Member
	}
	c.emit(run{task: task, urls: urls, formation: c.search.formation, question: question})
}

func (c *core) waitAndAsk(reason string) {
	c.wait(reason)
	c.emit(arm{timer{taskTimer, query}, queryPause})
}

// wait publishes what the member waits for, and logs it now and then.
func (c *core) wait(reason string) {
	s := &c.status
	if shown := c.describe(c.state, reason); shown != s.reason {
		s.reason = shown
		c.emit(explain{shown})
	}
	since := c.now - s.loggedAt
	if s.logged == "" || since >= waitingPause || reason != s.logged && (since >= changePause || c.state == Founding) {
		s.logged, s.loggedAt = reason, c.now
		c.emit(note{noteWaiting, errors.New(reason)})
	}
}

// endSearch leaves the member in Starting, where it waits for Begin. With an Opener it first looks at its files again,
// which creates them for a plan. A damaged member is Repairing until then.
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
	c.look()
}
