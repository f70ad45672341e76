package doctor

import (
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/loadreport"
)

// facts are everything that doctor has collected. They are the input of diagnose.
type facts struct {
	now     time.Time
	members []*member
	// listError is the reason why the member list could not be read. If it is set, members has one entry for each of
	// --endpoints.
	listError string
	// records tells how much of a database is current data and how much is history. It is zero unless a quota is nearly
	// full and a member has reported those sizes.
	records recordBytes
	// ownCertificates are the certificates in doctor's own --cert and --cacert.
	ownCertificates []certificate
	// revocationLists are the certificate revocation lists in --crl-dir.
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
	// sample is the later of the two samples. It was taken at least --sample after the sample in the field earlier.
	sample
	earlier sample
	// readError is the reason why a linearizable read has failed. Only a voter that has a leader is asked for that read.
	readError string
	// listed is the member list that the linearizable read has returned.
	listed []*pb.Member
	hash   hash
	// load is the member's report on its clients' load. It is nil if the member offers no such report, or if loadError is
	// set.
	load      *loadreport.Report
	loadError string
	signs
	// clusterVersion is the cluster version that the member reports, such as "3.5". It is empty if unknown.
	clusterVersion string
	// servesV2 is true if the member serves the v2 API. hasV2Keys is true if that API lists any keys.
	servesV2, hasV2Keys bool
	// certificates come from TLS handshakes with the member. They are collected only if the member does not publish the
	// expiry of its certificates as metrics.
	certificates []certificate
	// admitsClient is true if the member's peer port accepts the client certificate in doctor's --cert.
	admitsClient bool
	// hasUsers is true if authentication is on. It is read only from a member that would bootstrap a new cluster if its
	// data directory were empty.
	hasUsers bool
	// view is the member's own list of its peers, with the result of calling each. It is read only from a member that has
	// never had a leader.
	view      peerView
	viewError string
}

// sample is a member's status and metrics at one point in time. If the Status call fails, state is derived from the
// metrics.
type sample struct {
	state                     *state // nil if neither the status nor the metrics could be read
	metrics                   metrics
	statusError, metricsError string
	// startupServerMetrics are the metrics of a member that is still waiting to start. They are kept apart from metrics,
	// because they contain no member ID and no state can be derived from them.
	startupServerMetrics metrics
	// backupReason is the reason why the continuous backup fails, if the member reveals it to doctor's user.
	backupReason string
}

type state struct {
	version             string
	hasLeader, isLeader bool
	committed, applied  uint64
	revision            int64
	size, inUse         int64
	quota               int64 // 0 if unknown, negative if unlimited
	alarms              []alarm
}

type alarm struct{ member, kind string }

// hash is the result of a HashKV call. The hashes of all members have the same revision and compact revision, except
// where err is set.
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

// serves reports whether the member is a voter that has a leader, and neither its Status call nor its linearizable read
// has failed.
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

// group is a set of members that have the same value of some property.
type group struct {
	value   string
	members []*member
}

// groupBy groups the members by the result of value, and returns the largest group first. It leaves out the members
// whose value is empty.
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
