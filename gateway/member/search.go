package member

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"troupe/gateway/formation"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// surveyPause separates two rounds of questions.
	surveyPause = 250 * time.Millisecond
	// confirmPause precedes the founder's second round. Members that it does not list have that long to call.
	confirmPause = time.Second
	// archivePause separates two looks at a backup that holds an archive or cannot be read.
	archivePause = 10 * time.Second
	// waitingPause separates the lines of a member that keeps waiting, and changePause those of changing reasons.
	waitingPause = time.Minute
	changePause  = 2 * time.Second
)

// search is the state of a member without data. Package formation has the rules and their reasons.
type search struct {
	self formation.Identity
	// caller is the URL of a member of some cluster that has just called, or "".
	caller string
	// allEmpty says that the last round has found no data anywhere. Until one does, archive is what the backup URL held
	// at archiveAt, or nil.
	allEmpty  bool
	archive   *Archive
	archiveAt time.Duration
	// kept says that self.ID is on disk.
	kept bool
	// void discards the round that is under way.
	void bool
	// proposed are the IDs that the second round must confirm.
	proposed []proto.MemberID
	// reason is what the member waits for, and logged the last one that it logged, at loggedAt.
	reason, logged string
	loggedAt       time.Duration
}

func (c *core) searching(m message) {
	found, ok := c.lookAround(m)
	if !ok {
		return
	}
	switch s := &c.search; {
	case found.Verdict != formation.AllEmpty:
		c.follow(found)
	case c.mayFound(found):
		s.proposed = found.IDs
		c.enter(Founding)
		c.wait("founding the cluster")
		c.emit(arm{timer{taskTimer, survey}, confirmPause})
	case found.Earlier != "" && s.archive.Command != "" && c.cfg.Formation.Restore == nil:
		// A command on every member would invite a restore on each, which makes as many clusters.
		c.waitAndAsk("all members are empty, but --backup-url holds a backup. Restore it on " + found.Earlier +
			" alone, which prints the command")
	default:
		c.waitAndAsk(cmp.Or(c.obstacle(), found.Reason))
	}
}

func (c *core) founding(m message) {
	s := &c.search
	if e, ok := m.(ended); ok && e.task == restore {
		c.endSearch(formation.Plan{}, e.err)
		return
	}
	switch found, ok := c.lookAround(m); {
	case !ok:
	case found.Verdict != formation.AllEmpty:
		c.follow(found)
	case !c.mayFound(found) || !slices.Equal(found.IDs, s.proposed):
		c.enter(Searching)
		c.waitAndAsk(cmp.Or(c.obstacle(), found.Reason, "a member has restarted"))
	case c.cfg.Formation.Restore != nil:
		c.wait("restoring the cluster from its backup")
		c.run(restore, 0)
	default:
		c.endSearch(found.Plan, nil)
	}
}

func (c *core) enrolling(m message) {
	e, _ := m.(ended)
	switch found, ok := c.lookAround(m); {
	case !ok:
	case e.task == enroll && (found.Verdict == formation.Enroll || found.Verdict == formation.Wait):
		c.waitAndAsk(formation.Refusal(e.replies))
	default:
		c.follow(found)
	}
}

// lookAround is what the three states share. It returns the finding of a round of questions that has just ended.
func (c *core) lookAround(m message) (found formation.Finding, ok bool) {
	s := &c.search
	switch m := m.(type) {
	case observed:
		s.caller = m.caller
	case asked:
		s.void = s.void || m.Purpose == formation.Confirm && m.From.ID != s.self.ID
		c.emit(respond{m.answer, c.emptyAnswer()})
	case due:
		purpose := formation.Look
		if c.state == Founding {
			purpose = formation.Confirm
		}
		c.ask(survey, purpose, s.self.ListedURLs())
	case ended:
		return c.endRound(m)
	}
	return found, false
}

func (c *core) endRound(m ended) (found formation.Finding, ok bool) {
	switch s := &c.search; {
	case m.task == examine:
		s.archive, s.archiveAt, s.kept = &m.archive, c.now, s.kept || m.kept
		if m.err != nil {
			c.endSearch(formation.Plan{}, m.err)
			break
		}
		c.emit(arm{timer{taskTimer, survey}, 0})
	case m.filled:
		c.endSearch(formation.Plan{}, nil)
	case s.void:
		c.emit(arm{timer{taskTimer, survey}, 0})
	default:
		found = formation.Assess(&s.self, m.replies)
		if s.allEmpty = found.Verdict == formation.AllEmpty; !s.allEmpty {
			s.archive = nil
		} else if c.state == Searching && c.mustExamine() {
			c.running[examine] = true
			c.emit(run{task: examine, question: formation.Question{From: s.self}})
			break
		}
		return found, true
	}
	return found, false
}

func (c *core) mustExamine() bool {
	s := &c.search
	return s.archive == nil || s.archive.blocks(c.cfg.Formation) != "" && c.now-s.archiveAt >= archivePause
}

// follow acts on a finding that does not lead to a new cluster.
func (c *core) follow(found formation.Finding) {
	s := &c.search
	state := Searching
	if found.Verdict == formation.Enroll {
		state = Enrolling
	}
	switch found.Verdict {
	case formation.Adopt:
		c.endSearch(found.Plan, nil)
		return
	case formation.Refuse:
		c.endSearch(formation.Plan{}, errors.New(found.Reason))
		return
	case formation.Renew:
		s.self.ID, s.kept = raftactor.NewMemberID(s.self.PeerURLs(), s.self.ID.String()), false
	}
	if c.state != state {
		c.enter(state)
	}
	if state == Enrolling {
		c.ask(enroll, formation.Join, found.LeaderURLs)
	} else {
		c.waitAndAsk(found.Reason)
	}
}

// obstacle is why this member would not be part of a new cluster although all are empty, or "".
func (c *core) obstacle() string {
	s := &c.search
	switch {
	case s.caller != "":
		return "a member that has data calls from " + s.caller + "; add it to --initial-cluster, or stop it"
	case s.archive != nil:
		return s.archive.blocks(c.cfg.Formation)
	}
	return ""
}

// mayFound reports whether founding is up to this member, and nothing speaks against it. The others have no say in a
// restore: their part is to be empty.
func (c *core) mayFound(found formation.Finding) bool {
	return found.Plan.Member != 0 && c.search.archive != nil && c.obstacle() == "" &&
		(found.Reason == "" || c.cfg.Formation.Restore != nil && !found.Called)
}

func (c *core) emptyAnswer() *formation.Answer {
	s := &c.search
	a := &formation.Answer{Identity: s.self, Stage: formation.Empty, Obstacle: c.obstacle(), Called: s.caller != ""}
	switch {
	case c.running[restore]:
		a.Stage = formation.Opening
	case s.archive != nil && s.kept && a.Obstacle == "":
		a.Stage = formation.Ready
	}
	return a
}

func (c *core) ask(task Task, purpose formation.Purpose, urls []string) {
	c.search.void, c.running[task] = false, true
	c.emit(run{task: task, urls: urls, question: formation.Question{Purpose: purpose, From: c.search.self}})
}

func (c *core) waitAndAsk(reason string) {
	c.wait(reason)
	c.emit(arm{timer{taskTimer, survey}, surveyPause})
}

// wait publishes what the member waits for, and logs it now and then.
func (c *core) wait(reason string) {
	s := &c.search
	if reason != s.reason {
		s.reason = reason
		c.emit(explain{reason})
	}
	since := c.now - s.loggedAt
	if s.logged == "" || since >= waitingPause || reason != s.logged && (since >= changePause || c.state == Founding) {
		s.logged, s.loggedAt = reason, c.now
		c.emit(note{noteWaiting, errors.New(reason)})
	}
}

// endSearch leaves the member in Starting, where it waits for Begin.
func (c *core) endSearch(plan formation.Plan, err error) {
	c.enter(Starting)
	c.emit(planned{plan, err})
}

// searchTask runs a task of the search, outside of the actor.
func searchTask(ctx context.Context, cfg *Config, r run) ended {
	f, end, timeout := cfg.Formation, ended{task: r.task}, cfg.surveyTimeout()
	switch r.task {
	case survey, enroll:
		if r.task == enroll {
			timeout += cfg.admitTimeout()
		}
		end.replies = f.AskAll(ctx, r.urls, r.question, timeout)
		end.filled = f.HasData()
	case examine:
		// The ID is written only where no restore is expected, which needs an empty directory.
		if end.archive = f.FindArchive(ctx); end.archive == (Archive{}) && f.Restore == nil {
			end.kept, end.err = true, f.KeepID(r.question.From.ID)
		}
	case restore:
		end.err = f.Restore(ctx)
	}
	return end
}
