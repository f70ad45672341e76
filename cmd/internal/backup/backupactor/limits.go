package backupactor

import (
	"time"

	"troupe/cmd/internal/backup/continuous"
)

const (
	// inboxMessages is the capacity of the actor's mailbox. It is enough for one second of the messages (type applied)
	// with which the busiest MVCC store reports its applied index. If such a message does not fit, the timestamps of some
	// entries only become less exact.
	inboxMessages = 16384
	messageBytes  = 64
	// marksMax limits applyTimes.marks to 2.5 MB while the object store is unreachable. At the limit, marks are merged,
	// which makes the timestamps of entries less exact.
	marksMax = 1 << 16
	// periodsMax limits the length of applyTimes.periods. At the limit, a new period absorbs the previous one, whose
	// timestamps then count as untrusted.
	periodsMax = 256
	// stepMin is the smallest step of the wall clock that the actor reacts to. Smaller steps add up until their sum
	// reaches stepMin.
	stepMin = 250 * time.Millisecond

	idleInterval = continuous.IdleInterval
	// catchUpTimeout bounds a round's wait for a quorum.
	catchUpTimeout = time.Second
	// followMax is how many segment headers a standby reads at most in one round.
	followMax = 256
	// takeoverTimeoutMin is the lower limit of takeoverTimeout. A member that cannot compare a chain with its WAL waits
	// at least this long for another member to continue the chain.
	takeoverTimeoutMin = 5 * time.Second
	// headStartMax bounds how long a member of a newly bootstrapped or restored cluster waits before it begins a backup
	// chain in an empty object store, if the member has no encryption keys. The wait lets members that have keys begin an
	// encrypted chain first. At a later start, or after a failure, the wait is three flush intervals instead.
	headStartMax = 3 * time.Second
	// chainsMax bounds how many chains a member keeps in its chain list, and how many chains it compares with its WAL.
	chainsMax = 64
	// sameTimelineMax bounds the length of continuous.Origin.SameTimeline, to keep segment headers small.
	sameTimelineMax = 32
	// otherChainsPauseMax is the longest time between two checks of the cluster's other chains. otherChainsRetry is the
	// longest time until a failed check is repeated.
	otherChainsPauseMax = time.Hour
	otherChainsRetry    = time.Minute
	// requestsMax bounds how many calls of Client.TakeBase may wait at a time.
	requestsMax = 64
	// stopTimeout bounds how long a stopping actor tries to upload the remaining entries.
	stopTimeout = time.Second

	// maintenanceInterval is the usual time between two maintenance passes, which check that the chain is intact.
	maintenanceInterval = 15 * time.Minute
	// listedPerRequest is how many names S3 returns at a time.
	listedPerRequest = 1000
	// basePause is the least time between two scheduled base backups. Half of Settings.BaseInterval is used instead if
	// that is shorter.
	basePause = time.Minute
	// A base backup is due before its interval ends if the entries since the last base backup are larger than both
	// baseLogBytes and baseLogFactor times the database. That limits how much log a restore must replay. Such base
	// backups add at most a quarter to the uploaded bytes.
	baseLogBytes  = 1 << 30
	baseLogFactor = 4
	// partAttempts is how often the upload of one part of a base backup is attempted. After that the base backup fails,
	// and the copy of the database is released.
	partAttempts = 5
	partPauseMax = 3 * time.Second
	// copyBytesPerSecond is the least speed at which a writer is expected to copy and check its database.
	copyBytesPerSecond = 8 << 20
	// abandonedAfter is the age at which pruning deletes the parts of a base backup that was never completed.
	abandonedAfter = 24 * time.Hour
	// lateArrivalMax is how long a request to the object store is assumed to be able to take effect after it has
	// failed.
	lateArrivalMax = time.Minute

	// logInterval is the least time between two log lines about a lasting failure.
	logInterval = time.Minute
)

// takeoverDelay is how long a chain must have had no new segment, while applied entries wait to be backed up, before a
// standby takes over as its writer. The wait is longer in an idle cluster, and is skipped in some cases, such as a
// clean stop of the writer; see takeoverDue. A standby checks the chain once in each flush interval, so the backup lags
// by at most three flush intervals during a takeover.
func (c Settings) takeoverDelay() time.Duration { return c.FlushInterval * 3 / 2 }

// confirmInterval is the time between two quorum checks, the linearizable reads with which a member verifies that it is
// up to date (see confirmQuorum). It is much shorter than continuous.ClockTolerance, so that an election can delay a
// check without making the times of entries untrusted.
func (c Settings) confirmInterval() time.Duration { return min(time.Second, c.FlushInterval) }

// takeoverTimeout returns a time that is long enough for a standby to take over a chain whose writer has stopped.
func (c Settings) takeoverTimeout() time.Duration { return max(takeoverTimeoutMin, 4*c.FlushInterval) }

// refusalPause is how long a member without encryption keys waits, after it has found the backup encrypted, before it
// checks again.
func (c Settings) refusalPause() time.Duration { return 5 * c.takeoverTimeout() }

// vanishedPause is the time between two maintenance passes while restore points are missing from the backup.
func (c Settings) vanishedPause() time.Duration { return min(10*c.FlushInterval, time.Minute) }

// baseDelay is how long a standby waits before it takes a base backup that is due. The wait leaves the base backup to
// the writer, or to another member that is already uploading parts. The delay depends on the member ID, so that two
// standbys rarely begin at the same time.
func (c Settings) baseDelay(databaseBytes int64) time.Duration {
	delay := 2*c.takeoverTimeout() + time.Duration(databaseBytes/copyBytesPerSecond)*time.Second
	return delay + delay/32*time.Duration(c.Member%16)
}

// maintenancePeriod is the time between two maintenance passes: maintenanceInterval, or a quarter of the retention if
// that is shorter.
func (c Settings) maintenancePeriod() time.Duration {
	if c.Retention > 0 {
		return min(maintenanceInterval, c.Retention/4)
	}
	return maintenanceInterval
}
