package start

// Facts are all that a start decides on. Each value is one bit, so that a row of the table can name several.
type Facts struct {
	Mode  Mode
	Files Files
	// Owner, Backup and Earlier are gathered only for sound files, and the last two for a founding.
	Owner   Owner
	Backup  BackupState
	Earlier Earlier
	// Peers is gathered last, and only if the other facts let the member go on.
	Peers Peers
	// Repair and Writes are gathered only for damaged ones.
	Repair Repair
	Writes Writes
}

// Mode is what the flags allow.
type Mode uint8

// The modes.
const (
	// Manual is --initial-cluster-state=new or existing.
	Manual Mode = 1 << iota
	// Auto is --initial-cluster-state=auto with peers in --initial-cluster, and AutoAlone without any.
	Auto
	AutoAlone
	// Forced and AutoForced add --force-new-cluster.
	Forced
	AutoForced
)

// Files is the condition of the database, the WAL and the small files beside them. The first that is not sound counts.
type Files uint16

// The conditions of the files.
const (
	// FilesUnknown means that an operation on one of them has failed, or that another process holds the database.
	FilesUnknown Files = 1 << iota
	// FilesSound have passed all checks, and are open.
	FilesSound
	// FilesAbsent are known not to exist, on a member with auto.
	FilesAbsent
	// FilesRefused cannot be used, for a reason that a flag, a mount, a lock, a limit or a format can explain.
	FilesRefused
	// FilesDamaged were read, and do not hold what was written.
	FilesDamaged
	// FilesOnBadSector have a part that has stayed unreadable while the rest could be read.
	FilesOnBadSector
	// FilesSetAside were damaged, and a repair has moved them away before it was interrupted.
	FilesSetAside
	// FilesOfOtherTimeline are sound, but an earlier run has found that the other members contradict them.
	FilesOfOtherTimeline
	// FilesUntouched would be changed for good by opening them: they would found a cluster, or cease to be etcd 3.4's.
	FilesUntouched
)

// Owner says whose the files are.
type Owner uint8

// The owners.
const (
	OwnerUnknown Owner = 1 << iota
	// OwnerSelf is the member that the flags describe.
	OwnerSelf
	// OwnerOther is another member, as on a cloned or swapped volume.
	OwnerOther
)

// BackupState is what the archive says about the files.
type BackupState uint8

// The archive's answers.
const (
	BackupNotAsked BackupState = 1 << iota
	// BackupUnknown could not be read in time.
	BackupUnknown
	// BackupAgrees has nothing against them. So it is without an archive.
	BackupAgrees
	// BackupSupersedes shows that a restore has replaced their cluster.
	BackupSupersedes
	// BackupAhead holds writes that they lack, and that no peer can send.
	BackupAhead
)

// Earlier is what the archive has said when it could last be read.
type Earlier uint8

// The earlier answers.
const (
	EarlierUnknown Earlier = 1 << iota
	EarlierAgreed
	EarlierObjected
)

// Peers is what the other members know against a start.
type Peers uint16

// Their answers. peers.go and bootstrap.go say when each is looked for.
const (
	// PeersDoNotObject have nothing against it, are silent, or need not be asked.
	PeersDoNotObject Peers = 1 << iota
	// PeersHaveBootstrapped the cluster that this member would found, and have run in it without this one.
	PeersHaveBootstrapped
	// PeersKnowInitialMember as a member that has run, and PeersHaveAdded it as a new one.
	PeersKnowInitialMember
	PeersHaveAdded
	// PeersOfEarlierCluster have another cluster ID, and have listed this founder as one that has run.
	PeersOfEarlierCluster
	// PeersNeverJoined are on the list of a machine that has run alone, without a name.
	PeersNeverJoined
	// PeersRunAlone each as a cluster of one, as this member would.
	PeersRunAlone
	// PeersNotRestored know this member from before its restore.
	PeersNotRestored
	// PeersHaveQuorum that lists this member, and PeersHaveMajority of the voters together with it.
	PeersHaveQuorum
	PeersHaveMajority
	// PeersTooOld run etcd 3.4 or older.
	PeersTooOld
)

// Repair says whether a repair could be carried through.
type Repair uint8

// The answers to that.
const (
	RepairUnknown Repair = 1 << iota
	// RepairPossible means free space, fewer than two earlier repairs, and files that tell their cluster.
	RepairPossible
	RepairImpossible
)

// Writes says whether the member has just written to each of its directories. It tries that once a leader is known.
type Writes uint8

// The results of that.
const (
	WritesUntried Writes = 1 << iota
	WritesFailed
	WritesShown
)
