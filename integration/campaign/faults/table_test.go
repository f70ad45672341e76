//go:build long

package faults

// kind is a group of faults. Each overlaps with each other.
type kind string

const (
	kills       kind = "kill"
	freezes     kind = "freeze"
	partitions  kind = "partition"
	slowDisks   kind = "slow disk"
	fullDisks   kind = "full disk"
	damages     kind = "damage"
	lostVolumes kind = "lost volume"
	resizes     kind = "resize"
	memberships kind = "membership"
	upgrades    kind = "upgrade"
	etcdMembers kind = "etcd"
	maintenance kind = "maintenance"
)

// aim says which members a fault strikes. It spares those that the episode's first fault has struck.
type aim string

const (
	theLeader aim = "the leader"
	aFollower aim = "a follower"
	aMember   aim = "a member"
	// leaderSide and followers are the largest minority with and without the leader.
	leaderSide aim = "the leader's side"
	followers  aim = "followers"
	everyone   aim = "all members"
)

// traits say what a fault needs, and what may be expected of it.
type traits int

const (
	// first needs a healthy cluster to begin. last is too brief or too wide for another fault to begin during it.
	first traits = 1 << iota
	last
	// shared leaves its members open to another fault.
	shared
	// costsCopy leaves the cluster short of a voter's data until a quorum has replaced it.
	costsCopy
	// needsSpare can begin only while the quorum does not need its member.
	needsSpare
	// uniform is for clusters of this version alone, and mixed for the others.
	uniform
	mixed
	// shortLog needs members that keep few entries.
	shortLog
	// longLog excludes those, because a member that installs a snapshot cannot tell what became of its writes.
	longLog
	// failsNoWrite holds on the other members, if the fault strikes only the leader and the log is long.
	failsNoWrite
)

// action is a row of the table.
type action struct {
	verb   string
	kind   kind
	aims   []aim
	traits traits
	// begin returns when the fault is in effect. It may count on a quorum, but end may not.
	begin func(r *run, struck group) (end func())
	// prepare, if set, runs on the healthy cluster before the episode.
	prepare func(*run)
}

var (
	one      = []aim{theLeader, aFollower}
	minority = []aim{leaderSide, followers}
	some     = []aim{theLeader, aFollower, leaderSide, followers}
)

var actions = []action{
	{"kill", kills, some, failsNoWrite, (*run).kill, nil},
	{"kill", kills, []aim{everyone}, last, (*run).kill, nil},
	{"stop", kills, []aim{everyone}, last, (*run).stop, nil},
	{"kill, while it catches up,", kills, []aim{aFollower}, first | shortLog, (*run).killInCatchUp, nil},
	{"kill, while it defragments,", kills, []aim{aMember}, 0, (*run).killInDefragmentation, (*run).compact},

	{"freeze", freezes, some, failsNoWrite, (*run).freeze, nil},
	{"pause", freezes, one, last | failsNoWrite, (*run).pause, nil},
	{"pause in turn", freezes, []aim{everyone}, last, (*run).pauseInTurn, nil},
	{"keep pausing", freezes, []aim{theLeader}, first | last | uniform | longLog,
		(*run).pauseLeaders, (*run).forgetLongFaults},

	{"cut off", partitions, some, failsNoWrite, (*run).cutOff, nil},
	{"drop messages from", partitions, minority, 0, (*run).dropFrom, nil},
	{"drop messages to", partitions, minority, 0, (*run).dropTo, nil},
	{"refuse connections to", partitions, []aim{theLeader}, 0, (*run).refuse, nil},
	{"elect, and then take for dead,", partitions, []aim{aFollower}, first | last | uniform, (*run).depose, nil},
	{"force a snapshot on", partitions, minority, first | shortLog, (*run).forceSnapshot, nil},

	// etcd exits when its disk is full, and loses leaders and leases when it is slow.
	{"slow the disk of", slowDisks, []aim{aFollower, everyone}, shared | uniform, (*run).slowDisk, nil},
	{"hang the disk of", slowDisks, []aim{theLeader}, uniform, (*run).hangDisk, nil},
	{"fill the disk of", fullDisks, one, first | uniform, (*run).fillDisk, nil},
	{"damage", damages, one, costsCopy | uniform, (*run).damage, (*run).plantMarker},
	{"wipe", lostVolumes, one, costsCopy | uniform, (*run).wipe, nil},
	{"halve the memory of", resizes, one, uniform, (*run).halveMemory, (*run).fillList},

	{"remove", memberships, one, costsCopy | needsSpare, (*run).remove, nil},
	{"add a successor for", memberships, []aim{aMember}, first | shared | costsCopy, (*run).addSuccessor, nil},
	{"roll back, and then upgrade,", upgrades, one, uniform, (*run).runLastRelease, nil},
	{"run etcd on", etcdMembers, one, uniform, (*run).runEtcd, (*run).checkSoFar},
	{"exchange the program of", upgrades, []aim{aMember}, first | last | mixed, (*run).exchange, nil},
	{"defragment", maintenance, []aim{everyone}, last | shared, (*run).defragment, (*run).compact},
}

// fault is an action with one of its aims.
type fault struct {
	*action
	aim aim
}

func (f fault) String() string    { return f.verb + " " + string(f.aim) }
func (f fault) has(t traits) bool { return f.traits&t != 0 }

// admits reports whether a second fault may begin during this one, in a cluster of that size.
func (f fault) admits(second fault, size int) bool {
	if f.kind == second.kind || f.has(last) || second.has(first) {
		return false
	}
	if second.has(needsSpare) || f.has(costsCopy) && second.has(costsCopy) {
		return size == 5 && f.aim != leaderSide && f.aim != followers
	}
	return true
}
