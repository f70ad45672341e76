package backupactor

import (
	"time"

	"troupe/cmd/internal/backup/continuous"
)

const (
	// inboxMessages holds the marks of a second of the busiest store. One that does not fit only makes a time less exact.
	inboxMessages = 16384
	messageBytes  = 64
	// marksMax bounds applyTimes to 2.5 MB while the object store is away. Beyond it, times get less exact.
	marksMax = 1 << 16
	// periodsMax bounds the breaks in applyTimes. Beyond it, more times are in doubt.
	periodsMax = 256
	// stepMin is the least step of the wall clock that is followed. Smaller ones add up until they reach it.
	stepMin = 250 * time.Millisecond

	idleInterval = continuous.IdleInterval
	// catchUpTimeout bounds a round's wait for a quorum.
	catchUpTimeout = time.Second
	// followMax is how many headers a standby reads in one round.
	followMax = 256
	// takeoverTimeoutMin is the least time for which a member that cannot check a chain waits for another to continue it.
	takeoverTimeoutMin = 5 * time.Second
	// headStartMax bounds how long a new member without keys leaves an empty store to members that may have some.
	headStartMax = 3 * time.Second
	// chainsMax bounds the chains that a member remembers, and those that it compares with its WAL.
	chainsMax = 64
	// sameTimelineMax keeps a header small.
	sameTimelineMax = 32
	// otherChainsPauseMax separates two looks at the other chains of the cluster, and otherChainsRetry follows one that
	// has failed.
	otherChainsPauseMax = time.Hour
	otherChainsRetry    = time.Minute
	// requestsMax bounds the requests that wait for a base.
	requestsMax = 64
	// stopTimeout bounds the last rounds.
	stopTimeout = time.Second

	// maintenanceInterval separates two checks that the chain is whole.
	maintenanceInterval = 15 * time.Minute
	// listedPerRequest is how many names S3 returns at a time.
	listedPerRequest = 1000
	// basePause is the least time between two bases, unless the flag asks for less.
	basePause = time.Minute
	// A base is also due when the entries since the last one exceed both baseLogBytes and baseLogFactor times the
	// database. That bounds a replay, and bases add at most a quarter to the upload.
	baseLogBytes  = 1 << 30
	baseLogFactor = 4
	// partAttempts is how often a part is sent before its base is given up, and the copy of the database released.
	partAttempts = 5
	partPauseMax = 3 * time.Second
	// copyBytesPerSecond is the least speed at which a writer is expected to copy and check its database.
	copyBytesPerSecond = 8 << 20
	// abandonedAfter is the age from which the parts of a base that was never completed are deleted.
	abandonedAfter = 24 * time.Hour
	// lateArrivalMax is how long after its failure a request may still take effect.
	lateArrivalMax = time.Minute

	// logInterval separates two log lines about a lasting failure.
	logInterval = time.Minute
)

// takeoverDelay is how long a chain must have stood still before a standby writes to it. A standby looks once in a
// flush interval, so the archive then lags by at most three.
func (c Settings) takeoverDelay() time.Duration { return c.FlushInterval * 3 / 2 }

// confirmInterval separates two requests to a quorum. It leaves most of continuous.ClockTolerance for an election.
func (c Settings) confirmInterval() time.Duration { return min(time.Second, c.FlushInterval) }

// takeoverTimeout outlasts a takeover.
func (c Settings) takeoverTimeout() time.Duration { return max(takeoverTimeoutMin, 4*c.FlushInterval) }

// refusalPause separates two looks of a member without keys at an encrypted backup.
func (c Settings) refusalPause() time.Duration { return 5 * c.takeoverTimeout() }

// vanishedPause separates two checks of an archive that has lost moments.
func (c Settings) vanishedPause() time.Duration { return min(10*c.FlushInterval, time.Minute) }

// baseDelay is how long a standby leaves a base that is due to the writer, or to a member that is adding parts. It
// differs between members, so that they rarely begin together.
func (c Settings) baseDelay(databaseBytes int64) time.Duration {
	delay := 2*c.takeoverTimeout() + time.Duration(databaseBytes/copyBytesPerSecond)*time.Second
	return delay + delay/32*time.Duration(c.Member%16)
}

// maintenancePeriod is maintenanceInterval, or less for a short retention.
func (c Settings) maintenancePeriod() time.Duration {
	if c.Retention > 0 {
		return min(maintenanceInterval, c.Retention/4)
	}
	return maintenanceInterval
}
