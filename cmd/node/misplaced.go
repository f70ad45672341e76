package node

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"troupe/actors"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/repair"
	"troupe/gateway/formation"
	"troupe/gateway/member"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// Files that are deleted, moved or mounted over stay usable through their descriptors, but the next start would not
// find them. The member then leaves raft, so that it acknowledges nothing more. It keeps running, because its open
// database may be the only copy.

// pathCheckPause separates two looks at the paths.
const pathCheckPause = time.Second

// actorsForSnapshots are the phases that a detached member does not stop.
var actorsForSnapshots = []string{"member", "auth", "watch", "store", "audit"}

// pathState is what a member needs to notice and survive the loss of its paths.
type pathState struct {
	// pinned is nil if the files are not the operating system's.
	pinned *disk.Pinned
	// withdrawal runs at most once, and not after the final stop has begun. withdrawn may be read after it.
	withdrawal sync.Once
	withdrawn  bool
}

// withAbsoluteDirs keeps the paths valid when a host program changes its working directory.
func withAbsoluteDirs(cfg Config) Config {
	if dir, err := filepath.Abs(config.DataDir(&cfg)); err == nil {
		cfg.DataDir = dir
	}
	if dir, err := filepath.Abs(cfg.WALDir); err == nil && cfg.WALDir != "" {
		cfg.WALDir = dir
	}
	return cfg
}

func (t *Troupe) pinDirectories() error {
	if t.paths.pinned == nil {
		return nil
	}
	return t.paths.pinned.Pin(config.WalDirOf(&t.cfg), config.SnapDirOf(&t.cfg))
}

// misplaced returns the path that is known not to lead to its open file, or "".
func (t *Troupe) misplaced() string {
	return cmp.Or(storeactor.Misplaced(t.file), t.paths.pinned.Misplaced())
}

// backInPlace reports whether the paths are known to lead to the open files.
func (t *Troupe) backInPlace() bool {
	_, databaseErr := os.Stat(config.FilePathOf(&t.cfg))
	_, walErr := os.ReadDir(config.WalDirOf(&t.cfg))
	return databaseErr == nil && walErr == nil && t.misplaced() == ""
}

// pathChecks detaches the member after two findings in a row. Replacing a symbolic link can explain a single one.
func (t *Troupe) pathChecks() []member.Duty {
	if t.paths.pinned == nil {
		return nil
	}
	suspected := false
	check := func(context.Context) {
		path := t.misplaced()
		if path != "" && suspected {
			t.damage.damaged.Set(1)
			t.Member.Detach(errors.New(path + " was deleted, moved or mounted over"))
		}
		suspected = path != ""
	}
	duties := []member.Duty{{Name: "check the paths", Every: pathCheckPause, Always: true, Run: check}}
	if t.updateKept() { // only a start sets files aside
		duties = append(duties, member.Duty{Name: "look for damaged files", Every: pathCheckPause, Always: true,
			Run: func(context.Context) { t.updateKept() }})
	}
	return duties
}

// updateKept sets the gauge of files that are kept aside, and reports whether there are any.
func (t *Troupe) updateKept() bool {
	kept, err := t.damage.dir.Kept()
	if err == nil {
		t.damage.kept.Set(float64(len(kept.Repairs)))
	}
	return len(kept.Repairs) > 0
}

// withdraw is member.Withdraw.
func (t *Troupe) withdraw(ctx context.Context) error {
	if t.Raft.Status().IsLeader() && t.hasOtherVoters() {
		limited, cancel := context.WithTimeout(ctx, 2*t.cfg.Election)
		_ = t.stepDown(limited) // it logs a failure, after which the others elect a leader
		cancel()
	}
	t.paths.withdrawal.Do(func() {
		t.paths.withdrawn = true
		phases := slices.DeleteFunc(t.phases(), servesSnapshots)
		if err := actors.StopInOrder(context.WithoutCancel(ctx), phases, t.log); err != nil {
			t.log.Warn().Err(err).Msg("could not leave raft cleanly")
		}
	})
	return nil
}

func servesSnapshots(p actors.Phase) bool { return slices.Contains(actorsForSnapshots, p.Name) }

// remainingPhases returns the phases that withdraw has left, after waiting for it or ruling it out.
func (t *Troupe) remainingPhases() []actors.Phase {
	t.paths.withdrawal.Do(func() {})
	return slices.DeleteFunc(t.phases(), func(p actors.Phase) bool { return t.paths.withdrawn && !servesSnapshots(p) })
}

// checkReplaceable is member.CheckReplaceable. A detached member does not answer its peers, so if all lose their
// directories, the last quorum among them stays.
func (t *Troupe) checkReplaceable(ctx context.Context) error {
	if t.backInPlace() {
		return errors.New("this member's files are back at their path. It had left raft without them, so start it again")
	}
	if !repair.Enabled(&t.cfg) {
		return nil
	}
	var urls []string
	for _, m := range t.Membership().Members {
		if m.ID != t.Meta.Member {
			urls = append(urls, m.PeerURLs...)
		}
	}
	question := formation.Question{Purpose: formation.Look, From: formation.Identity{ID: t.Meta.Member, Name: t.cfg.Name}}
	replies := formation.AskAll(ctx, t.peerHTTP, urls, question, config.RequestTimeout(&t.cfg))
	if !formation.QuorumWithout(t.Meta.Member, t.Meta.Cluster, replies) {
		return nil
	}
	return errors.New("this member's files are no longer at their path. The other members have a quorum and all data, " +
		"so start it again to let it rejoin")
}
