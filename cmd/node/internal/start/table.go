package start

import "troupe/cmd/node/member"

// Row is one case in the table that decides a start attempt. It maps a set of Facts to an action.
type Row struct {
	// Name describes the case.
	Name string
	// when holds, for each fact, the set of values that this row matches. A fact that is zero matches any value.
	when   Facts
	Action member.Action
	// reason returns the message for the operator, including the remedy. It is nil for a row that reports no problem.
	reason func(*attempt) error
}

// These are sets of values that several rows use.
const (
	automatic = Auto | AutoAlone | AutoForced
	forced    = Forced | AutoForced
	// checked are the modes in which intact files are served only after their owner and the backup have been checked.
	checked = automatic | Forced
	lost    = FilesDamaged | FilesOnBadSector
	// usable are the conditions of the files in which the fact Peers matters.
	usable    = FilesSound | FilesUntouched
	unopposed = PeersDoNotObject | PeersHaveBootstrapped
)

// table has exactly one row for each combination of facts, so the order of the rows does not matter.
var table = []Row{
	{"a file cannot be read or written",
		Facts{Files: FilesUnknown},
		member.ActionWait, (*attempt).unknownFiles},
	{"a flag or a mount keeps the files from being used",
		Facts{Files: FilesRefused},
		member.ActionRefuse, (*attempt).refusedFiles},
	// These files are not repaired, because they may be the only copy of some acknowledged writes.
	{"the other members have contradicted the files",
		Facts{Files: FilesOfOtherTimeline},
		member.ActionRefuse, (*attempt).otherTimeline},
	{"there are no files",
		Facts{Files: FilesAbsent},
		member.ActionSearch, nil},

	{"the files are damaged, and the flags allow no repair",
		Facts{Mode: Manual | AutoAlone | forced, Files: lost},
		member.ActionRefuse, (*attempt).damage},
	{"the files are damaged, and it is not known whether a repair is possible",
		Facts{Mode: Auto, Files: lost, Repair: RepairUnknown},
		member.ActionWait, (*attempt).unrepaired},
	{"the files are damaged, and a repair is impossible",
		Facts{Mode: Auto, Files: lost, Repair: RepairImpossible},
		member.ActionRefuse, (*attempt).unrepaired},
	{"the files are damaged, and the member has not shown that it can write",
		Facts{Mode: Auto, Files: lost, Repair: RepairPossible, Writes: WritesUntried | WritesFailed},
		member.ActionRepair, (*attempt).damage},
	{"the files are damaged, and the member can write new ones",
		Facts{Mode: Auto, Files: lost, Repair: RepairPossible, Writes: WritesShown},
		member.ActionReplace, (*attempt).damage},
	{"a repair was interrupted, and the member has not shown that it can write",
		Facts{Files: FilesSetAside, Writes: WritesUntried | WritesFailed},
		member.ActionRepair, (*attempt).damage},
	{"a repair was interrupted, and the member can write",
		Facts{Files: FilesSetAside, Writes: WritesShown},
		member.ActionReplace, (*attempt).damage},

	// This initial member has lost its data. It may have voted and acknowledged entries, and raft is only safe if a member
	// remembers both.
	{"a founder has run before",
		Facts{Files: usable, Peers: PeersKnowInitialMember},
		member.ActionRefuse, (*attempt).refusal},
	{"a founder was added to a running cluster",
		Facts{Files: usable, Peers: PeersHaveAdded},
		member.ActionRefuse, (*attempt).refusal},
	// The member waits instead of exiting, because a script that bootstraps a cluster again stops the old members one
	// after the other.
	{"an earlier cluster still lists a founder",
		Facts{Files: usable, Peers: PeersOfEarlierCluster},
		member.ActionPostpone, (*attempt).refusal},
	{"the machine has run alone before it got its cluster's settings",
		Facts{Files: usable, Peers: PeersNeverJoined},
		member.ActionRefuse, (*attempt).refusal},
	{"another listed member is a cluster of one too",
		Facts{Files: usable, Peers: PeersRunAlone},
		member.ActionRefuse, (*attempt).refusal},
	{"only this member was restored",
		Facts{Files: usable, Peers: PeersNotRestored},
		member.ActionRefuse, (*attempt).refusal},
	{"--force-new-cluster would remove members that have a quorum",
		Facts{Files: usable, Peers: PeersHaveQuorum},
		member.ActionRefuse, (*attempt).refusal},
	{"--force-new-cluster was left in the configuration",
		Facts{Files: usable, Peers: PeersHaveMajority},
		member.ActionRefuse, (*attempt).refusal},
	{"a peer still runs etcd 3.4",
		Facts{Files: usable, Peers: PeersTooOld},
		member.ActionRefuse, (*attempt).refusal},

	{"a founder comes late",
		Facts{Files: FilesUntouched, Peers: PeersHaveBootstrapped},
		member.ActionBootstrap, nil},
	{"a founder has not asked the archive",
		Facts{Files: FilesUntouched, Peers: PeersDoNotObject, Backup: BackupNotAsked},
		member.ActionAskBackup, nil},
	{"nothing is against a founding",
		Facts{Files: FilesUntouched, Peers: PeersDoNotObject, Backup: BackupAgrees},
		member.ActionBootstrap, nil},
	{"the archive holds the cluster that would be founded",
		Facts{Files: FilesUntouched, Peers: PeersDoNotObject, Backup: BackupAhead | BackupSupersedes},
		member.ActionPostpone, (*attempt).outdated},
	{"a founder cannot read the archive, which has never objected",
		Facts{Files: FilesUntouched, Peers: PeersDoNotObject, Backup: BackupUnknown, Earlier: EarlierAgreed},
		member.ActionBootstrap, nil},
	{"a founder cannot read the archive, which has objected before",
		Facts{Files: FilesUntouched, Peers: PeersDoNotObject, Backup: BackupUnknown,
			Earlier: EarlierObjected | EarlierUnknown},
		member.ActionPostpone, (*attempt).outdatedEarlier},

	{"the files are sound, and the operator has chosen them",
		Facts{Mode: Manual, Files: FilesSound, Peers: unopposed},
		member.ActionServe, nil},
	{"it is not known whose the files are",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerUnknown},
		member.ActionWait, (*attempt).otherOwner},
	{"the files are another member's",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerOther},
		member.ActionWithhold, (*attempt).otherOwner},
	{"the archive has not been asked",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf, Backup: BackupNotAsked},
		member.ActionAskBackup, nil},
	{"the archive has nothing against the files",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf, Backup: BackupAgrees},
		member.ActionServe, nil},
	{"a restore has replaced the files' cluster",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf, Backup: BackupSupersedes},
		member.ActionWithhold, (*attempt).outdated},
	{"a sole member runs on an older copy of its disk",
		Facts{Mode: Auto | AutoAlone, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf, Backup: BackupAhead},
		member.ActionWithhold, (*attempt).outdated},
	{"--force-new-cluster would drop archived writes",
		Facts{Mode: forced, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf, Backup: BackupAhead},
		member.ActionRefuse, (*attempt).notForced},
	// An outage of the object store must not become an outage of the cluster, so the member serves. The check does not
	// count as passed: with --initial-cluster-state=auto, the running member repeats it.
	{"the archive cannot be read, and has never objected",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf,
			Backup: BackupUnknown, Earlier: EarlierAgreed},
		member.ActionServe, nil},
	{"the archive cannot be read, and has objected before",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf,
			Backup: BackupUnknown, Earlier: EarlierObjected},
		member.ActionWithhold, (*attempt).outdatedEarlier},
	{"neither the archive nor its last answer can be read",
		Facts{Mode: checked, Files: FilesSound, Peers: unopposed, Owner: OwnerSelf,
			Backup: BackupUnknown, Earlier: EarlierUnknown},
		member.ActionWait, (*attempt).outdatedEarlier},
}

// Decide returns the row of the table that matches f. Every fact in f must have a value.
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
		allows(w.Backup, f.Backup) && allows(w.Earlier, f.Earlier) && allows(w.Peers, f.Peers) &&
		allows(w.Repair, f.Repair) && allows(w.Writes, f.Writes)
}

func allows[Fact ~uint8 | ~uint16](values, value Fact) bool { return values == 0 || values&value != 0 }
