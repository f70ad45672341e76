package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/proto"
)

const (
	promoteAfterDefault = 5 * time.Second
	// replaceAfterDefault is the default for how long a voter may be down before a learner with --learner-role=standby
	// replaces it. It is longer than a reboot takes, because the removal of the voter cannot be undone.
	replaceAfterDefault = 5 * time.Minute
)

// LearnerConfig holds the --learner-* flags. The zero value is etcd's behavior.
type LearnerConfig struct {
	// ByDefault makes every MemberAdd that this member receives add a learner.
	ByDefault bool
	// Role is this member's role while it is a learner; empty means manual.
	Role proto.LearnerRole
	// PromoteAfter is the delay of the auto role and ReplaceAfter that of the standby role; 0 means the default.
	PromoteAfter, ReplaceAfter time.Duration
}

// LearnerOf returns the learner settings that are in effect. With --initial-cluster-state=auto, no operator promotes
// members by hand, so LearnerOf replaces the manual role with the auto role.
func LearnerOf(c *Config) LearnerConfig {
	l := c.Learner
	if c.InitialClusterState == StateAuto && Policy(l).Role == proto.LearnerManual {
		l.Role = proto.LearnerAuto
	}
	return l
}

// Policy returns the learner role and its delay, with defaults filled in. The member sends this to the leader when the
// leader requests its role.
func Policy(l LearnerConfig) proto.LearnerPolicy {
	switch l.Role {
	case proto.LearnerAuto:
		return proto.LearnerPolicy{Role: l.Role, Delay: cmp.Or(l.PromoteAfter, promoteAfterDefault)}
	case proto.LearnerStandby:
		return proto.LearnerPolicy{Role: l.Role, Delay: cmp.Or(l.ReplaceAfter, replaceAfterDefault)}
	default:
		return proto.LearnerPolicy{Role: cmp.Or(l.Role, proto.LearnerManual)}
	}
}

// ReadOnly reports whether the member serves reads and is never promoted.
func ReadOnly(l LearnerConfig) bool { return l.Role == proto.LearnerReadOnly }

// AwaitsPromotion reports whether the leader promotes a learner with this role automatically. Clients may have such a
// member among their endpoints before it is promoted.
func AwaitsPromotion(l LearnerConfig) bool {
	return l.Role == proto.LearnerAuto || l.Role == proto.LearnerStandby
}

// StaysLearner reports whether the role is meant for a member that does not vote in a healthy cluster.
func StaysLearner(l LearnerConfig) bool { return ReadOnly(l) || l.Role == proto.LearnerStandby }

func (c *Config) validateLearner() error {
	l, role := c.Learner, Policy(LearnerOf(c)).Role
	roles := []proto.LearnerRole{proto.LearnerManual, proto.LearnerAuto, proto.LearnerStandby, proto.LearnerReadOnly}
	switch {
	case !slices.Contains(roles, role):
		return fmt.Errorf("--learner-role=%q: must be manual, auto, standby or read-only", role)
	case c.MaxLearners == 0 && l.ByDefault:
		return errors.New("--learner-by-default with --max-learners=0 would refuse every new member")
	case c.MaxLearners == 0 && c.InitialClusterState == StateAuto:
		return errors.New("--initial-cluster-state=auto needs --max-learners of at least 1: members join as learners")
	case c.MaxLearners == 0 && role != proto.LearnerManual:
		return fmt.Errorf("--learner-role=%s needs --max-learners of at least 1", role)
	case l.PromoteAfter != 0 && role != proto.LearnerAuto:
		return fmt.Errorf("--learner-promote-after needs --learner-role=auto (the role is %s); set both on the learner", role)
	case l.ReplaceAfter != 0 && role != proto.LearnerStandby:
		return fmt.Errorf("--learner-replace-after needs --learner-role=standby (the role is %s); set both on the learner",
			role)
	case l.PromoteAfter != 0 && l.PromoteAfter < c.Election:
		return fmt.Errorf("--learner-promote-after must be at least the election timeout, %v (set to %v)",
			c.Election, l.PromoteAfter)
	case l.ReplaceAfter != 0 && l.ReplaceAfter < 2*c.Election:
		return fmt.Errorf("--learner-replace-after must be at least two election timeouts, %v (set to %v)",
			2*c.Election, l.ReplaceAfter)
	case ReadOnly(l) && c.ForceNewCluster:
		return errors.New("--learner-role=read-only contradicts --force-new-cluster, which needs a voter")
	}
	return nil
}

// ValidateNewLearner checks the role of a member that has no data directory yet.
func ValidateNewLearner(c *Config) error {
	if StaysLearner(c.Learner) && c.InitialClusterState == "new" {
		return fmt.Errorf("--learner-role=%s cannot bootstrap a cluster, whose first members all vote: run "+
			"`troupectl member add NAME --learner --peer-urls=URLS` and start with --initial-cluster-state=existing",
			c.Learner.Role)
	}
	return nil
}
