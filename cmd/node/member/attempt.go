package member

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
	"troupe/cmd/node/autobootstrap"
	"troupe/raftactor"
)

// A start looks at its files until the Opener says to serve or to refuse them. Waiting, Withheld, Postponed and
// Repairing all look again, so that a fault that has passed, or an operator's remedy, needs no restart.

const (
	// waitPauseMin follows the first look that leaves a fact unknown. The pause then doubles up to waitPauseMax.
	waitPauseMin = 250 * time.Millisecond
	waitPauseMax = 2 * time.Second
	// repairPause separates the looks at damaged files, and withheldPause those that read the archive.
	repairPause   = 5 * time.Second
	withheldPause = 10 * time.Second
	// attemptPauseFactor is how many times longer a member pauses than it has looked, at least. A look may read the whole
	// database.
	attemptPauseFactor = 2
	// backupSilenceMax is how long an object store that has answered may be silent. It outlasts the S3 client's second
	// attempt.
	backupSilenceMax = 25 * time.Second
)

// opening is the state of a member whose files are not open yet.
type opening struct {
	// active is false without an Opener, and once it has said to serve or to refuse.
	active bool
	learnt Learnt
	// attemptedAt is when the last look began, and nextAttempt when a repairing member looks again.
	attemptedAt, nextAttempt time.Duration
	// waitPause is the last pause of Waiting or Postponed.
	waitPause time.Duration
	// asking says that the next look waits for the archive.
	asking bool
	// damage is why the member is repaired. mayEnroll says that the last look has allowed its replacement.
	damage    error
	mayEnroll bool
	// justLooked says that no round of questions has ended since the last look.
	justLooked bool
}

// open handles the messages about looks and the archive, in any state. It reports whether the message was one of those.
func (c *core) open(m message) bool {
	switch m := m.(type) {
	case archiveAnswered:
		if c.opening.asking {
			c.emit(arm{timer{taskTimer, askBackup}, backupSilenceMax})
		}
		return true
	case due:
		switch m.timer {
		case timer{taskTimer, tryOpen}:
			c.beginAttempt()
		case timer{taskTimer, askBackup}:
			c.giveUpOnBackup()
		default:
			return false
		}
		return true
	case ended:
		switch m.task {
		case tryOpen:
			c.decide(m.decision)
		case askBackup:
			c.beginAttemptWithBackup()
		default:
			return false
		}
		return true
	}
	return false
}

func (c *core) beginAttempt() {
	o := &c.opening
	o.attemptedAt = c.now
	c.running[tryOpen] = true
	c.emit(run{task: tryOpen, learnt: o.learnt})
	o.learnt.BackupAsked = false
}

// giveUpOnBackup does not wait for the job, because a call that is blocked in a file system ignores its context.
func (c *core) giveUpOnBackup() {
	if c.opening.asking {
		c.emit(cancel{askBackup, context.DeadlineExceeded})
		c.beginAttemptWithBackup()
	}
}

func (c *core) beginAttemptWithBackup() {
	o := &c.opening
	if o.asking {
		o.asking = false
		o.learnt.BackupAsked = true
		c.beginAttempt()
	}
}

// decide acts on the result of a look.
func (c *core) decide(d Decision) {
	o := &c.opening
	rest := attemptPauseFactor * (c.now - o.attemptedAt)
	switch d.Action {
	case ActionServe, ActionRefuse:
		*o = opening{}
		c.enterOnce(Starting)
		if errors.Is(d.Reason, raftactor.ErrRemovedFromCluster) {
			c.emit(note{noteRemoved, d.Reason})
		}
		c.emit(planned{err: d.Reason})
	case ActionAskBackup:
		o.asking = true
		if !c.running[askBackup] {
			c.run(askBackup, 0)
		}
		c.emit(arm{timer{taskTimer, askBackup}, d.BackupTimeout})
	case ActionWait:
		c.pauseIn(Waiting, NotServing+d.Reason.Error(), max(o.nextWaitPause(), rest))
	case ActionPostpone:
		c.pauseIn(Postponed, d.Reason.Error(), max(o.nextWaitPause(), rest))
	case ActionBootstrap:
		actors.Must(false, "a look has not carried out its founding")
	case ActionWithhold:
		c.pauseIn(Withheld, NotServing+d.Reason.Error(), max(withheldPause, rest))
	case ActionSearch:
		c.searchIn(Searching, d.AutoBootstrap)
	case ActionRepair, ActionReplace:
		if c.state != Repairing {
			c.emit(note{noteRepairing, d.Reason})
		}
		o.damage = d.Reason
		o.mayEnroll = d.Action == ActionReplace
		o.justLooked = true
		o.nextAttempt = c.now + max(repairPause, rest)
		c.searchIn(Repairing, d.AutoBootstrap)
	}
}

func (o *opening) nextWaitPause() time.Duration {
	o.waitPause = min(max(2*o.waitPause, waitPauseMin), waitPauseMax)
	return o.waitPause
}

func (c *core) pauseIn(s State, reason string, pause time.Duration) {
	c.opening.learnt.Leader = false
	c.delayIn(s, reason)
	c.wait(reason)
	c.emit(arm{timer{taskTimer, tryOpen}, pause})
}

// searchIn begins the rounds of questions. A member keeps its ID, because a leader may have admitted that already.
func (c *core) searchIn(s State, f *AutoBootstrap) {
	c.opening.learnt.Plan = nil
	c.search = search{autoBootstrap: f, self: c.search.self}
	if c.search.self.ID == 0 {
		c.search.self = f.Self
	}
	c.delayIn(s, firstQuestions)
	c.emit(arm{timer{taskTimer, query}, 0})
}

// delayIn publishes the reason before the state, so that no probe gets that of an earlier state.
func (c *core) delayIn(s State, reason string) {
	if c.state != s {
		c.status = status{reason: c.describe(s, reason)}
		c.emit(explain{c.status.reason})
		c.enter(s)
	}
}

// notServing is Waiting, Withheld and Postponed. To its peers the member is as silent as one that is down.
func (c *core) notServing(m message) {
	if m, ok := m.(asked); ok {
		c.emit(respond{to: m.reply})
	}
}

// repairing asks the peers like a member without data. It looks at its files only between two rounds: if they were
// sound again, it must not open them while a leader removes their member.
func (c *core) repairing(m message) {
	e, _ := m.(ended)
	found, ok := c.queryPeers(m)
	if !ok {
		return
	}
	o := &c.opening
	leader := found.Conclusion == autobootstrap.Enroll
	replaced := found.Replaced && o.mayEnroll // the files' member is gone, so they can never serve again
	// A silent peer can make a round last longer than the pause between two looks. It must still lead to a request.
	due := c.now >= o.nextAttempt && !(o.justLooked && leader && o.mayEnroll)
	o.justLooked = false
	reason := found.Reason
	if e.task == enroll {
		reason = autobootstrap.Refusal(e.replies)
	}
	switch {
	case !leader && found.Conclusion != autobootstrap.Wait:
		c.follow(found)
	case o.active && !replaced && (due || leader && !o.learnt.Leader):
		if reason != "" {
			c.wait(reason)
		}
		o.learnt.Leader = leader
		c.beginAttempt()
	case reason != "":
		c.waitAndAsk(reason)
	case o.mayEnroll:
		c.ask(enroll, autobootstrap.Join, found.LeaderURLs)
	default:
		c.waitAndAsk("it has not shown that it can write new files")
	}
}

// describe returns what probes are told. A repairing member names its damage beside what it waits for.
func (c *core) describe(s State, reason string) string {
	if s != Repairing || c.opening.damage == nil {
		return reason
	}
	return NotServing + "its files are damaged, and it repairs itself once its cluster admits it: " + reason +
		". The damage: " + c.opening.damage.Error()
}
