package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/repair"
	"troupe/gateway/formation"
	"troupe/gateway/lobby"
	"troupe/raftactor"
	"troupe/storeactor"
)

// All damage takes one path. A member that finds some while it runs only stops. The next start checks all files, and
// openOrRepair decides.

// damageState is what a member knows about damage to its files.
type damageState struct {
	dir repair.Dir
	// repair is nil unless the start is replacing damaged files.
	repair        *repair.Record
	damaged, kept prometheus.Gauge
}

func newDamageState(cfg *Config, seams Seams) damageState {
	metrics := promauto.With(seams.Registry)
	return damageState{
		dir: repair.Dir{Config: cfg, Disk: seams.Disk},
		damaged: metrics.NewGauge(prometheus.GaugeOpts{Name: "troupe_data_damaged",
			Help: "1 while this member does not serve because its files are damaged or no longer at their path."}),
		kept: metrics.NewGauge(prometheus.GaugeOpts{Name: "troupe_damaged_files_kept",
			Help: "Repairs whose damaged files are still kept aside. At 2, no further repair is made."}),
	}
}

// openOrRepair opens the data directory. With auto, it replaces damaged files by those of a new member.
func (t *Troupe) openOrRepair(ctx context.Context, files datafiles.Seams, seams Seams) (_ *datafiles.Files, err error) {
	d := &t.damage
	d.repair, err = d.dir.Resume()
	if err != nil {
		return nil, err
	}
	if d.repair != nil {
		d.damaged.Set(1)
	}
	f, err := t.openChecked(files, t.planner(ctx, seams))
	if !repair.Enabled(&t.cfg) {
		return f, datafiles.MarkReplaceable(ctx, &t.cfg, t.peers, err)
	}
	if datafiles.IsDamage(err) || errors.Is(err, raftactor.ErrDataRolledBack) {
		f, err = t.replaceDamaged(ctx, err, files, seams)
		err = fatal.Unmark(err) // a script would delete the files that a refused repair has spared
	}
	if err != nil || d.repair == nil {
		return f, err
	}
	if err := d.dir.End(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	d.repair = nil
	d.damaged.Set(0)
	t.log.Warn().Str("kept-in", d.dir.AsideDir()).Msg("set the damaged files aside, and joins as a new member; check " +
		"the disk and then remove them, because the files of two repairs prevent a third")
	return f, nil
}

func (t *Troupe) openChecked(files datafiles.Seams, plan datafiles.Planner) (*datafiles.Files, error) {
	f, err := datafiles.Open(&t.cfg, files, plan)
	if datafiles.IsDamage(err) {
		return nil, fmt.Errorf("%w. %s", err, t.recoveryAdvice())
	} else if err != nil {
		return nil, err
	}
	if err := t.damage.dir.CheckRolledBack(f.Meta.Member); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// recoveryAdvice names the ways out of damage.
func (t *Troupe) recoveryAdvice() string {
	advice := "Keep these files. "
	if t.backup != nil {
		advice += fmt.Sprintf("If this is the last member, restore the archive at %s with `troupectl backup restore`. ",
			t.backup.Store)
	}
	replace := "remove this member and add it again"
	if repair.Enabled(&t.cfg) {
		replace = "this member can rejoin"
	}
	salvage := walmatch.Dir{Data: config.DataDir(&t.cfg), WAL: t.cfg.WALDir}.SalvageCommand()
	return advice + "If other members have a quorum, " + replace + " with empty directories. Otherwise `" + salvage +
		"` saves what can be saved, and `troupectl snapshot restore` goes back to a snapshot"
}

// replaceDamaged waits until the member's cluster has admitted it anew, and only then touches its files.
func (t *Troupe) replaceDamaged(ctx context.Context, damage error, files datafiles.Seams, seams Seams) (
	_ *datafiles.Files, err error) {
	// A member searches only once. If the files have arrived during its search, the next start repairs them.
	if len(listOf(&t.cfg)) < 2 || t.Member != nil {
		return nil, damage
	}
	d := &t.damage
	d.repair, err = d.dir.Prepare(damage, files.Inspect)
	if err != nil {
		return nil, fmt.Errorf("%w. This member does not repair itself: %w", damage, err)
	}
	d.damaged.Set(1)
	t.log.Error().Err(damage).Msg("this member's files are damaged; it is repaired once the other members have a quorum")
	plan, err := t.search(ctx, seams)
	if err != nil {
		return nil, fmt.Errorf("%w. This member does not repair itself: %w", damage, err)
	}
	d.repair.Origin = formation.Origin{Cluster: plan.Cluster}
	if err := d.dir.Begin(d.repair); err != nil {
		return nil, err
	}
	return datafiles.Open(&t.cfg, files, func() (bootstrap.Plan, error) { return plan, nil })
}

// origin returns the only cluster that the member may join, or nil if it has no damaged files.
func (d *damageState) origin() *formation.Origin {
	if d.repair == nil {
		return nil
	}
	return &d.repair.Origin
}

// inLobby returns what answers in the lobby for a member that searches.
func (d *damageState) inLobby(m lobby.Member) lobby.Member {
	if d.repair == nil {
		return m
	}
	return awaitingRepair{m, d.repair.Damage}
}

type awaitingRepair struct {
	lobby.Member
	damage string
}

func (a awaitingRepair) Waiting() string {
	return lobby.Withheld + "its files are damaged, and it repairs itself once its cluster admits it: " +
		a.Member.Waiting() + ". The damage: " + a.damage
}

// foundDamage is storeactor.Config.Damaged.
func (t *Troupe) foundDamage(err error) {
	t.damage.damaged.Set(1)
	t.Member.FailAtOnce(err)
}

// referToNextStart completes the failure of a member that has stopped because of damage. Others pass unchanged.
func (t *Troupe) referToNextStart(failure error) error {
	switch {
	case errors.Is(failure, storeactor.ErrFileDamaged):
		return fmt.Errorf("%w. Keep the data directory and start this member again: the start checks all files, and "+
			"either repairs the member or says how to recover", failure)
	case errors.Is(failure, raftactor.ErrDataRolledBack) && repair.Enabled(&t.cfg):
		if err := t.damage.dir.MarkRolledBack(t.Meta.Member); err != nil {
			return errors.Join(failure, err)
		}
		return fmt.Errorf("%w. Check that the right volume is mounted; on this one, the next start repairs the member",
			raftactor.ErrDataRolledBack)
	}
	return failure
}
