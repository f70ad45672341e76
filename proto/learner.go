package proto

import "time"

// LearnerRole determines when a learner is promoted to a voter. An unknown role is treated as LearnerManual.
type LearnerRole string

// The values of --learner-role.
const (
	// LearnerManual is promoted on request only, like etcd's learners.
	LearnerManual LearnerRole = "manual"
	// LearnerAuto is promoted once it has kept up with the leader for a while.
	LearnerAuto LearnerRole = "auto"
	// LearnerStandby is promoted in place of a voter that stays dead.
	LearnerStandby LearnerRole = "standby"
	// LearnerReadOnly is never promoted, and serves reads and watches.
	LearnerReadOnly LearnerRole = "read-only"
)

// LearnerPolicy has the settings that a learner reports to the leader. It is not replicated or stored. The zero value
// means that the policy is unknown.
type LearnerPolicy struct {
	Role LearnerRole
	// Delay is how long a LearnerAuto must keep up, or how long a voter must be dead for a LearnerStandby to replace it.
	Delay time.Duration
	// QuotaBytes is the learner's --quota-backend-bytes. It is 0 if unknown, and negative if there is no quota.
	QuotaBytes int64
}
