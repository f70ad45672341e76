package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

const (
	// hashRounds bounds the attempts to hash all members between two compactions.
	hashRounds = 6
	hashPause  = 50 * time.Millisecond

	otherCompaction = "it has compacted to another revision than the others"
)

// collectHashes asks the members for their hash at a common revision. It skips a member whose Status call has failed or
// whose disk hangs, and all members if timeout is 0. Hashes are comparable only if the members have compacted to the
// same revision, so it tries up to hashRounds times. It keeps the round in which the most hashes were comparable.
func collectHashes(ctx context.Context, probes []*probe, timeout time.Duration, l limits) {
	var asked []*probe
	for _, p := range probes {
		switch {
		case timeout == 0:
			p.hash.err = "--hash-timeout is 0"
		case p.statusError != "":
			p.hash.err = p.statusError
		case l.stallOf(p.member) != stall{}: // HashKV would wait for the hanging disk
			p.hash.err = "its disk hangs"
		default:
			asked = append(asked, p)
		}
	}
	if len(asked) < 2 {
		cli.Each(asked, func(_ int, p *probe) { p.hash.err = "no other member to compare with" })
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	best := -1
	for round := range hashRounds {
		hashes := hashAll(ctx, asked, commonRevision(ctx, asked, round))
		if n := keepComparable(hashes); n > best {
			best = n
			for i, p := range asked {
				p.hash = hashes[i]
			}
		}
		if !slices.ContainsFunc(hashes, hash.transient) {
			return
		}
		_ = actors.Pause(ctx, hashPause)
	}
}

// hashAll asks every member for its hash at revision.
//
// Equal data can give different hashes if revision is exactly the compact revision. Suppose that m1 and m2 have both
// compacted to it, and that m2 has restarted since. m1 returns the hash that it stored during the compaction, which
// also covers the older revisions. m2 has lost that hash, and computes a new one from the compacted data. So hashAll
// asks m1 again, this time for the hash at its current revision, which m1 also computes from the compacted data. That
// hash is used if the current revision equals revision.
func hashAll(ctx context.Context, probes []*probe, revision int64) []hash {
	hashes := make([]hash, len(probes))
	cli.Each(probes, func(i int, p *probe) { hashes[i] = p.hashAt(ctx, revision) })
	if !slices.ContainsFunc(hashes, func(h hash) bool { return h.err == "" && h.compacted == revision }) {
		return hashes
	}
	cli.Each(probes, func(i int, p *probe) {
		if hashes[i].compacted == revision {
			return
		}
		if current := p.hashAt(ctx, 0); current.revision == revision {
			hashes[i] = current
		}
	})
	return hashes
}

// commonRevision returns the revision at which to compare the hashes, which is the lowest current revision of any
// member. In every other round it returns the median instead, because the revision of a member that is far behind may
// already be compacted on the other members.
func commonRevision(ctx context.Context, probes []*probe, round int) int64 {
	revisions := make([]int64, len(probes))
	cli.Each(probes, func(i int, p *probe) {
		revisions[i] = p.state.revision
		if s, err := p.status(ctx); err == nil {
			revisions[i] = s.revision
		}
	})
	slices.Sort(revisions)
	if round%2 == 1 {
		return revisions[len(revisions)/2]
	}
	return revisions[0]
}

func (p *probe) hashAt(ctx context.Context, revision int64) hash {
	r, err := pb.NewMaintenanceClient(p.client.ActiveConnection()).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
	if err == nil {
		err = p.identify(memberlist.Hex(r.GetHeader().GetMemberId()))
	}
	if err != nil {
		return hash{err: memberlist.Reason(err)}
	}
	revision = cmp.Or(revision, r.HashRevision, r.GetHeader().GetRevision()) // etcd 3.5 has no HashRevision
	return hash{value: r.Hash, revision: revision, compacted: max(r.CompactRevision, 0)}
}

func (h hash) transient() bool {
	return h.err == otherCompaction || strings.Contains(h.err, "required revision")
}

// keepComparable finds the most common compact revision among the hashes, and returns how many hashes have it. It marks
// each hash with another compact revision as failed.
func keepComparable(hashes []hash) int {
	counts, most := map[int64]int{}, int64(0)
	for _, h := range hashes {
		if h.err == "" {
			counts[h.compacted]++
			if counts[h.compacted] > counts[most] {
				most = h.compacted
			}
		}
	}
	for i, h := range hashes {
		if h.err == "" && h.compacted != most {
			hashes[i].err = otherCompaction
		}
	}
	return counts[most]
}

func (f facts) hashGroups() []group {
	return groupBy(filter(f.members, (*member).hashed), func(m *member) string { return fmt.Sprint(m.hash.value) })
}

func (j *diagnosis) hashes() {
	if len(j.members) == 1 && j.listError == "" {
		j.check.Status = notApplicable
		return
	}
	hashed := filter(j.members, (*member).hashed)
	for _, m := range j.reachableMembers() {
		if !m.hashed() {
			j.skip(m, m.hash.err)
		} else if len(hashed) == 1 {
			j.skip(m, "no other member to compare with")
		}
	}
	groups := j.hashGroups()
	if len(groups) < 2 {
		j.revisions()
		return
	}
	problem := fmt.Sprintf("the data differs at revision %d: hash %s", hashed[0].hash.revision, describe(groups))
	j.undecided(problem, groups)
}

// revisions reports members that have applied the same raft index but have different revisions. That finds a member
// that has lost its latest writes, which the hashes at a common revision do not cover. A member does not read the
// fields of its status atomically, so only members that were idle between doctor's two Status calls are compared.
func (j *diagnosis) revisions() {
	idle := groupBy(filter(j.members, (*member).serves), func(m *member) string {
		if was := m.earlier.state; was.applied != m.state.committed || was.revision != m.state.revision {
			return ""
		}
		return strconv.FormatUint(m.state.applied, 10)
	})
	for _, g := range idle {
		if groups := groupBy(g.members, func(m *member) string { return fmt.Sprint(m.state.revision) }); len(groups) > 1 {
			j.undecided(fmt.Sprintf("the data differs at raft index %s: revision %s", g.value, describe(groups)), groups)
		}
	}
}

func (j *diagnosis) undecided(problem string, groups []group) {
	var saves []string
	for _, g := range groups {
		m := g.members[0]
		saves = append(saves, j.command(m, "snapshot", "save", "member-"+m.ID+".db", "--stale"))
	}
	j.find(critical, nil, problem, "No checksum says which side is right, and a majority can share a wrong copy, so "+
		"delete nothing. Save each side and compare the data, as docs/split.md describes.", saves...)
}
