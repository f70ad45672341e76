package config

// WithoutQuorum ends each advice to remove a member that does not run. The cluster must commit that removal.
const WithoutQuorum = "If the other members can have no quorum without this one, as in a cluster of two, the removal " +
	"cannot succeed. In its place, restart one of them once with --force-new-cluster. That can lose the last writes, " +
	"so first read \"Continue from a survivor\" in docs/members.md"
