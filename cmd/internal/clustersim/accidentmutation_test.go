package clustersim

import (
	"context"
	"slices"
	"time"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/node"
	"troupe/cmd/node/autobootstrap"
	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	restoredAlone       mutation = "restore as a cluster of one"
	restoreUnconfirmed  mutation = "restore installed without asking again"
	firstBackup         mutation = "first member's archive restored"
	anyResponse         mutation = "answer taken from whoever gives it"
	anyVolume           mutation = "owner of the data not checked"
	startUnchecked      mutation = "archive not read at the start"
	writerUnchecked     mutation = "archive not read before writing to it"
	sourceForgotten     mutation = "source of a restore forgotten"
	supersededForgotten mutation = "superseded history forgotten at a restart"
	ownerUnchecked      mutation = "owner of the archive not checked"
	learnersOnly        mutation = "no healing without a slot for a learner"
)

// drawAccident prefers the accident that a mutation needs if that shows only in a race, to keep the search short.
func (w *world) drawAccident(kinds int) int {
	switch w.bug {
	case restoredAlone, restoreUnconfirmed, sourceForgotten:
		return lateVolumes
	case writerUnchecked:
		return unreadBackup
	}
	return w.random.IntN(kinds)
}

// mutateStart takes from a process the fact on which one rule rests.
func (p *process) mutateStart(cfg *node.Config, s *node.Simulation) {
	wire := s.AutoBootstrap
	s.AutoBootstrap = func(f *lifecycle.AutoBootstrap) {
		wire(f)
		p.mutateAutoBootstrap(f)
	}
	switch p.w.bug {
	case anyVolume:
		if owner := p.w.forming.machines[walOf(p.member).Member]; owner != nil {
			cfg.AdvertisePeerURLs = must(node.ParseURLs(owner.PeerURLs[0]))
		}
	case startUnchecked:
		if walOf(p.member).Member != 0 {
			s.Store = unlistedStore{bucketClient{p}}
		}
	case writerUnchecked:
		s.Backup = func(cfg backupactor.Config) backupactor.Config {
			cfg.CheckTimeline = nil
			return p.wireBackup(cfg)
		}
	case ownerUnchecked:
		s.Backup = func(cfg backupactor.Config) backupactor.Config {
			if p.w.isDrill(p.member) {
				cfg.Ownership = nil
			}
			return p.wireBackup(cfg)
		}
	case sourceForgotten, supersededForgotten:
		if slices.Contains(p.w.accidents.knowing, p.disk) == (p.w.bug == supersededForgotten) {
			_ = p.disk.Remove(dataDir + "/member/backup-check") // it may not exist
		}
	}
}

// unlistedStore looks empty until the member runs.
type unlistedStore struct{ bucketClient }

func (s unlistedStore) List(ctx context.Context, r objectstore.Range, visit func(objectstore.Item)) error {
	if s.p.troupe == nil {
		r.Dir = "nothing"
	}
	return s.bucketClient.List(ctx, r, visit)
}

func (p *process) mutateAutoBootstrap(f *lifecycle.AutoBootstrap) {
	sound := *f
	switch bug := p.w.bug; bug {
	case restoredAlone, restoreUnconfirmed:
		f.RestoreCluster = func(ctx context.Context, plan autobootstrap.Plan, b autobootstrap.Backup,
			confirm func() error) error {
			if bug == restoreUnconfirmed {
				return sound.RestoreCluster(ctx, plan, b, func() error { return nil })
			}
			plan.Members = slices.DeleteFunc(plan.Members, func(m proto.Member) bool { return m.ID != plan.Member })
			return sound.RestoreCluster(ctx, plan, b, confirm)
		}
	case firstBackup:
		f.FindBackup = func(ctx context.Context) lifecycle.BackupSearchResult {
			a := sound.FindBackup(ctx)
			if a.Backup.Index > 0 {
				a.Backup.Index = 1 << 40
			}
			return a
		}
	case anyResponse:
		f.AskAll = p.askCredulously
	case learnersOnly:
		f.Change = func(ctx context.Context, term proto.Term, basis *proto.Membership, verb raftactor.MemberVerb,
			m proto.Member) error {
			m.IsLearner = true
			return sound.Change(ctx, term, basis, verb, m)
		}
	}
}

// askCredulously makes a running member look like the one that was asked, and tells a leader that it is listed.
func (p *process) askCredulously(ctx context.Context, urls []string, q autobootstrap.Question,
	timeout time.Duration) []autobootstrap.Reply {
	if q.Purpose == autobootstrap.Join {
		q = overTheWire(q)
		q.From.Listed["leader"] = urls
	}
	replies := p.askAll(ctx, urls, q, timeout)
	for _, r := range replies {
		if a := r.Response; a != nil && a.Stage == autobootstrap.Running && p.troupe == nil && r.URL != p.PeerURLs[0] {
			a.Name = p.w.machineAt(r.URL).Name
			a.Listed[a.Name] = []string{r.URL}
		}
	}
	return replies
}
