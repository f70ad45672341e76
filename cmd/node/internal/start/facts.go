package start

// Facts are the inputs of the decision table, which determines what a starting member does. Each value of a field is a
// single bit, so that a row of the table can match several values with a bit mask.
type Facts struct {
	Mode  Mode
	Files Files
	// Owner, Backup and Earlier are gathered for intact files. Backup and Earlier are also gathered before a bootstrap.
	Owner   Owner
	Backup  BackupState
	Earlier Earlier
	// Peers is gathered last, and only if the other facts allow the start to continue.
	Peers Peers
	// Repair and Writes are gathered only for corrupt files.
	Repair Repair
	Writes Writes
}

// Mode is the start mode that --initial-cluster-state and --force-new-cluster select.
type Mode uint8

// The modes.
const (
	// Manual is --initial-cluster-state=new or existing.
	Manual Mode = 1 << iota
	// Auto is --initial-cluster-state=auto with other members in --initial-cluster. AutoAlone is the same without other
	// members.
	Auto
	AutoAlone
	// Forced is Manual with --force-new-cluster. AutoForced is Auto or AutoAlone with --force-new-cluster.
	Forced
	AutoForced
)

// Files is the condition of the database, the WAL and the small state files in the data directory. If several files
// have a problem, the first problem that is found determines the value.
type Files uint16

// The conditions of the files.
const (
	// FilesUnknown means that an I/O operation on a file has failed, or that another process has locked the database.
	FilesUnknown Files = 1 << iota
	// FilesSound means that the files have passed all checks and are open.
	FilesSound
	// FilesAbsent means that the files are known not to exist. It is used only with --initial-cluster-state=auto.
	FilesAbsent
	// FilesRefused means that the files cannot be used, but need not be corrupt. The cause may be a flag, a mount, a lock,
	// a resource limit or the file format.
	FilesRefused
	// FilesDamaged means that the files are corrupt: they could be read, but do not contain what was written.
	FilesDamaged
	// FilesOnBadSector means that one block of a file has stayed unreadable while other blocks could be read.
	FilesOnBadSector
	// FilesSetAside means that a repair has moved the corrupt files away, and was interrupted before it created new ones.
	FilesSetAside
	// FilesOfOtherTimeline means that the files are intact, but an earlier run has found that their data conflicts with
	// that of the other members.
	FilesOfOtherTimeline
	// FilesUntouched means that opening was stopped before an irreversible change: the bootstrap of a cluster, or a write
	// after which etcd 3.4 could not use the files any more.
	FilesUntouched
)

// Owner is the result of checking which member the files belong to.
type Owner uint8

// The values of Owner.
const (
	OwnerUnknown Owner = 1 << iota
	// OwnerSelf means that the files belong to the member that the flags describe.
	OwnerSelf
	// OwnerOther means that the files belong to another member, as on a cloned or swapped volume.
	OwnerOther
)

// BackupState is the result of comparing the member's files with the continuous backup.
type BackupState uint8

// The values of BackupState.
const (
	BackupNotAsked BackupState = 1 << iota
	// BackupUnknown means that the backup could not be read in time.
	BackupUnknown
	// BackupAgrees means that the backup does not conflict with the files, or that the member has no continuous backup.
	BackupAgrees
	// BackupSupersedes means that the backup shows that a restore has replaced the cluster which the files belong to.
	BackupSupersedes
	// BackupAhead means that the backup holds writes that the files lack and that no peer can supply.
	BackupAhead
)

// Earlier is the result of the last successful comparison with the continuous backup. It matters when the backup cannot
// be read in the current start attempt.
type Earlier uint8

// The values of Earlier.
const (
	EarlierUnknown Earlier = 1 << iota
	EarlierAgreed
	EarlierObjected
)

// Peers is the result of querying the other members for a reason why this member must not start.
type Peers uint16

// The values of Peers. peers.go and bootstrap.go define when each case is checked.
const (
	// PeersDoNotObject means that no peer has reported a conflict. That includes peers that have not responded or were not
	// queried.
	PeersDoNotObject Peers = 1 << iota
	// PeersHaveBootstrapped means that the peers already run the cluster that this member is about to bootstrap, and that
	// this member has not run in it yet.
	PeersHaveBootstrapped
	// PeersKnowInitialMember means that this member is about to bootstrap, but a peer lists it as having run before.
	// PeersHaveAdded means that a peer lists it as newly added to a running cluster.
	PeersKnowInitialMember
	PeersHaveAdded
	// PeersOfEarlierCluster means that this member is about to bootstrap, but a cluster with another ID has listed it as
	// having run there.
	PeersOfEarlierCluster
	// PeersNeverJoined means that the files hold a cluster of one that ran without --name, while --initial-cluster lists
	// peers that this member has never joined.
	PeersNeverJoined
	// PeersRunAlone means that this member's files hold a cluster of one, and that another member of --initial-cluster
	// runs as a separate cluster of one.
	PeersRunAlone
	// PeersNotRestored means that this member was just restored, but a peer still has the data from before the restore.
	PeersNotRestored
	// These two values reject --force-new-cluster. PeersHaveQuorum means that the peers have a quorum and still list this
	// member. PeersHaveMajority means that the flag has been used on these files before, and that the running voters,
	// including this member, are a majority.
	PeersHaveQuorum
	PeersHaveMajority
	// PeersTooOld means that a peer runs etcd 3.4 or older.
	PeersTooOld
)

// Repair is the result of checking whether a member with corrupt files could repair itself.
type Repair uint8

// The values of Repair.
const (
	RepairUnknown Repair = 1 << iota
	// RepairPossible means that there is enough free space, that the files of fewer than two earlier repairs are kept, and
	// that the corrupt files still show which cluster they belong to.
	RepairPossible
	RepairImpossible
)

// Writes is the result of a test write to each of the member's directories, which must succeed before a repair. The
// member makes the test once it has found the cluster's leader.
type Writes uint8

// The values of Writes.
const (
	WritesUntried Writes = 1 << iota
	WritesFailed
	WritesShown
)
