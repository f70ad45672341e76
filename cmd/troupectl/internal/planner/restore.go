package planner

import (
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/replay"
)

// Restore describes one attempt to create a new cluster from a snapshot. It is recorded both in the cluster directory
// and on each host, so that another copy of the directory can finish the attempt.
type Restore struct {
	// File is the snapshot's digest.
	File string `json:"file"`
	// Token is unique to this attempt. It gives the new cluster IDs that no other attempt has.
	Token string `json:"token"`
	// Members is the new cluster's initial-cluster.
	Members string `json:"members"`
	// Start is the revision at which the new cluster starts.
	Start int64 `json:"start"`
	Phase Phase `json:"phase"`
	// Users is the operator's choice of which users and roles to restore, or empty if the operator made none. UsersDigest
	// identifies the users that replace those in the snapshot.
	Users       replay.Users `json:"users,omitempty"`
	UsersDigest string       `json:"users_digest,omitempty"`
	// EnableUsers means that the restore turns authentication on, as a bootstrap does. It is set if the snapshot has
	// authentication off, and the cluster directory has never had a cluster.
	EnableUsers bool `json:"enable_users,omitempty"`
}

// Phase is how far a restore has got, on one host or as a whole.
type Phase string

// The phases of a restore. A host becomes Released once all hosts are Restored, which means that the snapshot's data is
// in place, and its member may start only then. So if even one host is Released, clients may already have written to
// the new cluster.
const (
	Begun    Phase = "begun"
	Swapping Phase = "swapping"
	Restored Phase = "restored"
	Released Phase = "released"
	Finished Phase = "finished"
)

// restores returns all restore attempts that are recorded in the cluster directory or on the hosts.
func (w World) restores() []Restore {
	all := slices.Clone(w.Directory.Record.Restores)
	for _, h := range w.Hosts {
		if h.Restore.Token != "" && w.ownership(h) != foreign {
			all = append(all, h.Restore)
		}
	}
	return all
}

func (w World) released(token string) bool {
	return slices.ContainsFunc(w.restores(), func(r Restore) bool {
		return r.Token == token && (r.Phase == Released || r.Phase == Finished)
	})
}

// holds reports whether the host's data comes from the restore r.
func (h Host) holds(r Restore) bool {
	return h.Restore.Token == r.Token && h.Restore.Phase != Swapping && h.Data
}

// complete reports whether the restore r was made for the current members, and all of them have its data.
func (w World) complete(r Restore) bool {
	return BootstrapSettings{Members: r.Members}.lists(w.members()) &&
		!w.some(func(h Host) bool { return h.wanted() && (!w.own(h) || !h.holds(r)) })
}

// seen returns the highest revision that a host's member has reported, or that a restore has started a cluster at. It
// ignores the restore attempt with the given token, the hosts that have that attempt's data, and hosts with the files
// of another cluster or member.
func (w World) seen(token string) (revision int64) {
	for _, h := range w.Hosts {
		if h.Restore.Token != token && w.ownership(h) != foreign {
			revision = max(revision, h.Revision)
		}
	}
	for _, r := range w.restores() {
		if r.Token != token {
			revision = max(revision, r.Start)
		}
	}
	return revision
}

// BegunRestore returns the latest restore attempt if that attempt used the file given with --restore and was
// interrupted before its release. Otherwise it returns the zero Restore.
func (w World) BegunRestore() (last Restore) {
	for _, r := range w.restores() {
		if r.Start >= last.Start {
			last = r
		}
	}
	if last.File != w.Flags.Restore.File || w.released(last.Token) {
		return Restore{}
	}
	return last
}

// NeverRan reports whether the cluster directory has never had a cluster. An unfinished restore of its first cluster
// does not count as a cluster.
func (w World) NeverRan() bool { return (&pass{World: w}).needsBootstrap() || w.owesUsers() }

// owesUsers reports whether the last restore of the cluster directory still has to turn authentication on. It returns
// false if that restore was abandoned, and the cluster was bootstrapped instead.
func (w World) owesUsers() bool {
	record := w.Directory.Record
	if len(record.Restores) == 0 {
		return false
	}
	last := record.Restores[len(record.Restores)-1]
	return last.EnableUsers && (last.Phase == Released || last.Phase == Begun && !record.Bootstrapped)
}

// enableRestoredUsers returns the step that turns authentication on, if the first cluster of a cluster directory was
// restored from a snapshot that had it off. Otherwise the permissions of the clients that `cert client` sets up would
// restrict nothing.
func (p *pass) enableRestoredUsers() []Step {
	if !p.owesUsers() || !p.Cluster.Quorum || p.Cluster.Users {
		return nil
	}
	return []Step{{Kind: EnableUsers}}
}

// resumable returns an interrupted restore attempt that can be continued. The attempt must have the same file, users
// and members, and must not yet have allowed any member to start (see Released). Its start revision must also still be
// well above every revision seen, because the old cluster may have kept running since the attempt began.
func (p *pass) resumable() (Restore, bool) {
	for _, r := range p.restores() {
		ahead := r.Start > p.seen(r.Token)+replay.BumpStep/4 || !p.on(guardBump)
		sameData := r.File == p.Flags.Restore.File && r.UsersDigest == p.Flags.Restore.UsersDigest
		if sameData && (BootstrapSettings{Members: r.Members}).lists(p.members()) && !p.released(r.Token) && ahead {
			return r, true
		}
	}
	return Restore{}, false
}

// chooseRestoring reports whether a restore has to replace the members' data. It records a problem if a half-done
// restore is not continued with --restore, or if a file is restored a second time without --again.
func (p *pass) chooseRestoring() bool {
	file := p.Flags.Restore.File
	if file == "" {
		for _, h := range p.where(p.own) {
			if r := h.Restore; r.Token != "" && !p.released(r.Token) && !p.complete(r) && p.on(guardHalfRestored) {
				p.refuse(allowCertificates,
					fmt.Sprintf("a restore was interrupted after it had changed the data of %s; run apply with the "+
						"same --restore FILE again", h.Name()))
			}
		}
		return false
	}
	if _, resumes := p.resumable(); resumes {
		return true
	}
	if records := p.Directory.Record.Restores; len(records) > 0 {
		r := records[len(records)-1]
		superseded := p.some(func(h Host) bool { return p.own(h) && h.Restore.Token != r.Token })
		if r.File == file && r.Phase != Finished && p.released(r.Token) && !superseded &&
			(!p.Flags.Again || p.complete(r)) {
			return false // the data is in place, and the members only have to be started
		}
	}
	repeated := slices.ContainsFunc(p.restores(), func(r Restore) bool { return r.File == file && p.released(r.Token) })
	if repeated && !p.Flags.Again && p.on(guardRepeat) {
		p.refuse(allowCertificates,
			"this file has been restored before. To restore it again, and lose all writes since, add "+
				"--again. Otherwise leave out --restore")
	}
	return true
}

// restore returns the next steps of a restore. It writes the new data beside the old data before it stops any member,
// so that a full disk causes no outage.
func (p *pass) restore() []Step {
	if !p.mayRestore() {
		return nil
	}
	r, resumes := p.resumable()
	if !resumes {
		return []Step{p.beginning()}
	}
	with := func(kind Kind) func(Host) Step {
		return func(h Host) Step { return Step{Kind: kind, Address: h.Address, Name: h.Name(), Restore: r} }
	}
	due := func(h Host) bool { return h.wanted() && (!p.own(h) || !h.holds(r)) }
	old := func(h Host) bool { return (due(h) || p.ownership(h) == retired) && (h.running() || h.Enabled) }
	initial := BootstrapSettings{Members: r.Members}
	return first(
		p.each(func(h Host) bool { return due(h) && p.needsPackage(h) && (h.stopped() || h.Version == "") }, p.installing),
		p.each(func(h Host) bool { return due(h) && h.Staged != r.Token }, with(Stage)),
		p.each(old, func(h Host) Step { return Step{Kind: Stop, Address: h.Address, Name: h.Name(), Outage: h.running()} }),
		p.each(func(h Host) bool { return due(h) && p.ownership(h) == retired }, p.clearing),
		p.each(func(h Host) bool { return due(h) && !prepared(h, initial, nil) },
			func(h Host) Step { return p.preparing(h, initial, nil) }),
		p.each(due, with(Swap)),
		p.each(Host.wanted, with(Release)))
}

func (p *pass) mayRestore() bool {
	for _, h := range p.where(Host.wanted) {
		switch {
		case !h.reachable():
			p.note(fmt.Sprintf(`a restore needs every host. If that of %s is lost, run "troupectl cert revoke %s"`,
				h.Name(), h.Name()))
		case h.Want.Settings["wal-dir"] != "":
			p.note(fmt.Sprintf("%s has a wal-dir, so restore it by hand, as docs/restore.md says", h.Name()))
			return false
		}
	}
	return p.allEquipped()
}

// beginning returns the step that begins a restore, and chooses a start revision above all revisions that clients may
// have seen. For example, a file with revision 5 has been restored once before, and clients have since seen revision
// 1000000900. The new cluster then starts at revision 2000000005.
func (p *pass) beginning() Step {
	r := p.Flags.Restore
	r.Members = p.members()
	r.Phase = Begun
	r.EnableUsers = r.EnableUsers && p.NeverRan()
	if behind := p.seen(r.Token) - p.Flags.Revision; behind > 0 && p.on(guardBump) {
		r.Start = max(r.Start, p.Flags.Revision+int64(replay.BumpFor(behind)))
	}
	// This run may have to begin a second attempt with other data, and that attempt needs a different token.
	r.Token += fmt.Sprint("-", r.Start)
	s := Step{Kind: Begin, Restore: r, Outage: p.Cluster.Quorum}
	for _, revoked := range p.Undelivered() {
		stoppable := p.some(func(h Host) bool { return p.ownership(h) == retired && h.Entry.Name == revoked.Name })
		if !stoppable && !slices.Contains(s.Lost, revoked.Name) {
			s.Lost = append(s.Lost, revoked.Name)
		}
	}
	return s
}

// release returns the steps that mark the restored hosts as Released, which allows their members to start. It finishes
// a restore that has already replaced the data of all members.
func (p *pass) release() []Step {
	return p.each(func(h Host) bool { return p.own(h) && h.Restore.Phase == Restored }, func(h Host) Step {
		return Step{Kind: Release, Address: h.Address, Name: h.Name(), Restore: h.Restore}
	})
}
