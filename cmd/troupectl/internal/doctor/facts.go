package doctor

import (
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/loadreport"
)

// facts are the input of judge.
type facts struct {
	now     time.Time
	members []*member
	// listError says why there is no member list. The members are the configured endpoints then.
	listError string
	// records is zero unless a quota is nearly full, and a member has told what fills it.
	records recordBytes
	// ownCertificates are those of --cert and --cacert.
	ownCertificates []certificate
	// revocationLists are those of --crl-dir.
	revocationLists []revocationList
	// flags are the connection flags that printed commands need.
	flags []string
	// token is a new cluster token, for the commands that make a new cluster.
	token string
}

// member holds the facts about one member.
type member struct {
	memberlist.Member
	endpoint string
	// sample was taken at least --sample after earlier.
	sample
	earlier sample
	// readError says why a voter that knows a leader failed a linearizable read.
	readError string
	// listed are the members that this read returned.
	listed []*pb.Member
	hash   hash
	// load is nil if the member has no such report, or loadError is set.
	load      *loadreport.Report
	loadError string
	signs
	// clusterVersion is such as "3.5", or empty if unknown.
	clusterVersion string
	// servesV2 means that the v2 API answers, and hasV2Keys that it lists keys.
	servesV2, hasV2Keys bool
	// certificates come from handshakes with a member that does not publish their expiry.
	certificates []certificate
	// admitsClient means that its peer port accepts the certificate of --cert.
	admitsClient bool
	// hasUsers means that authentication is on. It is read only from a member that would found a cluster.
	hasUsers bool
	// view is read only from a member that has never had a leader.
	view      peerView
	viewError string
}

// sample is one look at a member. If the Status call fails, state is derived from the metrics.
type sample struct {
	state                     *state // nil if both failed
	metrics                   metrics
	statusError, metricsError string
	// startupServerMetrics are those of a member that waits. It has no state, and its metrics do not name it.
	startupServerMetrics metrics
	// backupReason is why the continuous backup fails, if the member tells this user.
	backupReason string
}

type state struct {
	version             string
	hasLeader, isLeader bool
	committed, applied  uint64
	revision            int64
	size, inUse         int64
	quota               int64 // 0 if unknown, negative if there is none
	alarms              []alarm
}

type alarm struct{ member, kind string }

// hash is a HashKV result. All members without an error have the same revision and compact revision.
type hash struct {
	value               uint32
	revision, compacted int64
	err                 string
}

type certificate struct {
	source  string
	expires time.Time
	err     string
}

func (m *member) voter() bool     { return !m.Learner }
func (m *member) reachable() bool { return m.state != nil }
func (m *member) follows() bool   { return m.reachable() && m.state.hasLeader }
func (m *member) leads() bool     { return m.reachable() && m.state.isLeader }
func (m *member) hashed() bool    { return m.hash.err == "" }
func (m *member) isTroupe() bool  { return m.metrics["troupe_version"] != nil }

// serves reports whether the member is a voter whose linearizable read succeeded.
func (m *member) serves() bool {
	return m.voter() && m.follows() && m.statusError == "" && m.readError == ""
}

func filter(members []*member, keep func(*member) bool) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return !keep(m) })
}

// first returns the first member that matches, or nil.
func first(members []*member, matches func(*member) bool) *member {
	if i := slices.IndexFunc(members, matches); i >= 0 {
		return members[i]
	}
	return nil
}

func names(members []*member) string {
	var all []string
	for _, m := range members {
		all = append(all, m.Name)
	}
	return strings.Join(all, ", ")
}

// group is the members that share a value.
type group struct {
	value   string
	members []*member
}

// groupBy returns the largest group first. It leaves out members whose value is empty.
func groupBy(members []*member, value func(*member) string) (groups []group) {
	for _, m := range members {
		v := value(m)
		if i := slices.IndexFunc(groups, func(g group) bool { return g.value == v }); i >= 0 {
			groups[i].members = append(groups[i].members, m)
		} else if v != "" {
			groups = append(groups, group{v, []*member{m}})
		}
	}
	slices.SortStableFunc(groups, func(a, b group) int { return len(b.members) - len(a.members) })
	return groups
}

func describe(groups []group) string {
	var parts []string
	for _, g := range groups {
		parts = append(parts, g.value+" on "+names(g.members))
	}
	return strings.Join(parts, "; ")
}
