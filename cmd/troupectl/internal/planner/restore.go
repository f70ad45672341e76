package planner

import (
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/replay"
)

// Restore is one attempt to make a new cluster of a snapshot. The directory records it, and so does each host, so that
// another copy of the directory can finish it.
type Restore struct {
	// File is the snapshot's digest.
	File string `json:"file"`
	// Token gives the new cluster IDs that no other attempt has.
	Token string `json:"token"`
	// Members is the new cluster's initial-cluster.
	Members string `json:"members"`
	// Start is its first revision.
	Start int64 `json:"start"`
	Phase Phase `json:"phase"`
	// Users is the operator's choice of users, if there was one. UsersDigest identifies the users that replace the
	// snapshot's own.
	Users       replay.Users `json:"users,omitempty"`
	UsersDigest string       `json:"users_digest,omitempty"`
	// EnableUsers means that the snapshot has authentication off, and that the directory has never had a cluster. The
	// restore then turns authentication on, as a bootstrap does.
	EnableUsers bool `json:"enable_users,omitempty"`
}

// Phase is how far a restore has got, on one host or as a whole.
type Phase string

// A host is Released once all are Restored. Only then may it start, so one released host shows that clients may have
// written to the new cluster.
const (
	Begun    Phase = "begun"
	Swapping Phase = "swapping"
	Restored Phase = "restored"
	Released Phase = "released"
	Finished Phase = "finished"
)

// restores returns what the directory and the hosts know.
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

// holds reports whether the host's data comes from the restore.
func (h Host) holds(r Restore) bool {
	return h.Restore.Token == r.Token && h.Restore.Phase != Swapping && h.Data
}

// complete reports whether all members have the data of the restore.
func (w World) complete(r Restore) bool {
	return BootstrapSettings{Members: r.Members}.lists(w.members()) &&
		!w.some(func(h Host) bool { return h.wanted() && (!w.own(h) || !h.holds(r)) })
}

// seen returns the highest revision that is known, apart from those of one restore.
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

// BegunRestore returns the last restore, if it was of the file of --restore and has been interrupted.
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

// NeverRan reports whether the directory has never had a cluster, apart from a restore that is not finished yet.
func (w World) NeverRan() bool { return (&pass{World: w}).needsBootstrap() || w.owesUsers() }

// owesUsers reports whether the directory's last restore has yet to turn authentication on. One that was given up for a
// bootstrap has not.
func (w World) owesUsers() bool {
	record := w.Directory.Record
	if len(record.Restores) == 0 {
		return false
	}
	last := record.Restores[len(record.Restores)-1]
	return last.EnableUsers && (last.Phase == Released || last.Phase == Begun && !record.Bootstrapped)
}

// enableRestoredUsers turns authentication on in the first cluster of a directory. Otherwise the grants of the clients
// that `cert client` sets up would restrict nothing.
func (p *pass) enableRestoredUsers() []Step {
	if !p.owesUsers() || !p.Cluster.Quorum || p.Cluster.Users {
		return nil
	}
	return []Step{{Kind: EnableUsers}}
}

// resumable returns an earlier attempt with the same file that is still right. The old cluster may have gone on since.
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

// chooseRestoring reports whether data is to be replaced. It refuses a restore that is half done or repeated.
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
			return false // only the start is left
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

// restore writes the new data beside the old before it stops any member, so that a full disk costs no outage.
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

// beginning chooses the first revision. For example, a file of revision 5 was restored once, and clients have seen
// 1000000900. Then it starts at 2000000005.
func (p *pass) beginning() Step {
	r := p.Flags.Restore
	r.Members = p.members()
	r.Phase = Begun
	r.EnableUsers = r.EnableUsers && p.NeverRan()
	if behind := p.seen(r.Token) - p.Flags.Revision; behind > 0 && p.on(guardBump) {
		r.Start = max(r.Start, p.Flags.Revision+int64(replay.BumpFor(behind)))
	}
	r.Token += fmt.Sprint("-", r.Start) // this run may have to begin again, with other data
	s := Step{Kind: Begin, Restore: r, Outage: p.Cluster.Quorum}
	for _, revoked := range p.Undelivered() {
		stoppable := p.some(func(h Host) bool { return p.ownership(h) == retired && h.Entry.Name == revoked.Name })
		if !stoppable && !slices.Contains(s.Lost, revoked.Name) {
			s.Lost = append(s.Lost, revoked.Name)
		}
	}
	return s
}

// release finishes a restore that has replaced the data of all members.
func (p *pass) release() []Step {
	return p.each(func(h Host) bool { return p.own(h) && h.Restore.Phase == Restored }, func(h Host) Step {
		return Step{Kind: Release, Address: h.Address, Name: h.Name(), Restore: h.Restore}
	})
}
