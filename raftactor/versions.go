package raftactor

import (
	"troupe/raftactor/internal/versionsactor"
)

type (
	// Versions is the running actor that keeps the versions of the cluster.
	Versions = versionsactor.Versions
	// VersionsConfig says how they are kept. Membership must be set.
	VersionsConfig = versionsactor.Config
)
