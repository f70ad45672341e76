package doctor

import (
	"fmt"
	"math"
	"strings"
	"time"

	"troupe/proto"
)

const (
	lastCheckMetric = "troupe_database_last_check_timestamp_seconds"
	// checkAgeMax is how old a member's last full check of its database may be. It allows for two daily checks that did
	// not finish.
	checkAgeMax = 72 * time.Hour

	lastFindingMetric = "troupe_last_finding_timestamp_seconds"
	// findingAgeMax is how long a fault that a member has recorded makes doctor's check fail. An older fault is only a
	// note.
	findingAgeMax = 24 * time.Hour

	diskFullMetric = "troupe_disk_full_in_seconds"
	diskLastsMax   = 365 * 24 * time.Hour
)

// findingTexts has the description and the advice for each kind of fault that a member can record.
var findingTexts = map[proto.FindingKind]struct{ problem, fix string }{
	proto.DatabaseDamaged: {"found its database damaged", checkDisk},
	proto.WALDamaged:      {"found its WAL damaged", checkDisk},
	proto.FileUnreadable:  {"failed to read one of its files", checkDisk},
	proto.DiskCopyDamaged: {"found that its disk has lost a part of the database which the page cache still held",
		"It writes the database anew from the cache. Replace its disk, and do not reboot the machine before that."},
	proto.SegmentDamaged: {"found a damaged WAL segment that it can do without", checkDisk},
	proto.RolledBack: {"had lost entries that it had acknowledged",
		"Check that the right volume is mounted, and that its disk honours fsync."},
	proto.BehindBackup: {"lacked writes that its continuous backup holds",
		"Check that the right volume is mounted. Its log has the ways to recover."},
	proto.OtherTimeline: {"held other data than the rest of its cluster",
		`Keep every data directory, and see "Members that differ" in docs/split.md.`},
	proto.Removed: {"was told that it had been removed",
		`Make sure that the member which told it stays down. See "A forced start by mistake" in docs/split.md.`},
}

const checkDisk = "Check its disk. Its log and member/findings name the file and the place."

// ownMetrics returns the member's metrics. For a member that is still waiting to start, it returns the metrics of the
// startup server, which responds at the member's address meanwhile.
func (m *member) ownMetrics() metrics {
	if m.metrics != nil {
		return m.metrics
	}
	return m.startupServerMetrics
}

func (m *member) inState(state string) bool {
	return value(m.ownMetrics().find("troupe_member_state", "state", state)) == 1
}

func (m *member) detached() bool { return m.inState("detached") }

// damaged reports whether the member has found its files to be corrupt. It is false if the files are only unreadable,
// or are no longer at their path.
func (m *member) damaged() bool {
	flagged := m.ownMetrics().number("troupe_data_damaged") == 1 && !m.detached() && !m.inState("waiting")
	return flagged || m.inState("damaged") || m.inState("repairing")
}

// damagedMember reports a member with corrupt files, and advises how to continue from the best copy of the data that is
// left.
func (j *diagnosis) damagedMember(m *member) {
	problem := "its files are damaged"
	if m.inState("damaged") {
		problem = "its database is damaged or unreadable, so it only votes" + m.diskLasts()
	}
	server := first(j.members, func(o *member) bool { return o.serves() && !o.damaged() })
	switch {
	case server != nil && m.inState("damaged") && len(filter(j.members, (*member).voter)) == 2:
		j.find(critical, m, problem, "The other voter has all data, but no quorum without it. Leave it running, and "+
			"remove it with `troupectl member remove "+m.ID+"`. Then add it again, as in docs/members.md.")
	case server != nil && m.inState("damaged"):
		j.find(critical, m, problem, "Leave it running, and bring back any missing voter: the quorum may need its vote "+
			"and its WAL. It stops by itself once the others have caught up and can commit without it. Its next start "+
			"repairs it, or says how to replace it.")
	case m.inState("damaged"):
		j.find(critical, m, problem, "Leave it running, because it votes and passes on its WAL. "+j.bestCopy())
	case server != nil:
		j.find(critical, m, problem, "The others have a quorum, so nothing is lost. Unless it repairs itself, replace "+
			"it as in docs/members.md.")
	default:
		j.find(critical, m, problem, j.bestCopy())
	}
}

// bestCopy returns the advice for a member with corrupt files in a cluster that shows no quorum. The ways to recover
// the cluster are listed in a separate entry of doctor's report, the finding about the quorum.
func (f facts) bestCopy() string {
	if len(f.members) == 1 && f.listError == "" {
		return "Keep its files, and restore the continuous backup or a snapshot, which gives up all later writes. " +
			"Salvage its files only as the last resort, because that can keep a changed value. " +
			"`troupectl data verify DIR` says how far its WAL reaches."
	}
	return "Keep its files: they may hold acknowledged writes that the sound members lack. If those can form a quorum, " +
		"start them" + f.costOfStarting() + " Otherwise continue from no member before you have compared the logs, as " +
		"any finding about the quorum does, or `troupectl data verify DIR...` with the directories of all members."
}

// diskLasts describes how long it will take until the member's disk is full. It applies to a member that has a corrupt
// database, and therefore votes but applies no entries. Such a member keeps appending to its WAL, and never purges it.
func (m *member) diskLasts() string {
	const grows = "; its WAL only grows, and "
	series := m.metrics.first(diskFullMetric)
	switch seconds := value(series); {
	case series == nil || math.IsNaN(seconds):
		return grows + "it is unknown how long its disk will last"
	case math.IsInf(seconds, 1):
		return "; its WAL is not growing at present"
	case seconds > diskLastsMax.Seconds():
		return grows + "its disk will last for more than a year at the recent rate"
	case seconds >= 2*24*3600:
		return fmt.Sprintf("%sits disk will be full in about %.0f days", grows, seconds/(24*3600))
	default:
		return grows + "its disk will be full in about " + (time.Duration(max(seconds, 0)) * time.Second).String()
	}
}

// storedFindings reports the latest fault of each kind that the member itself has recorded.
func (j *diagnosis) storedFindings(m *member) {
	for _, kind := range proto.FindingKinds() {
		seconds := value(m.ownMetrics().find(lastFindingMetric, "kind", string(kind)))
		at := time.Unix(int64(seconds), 0).UTC()
		when := " at " + at.Format(time.RFC3339)
		switch text := findingTexts[kind]; {
		case seconds == 0:
		case kind == proto.ChecksumsMissing:
			j.note(m.Name + " found no valid checksums" + when + " and computed new ones, as after a move from etcd")
		case m.damaged() || j.now.Sub(at) > findingAgeMax: // damagedMember gives better advice for a corrupt member
			j.note(m.Name + " " + text.problem + when)
		default:
			j.find(warning, m, text.problem+when, text.fix)
		}
	}
}

// damage is the check that reports what the members have found out about the integrity of their own files.
func (j *diagnosis) damage() {
	if first(j.members, func(m *member) bool { return m.ownMetrics()["troupe_data_damaged"] != nil }) == nil {
		j.check.Status = notApplicable
		return
	}
	for _, m := range j.members {
		if m.damaged() {
			j.damagedMember(m)
		} else if m.inState("waiting") {
			j.find(critical, m, "cannot read its files, which does not show that they are damaged",
				"Check its disk and its mount, and delete nothing. It goes on by itself once the reads succeed.")
		}
		j.storedFindings(m)
	}
	var checked []string
	for _, m := range j.scraped() {
		if m.detached() {
			j.find(critical, m, "its files were deleted, moved or mounted over, so it accepts no writes",
				"It may hold the only copy of the data. Save that before you stop it; docs/members.md has the next steps.",
				j.command(m, "snapshot", "save", "member-"+m.ID+".db", "--stale"))
		}
		if m.metrics.number("troupe_damaged_files_kept") > 0 {
			j.find(warning, m, "has repaired itself, and keeps its damaged files aside",
				`Check its disk. Then remove "damaged" from its data directory, and any .*.damaged files from its WAL `+
					"directory. The files of two repairs prevent a third.")
		}
		seconds := m.metrics.number(lastCheckMetric)
		if seconds == 0 {
			j.skip(m, "it reports no full check of its database")
			continue
		}
		at := time.Unix(int64(seconds), 0).UTC()
		checked = append(checked, fmt.Sprintf("%s at %s", m.Name, at.Format(time.RFC3339)))
		if j.now.Sub(at) > checkAgeMax {
			j.find(warning, m, "has not completed a check of its database since "+at.Format(time.RFC3339),
				"Check its clock, and look for a stuck job. A restart checks all its files.", j.command(m, "top"))
		}
	}
	if len(checked) > 0 {
		j.note("last full check of the database: " + strings.Join(checked, ", "))
	}
}
