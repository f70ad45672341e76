package raftactor

import (
	"troupe/raftactor/internal/versionsactor"
)

type (
	// Versions is the handle of the running actor that maintains the cluster's versions.
	Versions = versionsactor.Versions
	// VersionsConfig configures the Versions actor. Its Membership field must be set.
	VersionsConfig = versionsactor.Config
)
