package start

import "troupe/gateway/member"

// Row is one case of a start.
type Row struct {
	// Name says what the case is.
	Name string
	// when has the values that each fact may have. A fact that it leaves out does not matter.
	when    Facts
	Verdict member.Verdict
	// reason gives the message, with the remedy. It is nil if nothing keeps the member from serving.
	reason func(*look) error
}

// Sets of values that several rows name.
const (
	automatic = Auto | AutoAlone | AutoForced
	forced    = Forced | AutoForced
	// checked are the modes in which the owner and the archive can keep sound files from serving.
	checked = automatic | Forced
	lost    = FilesDamaged | FilesOnBadSector
)

// table has exactly one row for each combination of facts, so their order does not matter.
var table = []Row{
	{"a file cannot be read or written",
		Facts{Files: FilesUnknown},
		member.VerdictWait, (*look).unknownFiles},
	{"a flag or a mount keeps the files from being used",
		Facts{Files: FilesRefused},
		member.VerdictRefuse, (*look).refusedFiles},
	// A repair would drop what may be the only copy of acknowledged writes.
	{"the other members have contradicted the files",
		Facts{Files: FilesOfOtherHistory},
		member.VerdictRefuse, (*look).otherHistory},
	{"there are no files",
		Facts{Files: FilesAbsent},
		member.VerdictSearch, nil},

	{"the files are damaged, and the flags allow no repair",
		Facts{Mode: Manual | AutoAlone | forced, Files: lost},
		member.VerdictRefuse, (*look).damage},
	{"the files are damaged, and it is not known whether a repair is possible",
		Facts{Mode: Auto, Files: lost, Repair: RepairUnknown},
		member.VerdictWait, (*look).unrepaired},
	{"the files are damaged, and a repair is impossible",
		Facts{Mode: Auto, Files: lost, Repair: RepairImpossible},
		member.VerdictRefuse, (*look).unrepaired},
	{"the files are damaged, and the member has not shown that it can write",
		Facts{Mode: Auto, Files: lost, Repair: RepairPossible, Writes: WritesUntried | WritesFailed},
		member.VerdictRepair, (*look).damage},
	{"the files are damaged, and the member can write new ones",
		Facts{Mode: Auto, Files: lost, Repair: RepairPossible, Writes: WritesShown},
		member.VerdictReplace, (*look).damage},
	{"a repair was interrupted, and the member has not shown that it can write",
		Facts{Files: FilesSetAside, Writes: WritesUntried | WritesFailed},
		member.VerdictRepair, (*look).damage},
	{"a repair was interrupted, and the member can write",
		Facts{Files: FilesSetAside, Writes: WritesShown},
		member.VerdictReplace, (*look).damage},

	{"the files are sound, and the operator has chosen them",
		Facts{Mode: Manual, Files: FilesSound},
		member.VerdictServe, nil},
	{"it is not known whose the files are",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerUnknown},
		member.VerdictWait, (*look).otherOwner},
	{"the files are another member's",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerOther},
		member.VerdictWithhold, (*look).otherOwner},
	{"the archive has not been asked",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveNotAsked},
		member.VerdictAskArchive, nil},
	{"the archive has nothing against the files",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveAgrees},
		member.VerdictServe, nil},
	{"a restore has replaced the files' cluster",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveSupersedes},
		member.VerdictWithhold, (*look).outdated},
	{"a sole member runs on an older copy of its disk",
		Facts{Mode: Auto | AutoAlone, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveAhead},
		member.VerdictWithhold, (*look).outdated},
	{"--force-new-cluster would drop archived writes",
		Facts{Mode: forced, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveAhead},
		member.VerdictRefuse, (*look).notForced},
	// An outage of the object store must not become one of the cluster. The check is not passed, but stays due.
	{"the archive cannot be read, and has never objected",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveUnknown, Earlier: EarlierAgreed},
		member.VerdictServe, nil},
	{"the archive cannot be read, and has objected before",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveUnknown, Earlier: EarlierObjected},
		member.VerdictWithhold, (*look).outdatedEarlier},
	{"neither the archive nor its last answer can be read",
		Facts{Mode: checked, Files: FilesSound, Owner: OwnerSelf, Archive: ArchiveUnknown, Earlier: EarlierUnknown},
		member.VerdictWait, (*look).outdatedEarlier},
}

// Decide returns the row of the facts.
func Decide(f Facts) Row {
	for _, row := range table {
		if row.matches(f) {
			return row
		}
	}
	panic("start: no row for facts of which one has no value")
}

func (r Row) matches(f Facts) bool {
	w := r.when
	return allows(w.Mode, f.Mode) && allows(w.Files, f.Files) && allows(w.Owner, f.Owner) &&
		allows(w.Archive, f.Archive) && allows(w.Earlier, f.Earlier) && allows(w.Repair, f.Repair) &&
		allows(w.Writes, f.Writes)
}

func allows[Fact ~uint8](values, value Fact) bool { return values == 0 || values&value != 0 }
