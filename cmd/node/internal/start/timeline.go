package start

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
)

// TimelineCheck checks whether the continuous backup shows that a member's files are outdated. It detects two cases:
//
//   - A restore has replaced the cluster that the files belong to. Package backuprules has the rules for this case.
//   - The backup contains later writes than the files, and no leader can send them. This can happen to a survivor of a
//     lost quorum that is started with --force-new-cluster. It can also happen to a cluster's only member that is
//     started on an older copy of its disk.
//
// A TimelineCheck is safe for concurrent use.
type TimelineCheck struct {
	backup  *backuprules.Backup
	cluster proto.ClusterID
	mode    Mode
	// end is the position at which the files ended when the member started. It is set only for a member that is started
	// with --force-new-cluster and for a cluster's only member, and is nil otherwise.
	end *backuprules.Position
	// joined are the IDs of the backup's series that this member had been part of before this start. A chain is an
	// unbroken run of base backups and log segments, and a series is the chains that one cluster has written one after the
	// other. joined is set only for a cluster's only member.
	joined []string
	// behindBackup is the latest finding that this backup contains writes which the member lacks, or nil.
	behindBackup atomic.Pointer[proto.Finding]
	// due is true while the member serves without the check of the start, because the backup could not be read then.
	due atomic.Bool
}

// behindEvidence is the Evidence of a proto.BehindBackup finding. It is stored as JSON.
type behindEvidence struct {
	Cluster proto.ClusterID `json:"cluster"`
	// ServedFrom is set if the member had already begun to serve when it found that it was behind the backup. It is the
	// position at which the files ended at that start. The files have grown since, so their present end would not show the
	// missing writes. Series is the ID of the backup's series, a sequence of backups by one cluster, that continues beyond
	// ServedFrom.
	ServedFrom *backuprules.Position `json:"servedFrom,omitempty"`
	Series     string                `json:"series,omitempty"`
}

// followTimeline sets o.timelineCheck for files that have just been opened, if they must be checked against the
// continuous backup. It does not read the backup; AskBackup does that.
func (o *Opener) followTimeline(f *datafiles.Files, stored findings.List) error {
	mode := modeOf(o.Config)
	if o.Backup == nil || mode == Manual {
		return nil
	}
	h := &TimelineCheck{backup: o.Backup, cluster: f.Meta.Cluster, mode: mode}
	if mode&forced != 0 {
		h.end = survivorEnd(f)
	} else if h.end = soleEnd(f); h.end != nil {
		text, err := datafiles.ChainList(o.Config).Read()
		if proto.IsIOFailure(err) {
			return err
		}
		h.joined = backupactor.SeriesOf(text)
	}
	behind, found := stored.Of(proto.BehindBackup)
	if found && mode&forced == 0 && behind.File == o.Backup.Store.String() &&
		evidenceOf(&behind.Finding).Cluster == h.cluster {
		h.behindBackup.Store(&behind.Finding)
	}
	if mode != Forced || h.end != nil {
		o.timelineCheck.Store(h)
	}
	return nil
}

func evidenceOf(f *proto.Finding) (e behindEvidence) {
	_ = json.Unmarshal([]byte(f.Evidence), &e) // invalid evidence leaves Cluster zero, so the finding is ignored
	return e
}

// survivorEnd returns the position up to which --force-new-cluster would keep the member's data. It returns nil at the
// first start of new or restored files.
func survivorEnd(f *datafiles.Files) *backuprules.Position {
	if !f.Begun() || f.Origin() != "" {
		return nil
	}
	return &backuprules.Position{Cluster: f.Meta.Cluster, Revision: f.Restored.Revision(),
		Index: max(f.Restored.Index, proto.Index(f.Recovered.HardState.GetCommit()))}
}

// soleEnd returns the end of the WAL if this member is its cluster's only member. It returns nil for any other member,
// for new files, and if the WAL has a membership change that the database has not applied.
func soleEnd(f *datafiles.Files) *backuprules.Position {
	changesMembers := func(e *raftpb.Entry) bool {
		return e.GetType() != raftpb.EntryNormal && proto.Index(e.GetIndex()) > f.Restored.Index
	}
	members := f.Restored.Membership.Members
	if !f.Begun() || len(members) != 1 || members[0].ID != f.Meta.Member ||
		slices.ContainsFunc(f.Recovered.Entries, changesMembers) {
		return nil
	}
	return &backuprules.Position{Cluster: f.Meta.Cluster, Index: f.Recovered.Last(), Revision: f.Restored.Revision()}
}

// checkAtStart checks the files against the continuous backup, and calls answered whenever the object store responds.
// It returns nil if the files are not outdated. If they are, it returns a backuprules.SupersededError, or an error with
// a BehindBackup finding. Any other error means that the result is unknown.
func (h *TimelineCheck) checkAtStart(ctx context.Context, answered func()) error {
	b := *h.backup
	b.Store = objectstore.Observed{Store: b.Store, Progress: func(context.Context) { answered() }}
	if h.mode&forced != 0 && h.end != nil {
		if err := h.behind(b.CheckReach(ctx, *h.end), nil); err != nil || h.mode == Forced {
			return err
		}
	}
	chains, err := continuous.Backup{Store: b.Store}.ChainNames(ctx)
	if err == nil {
		err = b.Check(ctx, h.cluster, chains)
	}
	if err == nil {
		err = h.checkReverted(ctx, &b, chains, nil)
	}
	return err
}

// Check checks a running member against the continuous backup. It always checks whether a restore has replaced the
// cluster, and returns a backuprules.SupersededError if so. If the start could not read the backup (see Due), Check
// also tests whether the backup continues beyond the position at which the files ended at the start. That gives an
// error with a proto.BehindBackup finding. Any other error means that the result is unknown.
//
// The backup actor writes nothing until Check has passed. So the member's own new writes cannot make the backup seem to
// be ahead of that position.
func (h *TimelineCheck) Check(ctx context.Context, chains []string) error {
	if err := h.backup.Check(ctx, h.cluster, chains); err != nil || !h.due.Load() {
		return err
	}
	// Ignore an error if a concurrent Check has passed meanwhile. This call may then have read entries that the member has
	// backed up since.
	if err := h.checkReverted(ctx, h.backup, chains, h.end); err != nil && h.due.Load() {
		return err
	}
	h.due.Store(false)
	return nil
}

// Due reports whether the start could not read the backup, and no later Check has passed yet.
func (h *TimelineCheck) Due() bool { return h.due.Load() }

// checkReverted returns an error with a BehindBackup finding if the member's files have gone back to an older state.
// That is so if a series that the member has been part of continues beyond the end of the files. A series is the
// sequence of backups that one cluster has written. Other series are ignored, because they may come from an earlier
// cluster with the same ID.
//
// An earlier such finding stays in force while the backup is empty. If the member had already served when that finding
// was made, the backup is also compared with the position at which the files ended then.
func (h *TimelineCheck) checkReverted(ctx context.Context, b *backuprules.Backup, chains []string,
	servedFrom *backuprules.Position) error {
	if refusal := h.behindBackup.Load(); refusal != nil {
		if len(chains) == 0 { // the backup's volume may not be mounted, so keep the earlier finding
			return errorOf(*refusal)
		}
		if e := evidenceOf(refusal); e.ServedFrom != nil {
			if err := goesOn(b.CheckReach(ctx, *e.ServedFrom), e.Series); err != nil {
				return h.behind(err, e.ServedFrom)
			}
		}
	}
	if h.end == nil || len(h.joined) == 0 {
		return nil
	}
	return h.behind(goesOn(b.CheckReach(ctx, *h.end), h.joined...), servedFrom)
}

// goesOn filters a result of CheckReach. It returns nil for a BehindError whose last segment belongs to none of the
// given series, and returns any other err unchanged.
func goesOn(err error, series ...string) error {
	if behind, is := errors.AsType[*backuprules.BehindError](err); is && !slices.Contains(series, behind.Last.Series) {
		return nil
	}
	return err
}

// behind turns a *backuprules.BehindError into a finding. Other results pass unchanged.
func (h *TimelineCheck) behind(err error, servedFrom *backuprules.Position) error {
	behind, is := errors.AsType[*backuprules.BehindError](err)
	if !is {
		return err
	}
	evidence := behindEvidence{Cluster: h.cluster}
	if servedFrom != nil {
		evidence.ServedFrom = servedFrom
		evidence.Series = behind.Last.Series
		err = fmt.Errorf("%w. This member has served from that data while the backup could not be read, so it may "+
			"have writes that the backup lacks", err)
	}
	text, _ := json.Marshal(evidence) // strings and numbers always encode
	return errorOf(proto.Finding{Kind: proto.BehindBackup, File: h.backup.Store.String(), Reason: err.Error(),
		Evidence: string(text)})
}

func errorOf(f proto.Finding) error {
	return &proto.FindingError{Finding: f, Err: errors.New(f.Reason)}
}

// earlier returns the result that the check had when the backup could last be read.
func (h *TimelineCheck) earlier() (Earlier, error) {
	if refusal := h.behindBackup.Load(); refusal != nil {
		return EarlierObjected, errorOf(*refusal)
	}
	if h.mode == Forced {
		return EarlierAgreed, nil
	}
	switch err := h.backup.LastResult(h.cluster); {
	case err == nil:
		return EarlierAgreed, nil
	case backuprules.IsSuperseded(err):
		return EarlierObjected, err
	default:
		return EarlierUnknown, fmt.Errorf("it cannot read what the backup has last said of it: %w", err)
	}
}
