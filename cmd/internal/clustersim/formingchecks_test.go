package clustersim

import (
	"context"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// formedCluster is what the checkers know about one cluster.
type formedCluster struct {
	id proto.ClusterID
	// bootstrappedAt is the logical time at which its first member had its WAL.
	bootstrappedAt int64
	// members is the newest membership that anybody has applied, at index applied.
	members *proto.Membership
	applied proto.Index
	written []string
}

func (w *world) cluster(id proto.ClusterID) *formedCluster {
	if i := slices.IndexFunc(w.forming.clusters, func(c *formedCluster) bool { return c.id == id }); i >= 0 {
		return w.forming.clusters[i]
	}
	return nil
}

// unlocked lets a checker read the WAL of a running member.
type unlocked struct{ disk.Disk }

type unlockedFile struct{ disk.File }

func (d unlocked) Open(name string) (disk.File, error) {
	f, err := d.Disk.Open(name)
	return unlockedFile{f}, err
}

func (unlockedFile) Lock() error { return nil }

// walOf returns the identity in a machine's WAL, or zero.
func walOf(m *member) raftactor.LogMeta {
	if p := m.process; p != nil && !p.dead && p.troupe != nil {
		return p.troupe.Meta
	}
	log, err := raftactor.InspectLog(unlocked{m.disk}, walDir, 0)
	if err != nil {
		return raftactor.LogMeta{}
	}
	return log.Meta
}

// opened runs when a process has opened its data directory.
func (p *process) opened() {
	w, r, meta := p.w, p.w.forming, p.troupe.Meta
	if first := r.disks[meta.Member]; first != nil && first != p.disk {
		w.fail(oneDisk, "%s runs as %v again after it has lost its disk", p.Name, meta.Member)
	}
	r.disks[meta.Member], r.machines[meta.Member] = p.disk, p.member
	if w.cluster(meta.Cluster) != nil {
		return
	}
	if w.note("cluster founded", p.member); len(r.clusters) > 0 {
		w.note("second cluster founded", p.member)
	}
	if r.inBackup {
		w.fail(bootstrappedEmpty, "%s has founded a cluster although there is an archive", p.Name)
	}
	for _, m := range w.members[:r.listed[p.member]] {
		if other := walOf(m); other.Cluster != 0 && other.Cluster != meta.Cluster && p.listsSinceItsStart(m) {
			w.fail(bootstrappedEmpty, "%s has founded a cluster although %s has data", p.Name, m.Name)
		}
	}
	for _, old := range r.clusters {
		hasData := slices.ContainsFunc(w.members, func(m *member) bool { return walOf(m).Cluster == old.id })
		if hasData && old.members != nil && w.hasQuorum(old.members, nil) {
			w.fail(oneCluster, "%s has founded a cluster although %+v has a quorum", p.Name, old.members)
		}
	}
	r.clusters = append(r.clusters, &formedCluster{id: meta.Cluster, bootstrappedAt: w.tick()})
}

// listsSinceItsStart reports whether m is among the founders. The list may have grown between a crash and this start.
func (p *process) listsSinceItsStart(m *member) bool {
	log, err := raftactor.InspectLog(unlocked{p.disk}, walDir, 0)
	return err != nil || int(m.ID) <= int(log.HardState.GetCommit())
}

// intact reports whether a member can still take part: its disk has its WAL, or the ID that it has offered.
func (w *world) intact(id proto.MemberID) bool {
	m := w.forming.machines[id]
	if first := w.forming.disks[id]; first != nil {
		return first == m.disk
	}
	offered, _ := m.disk.ReadFile(initialMemberIDPath)
	return strings.HasPrefix(string(offered), id.String()+" ") || walOf(m).Member == id
}

func (w *world) hasQuorum(members *proto.Membership, without *member) bool {
	w.learnAddresses(members.Members)
	margin := 0
	for _, m := range members.Members {
		switch {
		case m.IsLearner:
		case w.intact(m.ID) && w.forming.machines[m.ID] != without:
			margin++
		default:
			margin--
		}
	}
	return margin > 0
}

// survivesWithout reports whether the newest cluster has a quorum without a machine.
func (w *world) survivesWithout(m *member) bool {
	r := w.forming
	if len(r.clusters) == 0 {
		return true
	}
	members := r.clusters[len(r.clusters)-1].members
	return members != nil && w.hasQuorum(members, m)
}

// lostForGood reports whether an operator must step in: somebody has data of a cluster without a quorum, by its own
// view, and nobody of that cluster leads, or all is lost and there is an archive.
func (w *world) lostForGood() bool {
	leads := func(id proto.ClusterID) bool {
		return slices.ContainsFunc(w.processes(), func(p *process) bool { return p.leads() && p.troupe.Meta.Cluster == id })
	}
	hasData := false
	for _, p := range w.processes() {
		if p.dead || p.troupe == nil {
			hasData = hasData || walOf(p.member).Member != 0
			continue
		}
		hasData = true
		c, own := w.cluster(p.troupe.Meta.Cluster), p.troupe.Membership()
		if c.members != nil && !w.hasQuorum(c.members, nil) {
			return true
		}
		// The entry that makes a quorum again may be known only to members that are gone.
		if w.now()-p.startedAt > 20*w.cfg.Election && !leads(c.id) && len(own.Members) > 0 && !w.hasQuorum(own, nil) {
			return true
		}
	}
	return !hasData && w.forming.inBackup
}

// followMembership runs after every turn.
func (p *process) followMembership() {
	w, state := p.w, p.troupe.Store.State()
	c := w.cluster(p.troupe.Meta.Cluster)
	if c == nil || state.Applied <= c.applied || state.Membership == c.members {
		return
	}
	before, now := c.members, state.Membership
	c.members, c.applied = now, state.Applied
	if w.learnAddresses(now.Members); before == nil {
		return
	}
	for _, m := range before.Members {
		if now.Member(m.ID) == nil {
			if w.note("member removed", w.machine(m.ID)); w.intact(m.ID) {
				w.fail(livingStays, "%+v was removed", m)
			}
		}
	}
	for _, m := range now.Members {
		if was := before.Member(m.ID); was == nil {
			w.note("member added", w.machine(m.ID))
		} else if was.IsLearner && !m.IsLearner {
			w.note("learner promoted", w.machine(m.ID))
		}
	}
}

// acknowledged notes a write that began at a logical time.
func (p *process) acknowledged(key string, began int64) {
	w, r := p.w, p.w.forming
	c := w.cluster(p.troupe.Meta.Cluster)
	c.written, r.inBackup = append(c.written, key), r.backedUp
	w.count["write acknowledged"]++
	if newest := r.clusters[len(r.clusters)-1]; newest != c && newest.bootstrappedAt < began {
		w.fail(oneCluster, "%s acknowledges a write in cluster %v after %v was founded", p.Name, c.id, newest.id)
	}
}

// allHaveTheWrites reads on every machine what its cluster has acknowledged.
func (w *world) allHaveTheWrites() bool {
	for _, p := range w.processes() {
		if !p.call("read", w.requestTimeout(), p.checkWrites) {
			return false
		}
	}
	return true
}

func (p *process) checkWrites() bool {
	w := p.w
	c := w.cluster(p.troupe.Meta.Cluster)
	written := c.written
	if p.troupe.Serving.Linearize(context.Background(), func() {}) != nil {
		return false
	}
	p.await(func() bool { return !p.indexFreed() })
	view := p.troupe.Store.View()
	defer view.Release()
	var response pb.RangeResponse
	if result, err := view.Range(&pb.RangeRequest{Key: []byte("v"), RangeEnd: []byte("w")}); err == nil {
		w.decode(result.Body.Pieces, &response)
	}
	found := map[string]bool{}
	for _, kv := range response.Kvs {
		found[string(kv.Key)] = true
	}
	if i := slices.IndexFunc(written, func(key string) bool { return !found[key] }); i >= 0 {
		w.fail(writesLast, "%s lacks %s", p.Name, written[i])
	}
	if members := p.troupe.Membership().Members; len(members) != len(w.members) {
		w.fail(liveness, "%s serves with the members %+v", p.Name, members)
	}
	return true
}
