package start

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/cmd/internal/findings"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/repair"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// Findings counts and stores what a member's checks find. It is the only writer of member/findings: during the start
// for the job that looks at the files, and afterwards for the job that stores a reported finding.
type Findings struct {
	dir     repair.Dir
	now     func() time.Time
	log     zerolog.Logger
	counted *prometheus.CounterVec
	last    *prometheus.GaugeVec
	kept    prometheus.Gauge

	// noted is the finding of the last look, and postponed those that count only if the files are served.
	noted     proto.Finding
	postponed findings.List
	// outdated are the stored findings that the last look has found to be about other files.
	outdated []walmatch.Outdated
	// loaded has the kinds that last shows already.
	loaded sync.Map
}

// NewFindings registers the metrics.
func NewFindings(dir repair.Dir, now func() time.Time, log zerolog.Logger, metrics prometheus.Registerer) (
	*Findings, error) {
	f := &Findings{dir: dir, now: now, log: log,
		counted: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "troupe_findings_total",
			Help: "Faults that this process has found in the member's files."}, []string{"kind"}),
		last: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "troupe_last_finding_timestamp_seconds",
			Help: "When a fault of this kind was last found in the member's files, also before a restart; or 0."},
			[]string{"kind"}),
		kept: prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_damaged_files_kept",
			Help: "Repairs whose damaged files are still kept aside. At 2, no further repair is made."})}
	for _, kind := range proto.FindingKinds() {
		f.counted.WithLabelValues(string(kind))
		f.last.WithLabelValues(string(kind))
	}
	return f, errors.Join(metrics.Register(f.counted), metrics.Register(f.last), metrics.Register(f.kept))
}

// CountKept sets the gauge of the files that repairs have set aside. It returns false if there are known to be none.
func (f *Findings) CountKept() bool {
	kept, err := f.dir.Kept()
	if err == nil {
		f.kept.Set(float64(len(kept.Repairs)))
	}
	return len(kept.Repairs) > 0 || proto.IsIOFailure(err)
}

// Count is member.Config.Count.
func (f *Findings) Count(finding proto.Finding) {
	f.counted.WithLabelValues(string(finding.Kind)).Inc()
	f.loaded.Store(finding.Kind, true)
	f.last.WithLabelValues(string(finding.Kind)).Set(float64(f.now().Unix()))
}

// Keep is member.Config.Keep. The evidence of RolledBack is the member's ID.
func (f *Findings) Keep(finding proto.Finding) error {
	if finding.Kind == proto.RolledBack && repair.Enabled(f.dir.Config) {
		id, err := strconv.ParseUint(finding.Evidence, 16, 64)
		if err == nil {
			err = f.dir.MarkRolledBack(proto.MemberID(id))
		}
		if err != nil {
			return err
		}
	}
	owner, _ := f.files().Owner() // a finding without one is better than none
	return f.update(func(list findings.List) findings.List { return list.WithOwned(finding, owner, f.now()) })
}

func (f *Findings) files() walmatch.Dir {
	return walmatch.Dir{Disk: f.dir.Disk, Data: config.DataDir(f.dir.Config), WAL: f.dir.Config.WALDir}
}

func (f *Findings) update(change func(findings.List) findings.List) error {
	return findings.Update(f.dir.Disk, config.DataDir(f.dir.Config), change)
}

func (f *Findings) dropDatabaseDamage() error {
	return f.update(func(list findings.List) findings.List { return list.Without(proto.DatabaseDamaged) })
}

// load returns the stored findings about the present files, and shows them in the metrics. The others stay stored until
// these files are served, because a wrong volume may be mounted.
func (f *Findings) load() (list findings.List, err error) {
	list, f.outdated, err = f.files().Findings()
	for _, stored := range list {
		if _, shown := f.loaded.LoadOrStore(stored.Kind, true); !shown {
			f.last.WithLabelValues(string(stored.Kind)).Set(float64(stored.At.Unix()))
		}
	}
	return list, err
}

// isOutdated reports whether the stored finding of a kind is about other files.
func (f *Findings) isOutdated(kind proto.FindingKind) bool {
	return slices.ContainsFunc(f.outdated, func(o walmatch.Outdated) bool { return o.Kind == kind })
}

// noteStart takes the finding of a look, which may be zero, or the same as that of the last. It stores only one with
// evidence: the next start would make any other again, and a disk that cannot be read is not written to.
func (f *Findings) noteStart(finding proto.Finding) {
	if finding.Kind == "" || finding == f.noted {
		return
	}
	f.Count(finding)
	if finding.Evidence != "" {
		if err := f.Keep(finding); err != nil {
			f.log.Error().Err(err).Msg("could not store a finding, so another program's writes may hide it")
			return
		}
	}
	f.noted = finding
}

// postpone takes a finding that does not keep the files from being served.
func (f *Findings) postpone(finding proto.Finding) { f.postponed = f.postponed.With(finding, f.now()) }

// settle runs when the files of owner are about to be served. It drops the findings that are about other files or that
// the checks have just ruled out, stores the postponed ones, and reserves the space for later ones. A member that
// cannot do that serves all the same.
func (f *Findings) settle(owner findings.Owner, backupAgrees bool) {
	for _, o := range f.outdated {
		f.log.Info().Str("kind", string(o.Kind)).Time("found-at", o.At).Str("because", o.Because).
			Msg("dropped a finding about earlier files")
	}
	for _, p := range f.postponed {
		f.Count(p.Finding)
		f.log.Warn().Str("file", p.File).Msg(p.Reason)
	}
	err := f.update(func(list findings.List) findings.List {
		list = list.Without(proto.DatabaseDamaged).Without(proto.WALDamaged)
		list = list.Without(proto.OtherTimeline).Without(proto.Removed)
		list = slices.DeleteFunc(list, func(s findings.Stored) bool { return f.isOutdated(s.Kind) || s.Owner.Differs(owner) })
		for i := range list {
			if list[i].Kind == proto.RolledBack {
				list[i].Evidence = "" // its mark is gone, so it only tells what has happened
			}
		}
		if backupAgrees {
			list = list.Without(proto.BehindBackup)
		}
		for _, p := range f.postponed {
			list = list.WithOwned(p.Finding, owner, p.At)
		}
		return list
	})
	f.postponed = nil
	if err != nil {
		f.log.Warn().Err(err).Msg("could not reserve space for findings, so a full disk may keep one from being stored")
	}
}

// findingOf describes files that are not sound. It returns zero if nothing is wrong with them.
func findingOf(condition Files, err error) proto.Finding {
	if condition == FilesOfOtherTimeline {
		return proto.Finding{} // it is stored, and its time tells which files it is about
	}
	if finding, found := proto.FindingOf(err); found {
		return finding
	}
	logDamage, placed := errors.AsType[*raftactor.LogDamage](err)
	switch {
	case proto.IsIOFailure(err):
		return proto.Finding{Kind: proto.FileUnreadable, File: pathOf(err), Reason: err.Error()}
	case condition != FilesDamaged:
		return proto.Finding{}
	case errors.Is(err, raftactor.ErrDataRolledBack):
		return proto.Finding{Kind: proto.RolledBack, Reason: err.Error()}
	case placed:
		finding := proto.Finding{Kind: proto.WALDamaged, File: logDamage.File,
			Place: fmt.Sprint("byte ", logDamage.Offset), Reason: err.Error()}
		if logDamage.LostSynced {
			finding.Evidence = walmatch.LostSyncedEvidence
		}
		return finding
	case errors.Is(err, raftactor.ErrFileBehindLog), errors.Is(err, storeactor.ErrFileDamaged):
		return proto.Finding{Kind: proto.DatabaseDamaged, Reason: err.Error()}
	}
	return proto.Finding{Kind: proto.WALDamaged, Reason: err.Error()}
}
