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

// Findings counts and stores findings, which are records of the faults that checks have detected in the member's files.
// It writes them to the file member/findings, which other code only moves or deletes. During the start, the job that
// runs a start attempt calls Findings. Afterwards, the member actor's job that stores a reported finding calls it.
type Findings struct {
	dir     repair.Dir
	now     func() time.Time
	log     zerolog.Logger
	counted *prometheus.CounterVec
	last    *prometheus.GaugeVec
	kept    prometheus.Gauge

	// noted is the finding that noteStart has handled last. postponed holds the harmless findings, which are counted and
	// stored only if the member goes on to serve these files.
	noted     proto.Finding
	postponed findings.List
	// outdated holds the stored findings that, according to the last start attempt, refer to other files than the present
	// ones.
	outdated []walmatch.Outdated
	// loaded is the set of the kinds of finding for which the gauge f.last has been set.
	loaded sync.Map
}

// NewFindings returns a Findings, and registers its metrics.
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

// CountKept sets the gauge of the repairs whose corrupt files are still kept. It reports whether such files may exist,
// which includes the case that an I/O error has prevented the check.
func (f *Findings) CountKept() bool {
	kept, err := f.dir.Kept()
	if err == nil {
		f.kept.Set(float64(len(kept.Repairs)))
	}
	return len(kept.Repairs) > 0 || proto.IsIOFailure(err)
}

// Count updates the metrics for a new finding. It is used as member.Config.Count.
func (f *Findings) Count(finding proto.Finding) {
	f.counted.WithLabelValues(string(finding.Kind)).Inc()
	f.loaded.Store(finding.Kind, true)
	f.last.WithLabelValues(string(finding.Kind)).Set(float64(f.now().Unix()))
}

// Keep durably stores a finding, the record of a fault in the member's files. It is used as member.Config.Keep. The
// kind RolledBack means that the WAL has lost acknowledged entries, and has the member's ID as its Evidence. For that
// kind, Keep also puts a marker file beside the WAL if repairs are enabled, so that the next start repairs the member.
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
	owner, _ := f.files().Owner() // if the owner cannot be read, store the finding without an owner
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

// load returns the stored findings (records of faults) that refer to the present files, and shows them in the metrics.
// Findings about other files stay stored until the member serves the present files, because the wrong volume may be
// mounted for now.
func (f *Findings) load() (list findings.List, err error) {
	list, f.outdated, err = f.files().Findings()
	for _, stored := range list {
		if _, shown := f.loaded.LoadOrStore(stored.Kind, true); !shown {
			f.last.WithLabelValues(string(stored.Kind)).Set(float64(stored.At.Unix()))
		}
	}
	return list, err
}

// isOutdated reports whether the stored finding of the given kind refers to other files than the present ones.
func (f *Findings) isOutdated(kind proto.FindingKind) bool {
	return slices.ContainsFunc(f.outdated, func(o walmatch.Outdated) bool { return o.Kind == kind })
}

// noteStart counts in the metrics a finding, which is a fault that a start attempt has detected in the files. It
// ignores a zero finding, and a repetition of the previous finding.
//
// It stores the finding only if its field Evidence is set, which holds what a later start needs to check for the fault.
// The next start would detect any other fault again by itself, and the member should not write to a disk that it cannot
// read.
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

// postpone remembers a finding that does not prevent the member from serving its files. settle counts and stores the
// finding later.
func (f *Findings) postpone(finding proto.Finding) { f.postponed = f.postponed.With(finding, f.now()) }

// settle updates member/findings, the file that records detected faults, just before the member serves its files, which
// belong to owner. It deletes the findings that refer to other files, and those that the start's checks have just ruled
// out. It stores the harmless findings that postpone has collected, and reserves disk space for later ones. A failure
// is only logged, and does not keep the member from serving.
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
				list[i].Evidence = "" // the WAL's marker file is gone, so the finding remains only as a record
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

// findingOf returns the finding that describes the error err from opening the files. It returns the zero value if there
// is no new fault to record.
func findingOf(condition Files, err error) proto.Finding {
	if condition == FilesOfOtherTimeline {
		// This finding is already stored. It must keep its original time, which identifies the files that it refers to.
		return proto.Finding{}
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
