package member

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
	"troupe/cmd/node/autobootstrap"
	"troupe/raftactor"
)

// A starting member makes start attempts (Opener.TryOpen) until one of them decides to serve or to refuse the files.
// Each attempt examines the data directory anew. The attempts go on for as long as the start is delayed, in the states
// Waiting, Withheld, Postponed and Repairing. So the member needs no restart when a fault has passed, or when an
// operator has fixed it.

const (
	// waitPauseMin is the first pause between two start attempts in the states Waiting and Postponed. The pause then
	// doubles up to waitPauseMax.
	waitPauseMin = 250 * time.Millisecond
	waitPauseMax = 2 * time.Second
	// repairPause is the pause between two start attempts in the state Repairing. withheldPause is the pause in the state
	// Withheld, where an attempt may read the continuous backup.
	repairPause   = 5 * time.Second
	withheldPause = 10 * time.Second
	// The pause after a start attempt is at least attemptPauseFactor times as long as the attempt took, because an attempt
	// may read the whole database.
	attemptPauseFactor = 2
	// backupSilenceMax is how long a start waits for the next response of an object store that has responded before. It is
	// long enough for the S3 client's second attempt at a request.
	backupSilenceMax = 25 * time.Second
)

// opening is the state of a member whose files are not open yet.
type opening struct {
	// active is true while start attempts are being made. It is false without an Opener, and once an attempt has decided
	// to serve or to refuse the files.
	active bool
	learnt Learnt
	// attemptedAt is when the last start attempt began. nextAttempt is when a Repairing member makes its next one.
	attemptedAt, nextAttempt time.Duration
	// waitPause is the last pause between two start attempts in the state Waiting or Postponed.
	waitPause time.Duration
	// asking is true while the next start attempt waits for the task askBackup.
	asking bool
	// damage describes the corruption because of which the member is being repaired. mayEnroll is true if the last start
	// attempt has allowed the member to ask a leader to replace it.
	damage    error
	mayEnroll bool
	// justLooked is true from the end of a start attempt until the end of the next round of questions to the peers.
	justLooked bool
}

// open handles the messages of the tasks tryOpen and askBackup, in any state. It returns false for any other message.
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

// giveUpOnBackup cancels the task askBackup, which reads the continuous backup, and begins the next attempt to open the
// data directory without its result. It does not wait for the job to end, because a call that is blocked in a file
// system ignores its context.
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

// decide acts on the result of a start attempt.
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

// searchIn enters state s, and begins to poll the peers for a cluster that the member can join or bootstrap. If an
// earlier search has chosen a member ID, the member keeps that ID, because a leader may have admitted it already.
func (c *core) searchIn(s State, f *AutoBootstrap) {
	c.opening.learnt.Plan = nil
	c.search = search{autoBootstrap: f, self: c.search.self}
	if c.search.self.ID == 0 {
		c.search.self = f.Self
	}
	c.delayIn(s, firstQuestions)
	c.emit(arm{timer{taskTimer, query}, 0})
}

// delayIn enters state s, unless the member is already in it. s is a state in which the start is delayed, and reason
// describes what the member waits for. delayIn publishes the reason first, so that no health probe sees the new state
// with the reason of the previous one.
func (c *core) delayIn(s State, reason string) {
	if c.state != s {
		c.status = status{reason: c.describe(s, reason)}
		c.emit(explain{c.status.reason})
		c.enter(s)
	}
}

// notServing handles a message in the states Waiting, Withheld and Postponed. It fails every question from a peer, so
// the peers treat this member as if it were down.
func (c *core) notServing(m message) {
	if m, ok := m.(asked); ok {
		c.emit(respond{to: m.reply})
	}
}

// repairing handles a message in the state Repairing, in which a member with corrupt files waits to rejoin under a new
// ID. The member polls its peers for a leader, like a member without data. It also repeats its start attempt, which
// examines the files, but only between two polls and never during one. The attempt might find the files intact again,
// and must not open them while a leader is removing the member that they belong to.
func (c *core) repairing(m message) {
	e, _ := m.(ended)
	found, ok := c.queryPeers(m)
	if !ok {
		return
	}
	o := &c.opening
	leader := found.Conclusion == autobootstrap.Enroll
	replaced := found.Replaced && o.mayEnroll // the old member ID is removed, so the files can never serve again
	// An unresponsive peer can make every poll of the peers last longer than the pause between two attempts to open the
	// files. The next attempt would then always be due, and the member would never ask to join. So no attempt is due after
	// the first poll that follows an attempt, if that poll has found a leader and the member may ask to join.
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

// describe returns the text that health probes get while the member waits for reason in state s. In the state
// Repairing, the text also describes the corruption.
func (c *core) describe(s State, reason string) string {
	if s != Repairing || c.opening.damage == nil {
		return reason
	}
	return NotServing + "its files are damaged, and it repairs itself once its cluster admits it: " + reason +
		". The damage: " + c.opening.damage.Error()
}
