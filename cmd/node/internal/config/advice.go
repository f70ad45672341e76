package config

// WithoutQuorum is appended to messages that advise removing this member while it is down. A removal needs a quorum, so
// this text explains what to do if the remaining members have none.
const WithoutQuorum = "If the other members can have no quorum without this one, as in a cluster of two, the removal " +
	"cannot succeed. In its place, restart one of them once with --force-new-cluster. That can lose the last writes, " +
	"so first read \"Continue from a survivor\" in docs/members.md"
