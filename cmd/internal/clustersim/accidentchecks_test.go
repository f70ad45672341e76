package clustersim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/proto"
	"troupe/raftactor"
)

// noticeMax is how long a member may take to read its archive, among stalled requests.
const noticeMax = 15 * time.Second

// timeline is what the checkers know of one cluster. They take nothing from the members' own judgement.
type timeline struct {
	id   proto.ClusterID
	list []*member
	// restored is the database that it began with, or nil. chosen says that the operator has named its source.
	restored []byte
	chosen   bool
	// openedAt is the logical time at which one of its members last started.
	openedAt int64
	writes   []write
	inBackup map[*volume]*backedUpPart
}

// write is an acknowledged put. began is a logical time.
type write struct {
	key      string
	revision proto.Revision
	began    int64
}

// backedUpPart is what one archive holds of a history.
type backedUpPart struct {
	// first and last are when segments were stored.
	first, last time.Duration
	// ends leaves out the segments that arrived after their sender's death, which no member can wait for.
	ends map[time.Duration]proto.Revision
}

func (a *backedUpPart) revisionAt(t time.Duration) (highest proto.Revision) {
	for stored, revision := range a.ends {
		if stored < t {
			highest = max(highest, revision)
		}
	}
	return highest
}

func (p *process) timeline(id proto.ClusterID) *timeline {
	r := p.w.accidents
	i := slices.IndexFunc(r.timelines, func(h *timeline) bool { return h.id == id })
	if i < 0 {
		i = len(r.timelines)
		r.timelines = append(r.timelines, &timeline{id: id, list: p.w.listOf(p.member),
			inBackup: map[*volume]*backedUpPart{}})
	}
	return r.timelines[i]
}

func (p *process) noteRestored(id proto.ClusterID, database []byte, confirming time.Duration) {
	h := p.timeline(id)
	h.restored, h.chosen = database, p.w.accidents.chain != "" || p.w.isDrill(p.member)
	for _, m := range h.list {
		p.checkComplete(h, p.w.volume(m), confirming)
	}
}

func (p *process) noteBackedUp(v *volume, head *continuous.Header) {
	w, h := p.w, p.timeline(p.troupe.Meta.Cluster)
	if since, ok := w.supersededSince(h, v); ok && since < p.startedAt {
		w.fail(supersededStays, "%s adds %s to the archive", p.Name, head.Name)
	}
	if h.inBackup[v] == nil {
		h.inBackup[v] = &backedUpPart{first: w.now(), ends: map[time.Duration]proto.Revision{}}
	}
	part := h.inBackup[v]
	part.last = w.now()
	if !p.dead {
		part.ends[w.now()] = head.Segment.End.Revision
	}
}

// supersededSince returns since when an archive has shown that a later restore has followed a history.
func (w *world) supersededSince(h *timeline, v *volume) (time.Duration, bool) {
	all := w.accidents.timelines
	for _, later := range all[slices.Index(all, h)+1:] {
		if own, next := h.inBackup[v], later.inBackup[v]; own != nil && next != nil && later.restored != nil &&
			next.first > own.last {
			return next.first, true
		}
	}
	return 0, false
}

// checkComplete requires of a restored history all writes archived before a time, except superseded ones.
func (p *process) checkComplete(h *timeline, v *volume, before time.Duration) {
	for _, other := range p.w.accidents.timelines {
		if _, superseded := p.w.supersededSince(other, v); h.chosen || superseded || other.inBackup[v] == nil {
			continue
		}
		for _, write := range other.writes {
			record := fmt.Appendf(nil, "=0a%02x%x", len(write.key), write.key)
			if write.revision <= other.inBackup[v].revisionAt(before) && !bytes.Contains(h.restored, record) {
				p.w.fail(restoreComplete, "%s has restored %v without %s of cluster %v", p.Name, h.id, write.key, other.id)
			}
		}
	}
}

// checkOpened runs when a process is about to take part in raft.
func (p *process) checkOpened() {
	w, meta, v := p.w, p.troupe.Meta, p.w.volume(p.member)
	h := p.timeline(meta.Cluster)
	h.openedAt = w.tick()
	if owner := w.forming.machines[meta.Member]; owner != nil && owner != p.member {
		w.fail(ownVolume, "%s runs as %s", p.Name, owner.Name)
	}
	w.forming.machines[meta.Member] = p.member
	if !slices.Contains(h.list, p.member) {
		w.fail(ownCluster, "%s has joined the cluster of %s", p.Name, h.list[0].Name)
	}
	if h.restored != nil && len(p.troupe.Membership().Members) == 0 {
		w.note("restored cluster joined", p.member)
	}
	if h.restored != nil && len(h.inBackup) == 0 && len(h.writes) == 0 && p.backups() && p.storeFailedAt == 0 {
		p.checkComplete(h, v, p.startedAt) // it may have lain under the old volumes while those served
	}
	since, superseded := w.supersededSince(h, v)
	switch {
	case !p.backups() || !superseded || since > p.startedAt:
	case p.storeFailedAt == 0 || slices.Contains(w.accidents.knowing, p.disk):
		w.fail(supersededStays, "%s runs cluster %v", p.Name, h.id)
	default:
		w.countException(restoreUnknown)
	}
}

// checkRefusal allows no other failure of a start than those that the accidents call for.
func (p *process) checkRefusal(err error) {
	if errors.Is(err, raftactor.ErrRemovedFromCluster) &&
		slices.Contains(p.w.accidents.toldRemoved, must(raftactor.LookUpLogMeta(p.disk, walDir))) {
		return
	}
	if !slices.ContainsFunc([]string{"nothing was restored", errStoreAway.Error(), repairRefusal},
		func(text string) bool { return strings.Contains(err.Error(), text) }) {
		p.w.fail(noFailStop, "%s does not start: %v", p.Name, err)
	}
}

// checkMembersListed runs after every turn.
func (p *process) checkMembersListed() {
	for _, m := range p.troupe.Membership().Members {
		if stranger := p.w.machineAt(m.PeerURLs[0]); !slices.Contains(p.w.listOf(p.member), stranger) {
			p.w.fail(ownCluster, "the cluster of %s has admitted %s", p.Name, stranger.Name)
		}
	}
}

// checkAcknowledged finds two clusters that serve at once: another one has served while no member of this one started.
func (p *process) checkAcknowledged(written write) {
	w, h, v := p.w, p.timeline(p.troupe.Meta.Cluster), p.w.volume(p.member)
	w.count["write acknowledged"]++
	for _, other := range w.accidents.timelines {
		if other != h && other.list[0] == h.list[0] && slices.ContainsFunc(other.writes, func(earlier write) bool {
			return h.openedAt < earlier.began && earlier.began < written.began
		}) {
			w.fail(oneCluster, "%s acknowledges a write in cluster %v while %v serves", p.Name, h.id, other.id)
		}
	}
	if since, ok := w.supersededSince(h, v); ok && p.backups() &&
		w.now() > max(since, p.startedAt, p.storeFailedAt, w.backup.awayUntil)+noticeMax {
		w.fail(supersededStays, "%s still serves cluster %v", p.Name, h.id)
	}
	h.writes = append(h.writes, written)
}

// backupsRestore reports whether the latest moment of every archive at home can be restored.
func (w *world) backupsRestore() bool {
	for _, m := range w.accidents.home {
		r := replay.Replayer{Backup: continuous.Backup{Store: w.volume(m)}}
		chains := must(r.Backup.Chains(context.Background()))
		if _, err := r.Choose(context.Background(), chains, replay.Target{}); err != nil && m.process.backups() {
			return false
		}
	}
	return true
}
