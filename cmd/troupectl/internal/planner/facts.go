// Package planner decides which steps bring a cluster's hosts to the state that the cluster directory describes. The
// cluster directory is the folder that `troupectl init` creates. The package does no I/O.
//
// Next looks only at the current facts in a World, which include a few marker files on the hosts and the Record in the
// cluster directory. So a run that follows an interrupted run needs no journal of steps. `troupectl apply` reads the
// facts from the hosts. `troupectl init` and `troupectl cert` assume the facts instead, in order to print the steps for
// an operator.
package planner

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
)

// These are the names of the files in /etc/troupe that the planner's rules refer to.
const (
	PeerCertificate = "peer.crt"
	PeerKey         = "peer.key"
	ServerKey       = "server.key"
	BucketKeys      = "backup-s3"
)

// World contains all facts that a decision of the planner depends on.
type World struct {
	Directory Directory
	Flags     Flags
	Cluster   Cluster
	// Hosts lists first the hosts of the members in the cluster directory, and then the hosts of the cluster's other
	// members.
	Hosts []Host

	// off has the guards that a test has switched off.
	off guard
}

// Directory contains the facts from the cluster directory that concern the whole cluster.
type Directory struct {
	Token string
	// Issued contains the serial numbers and the hashes of all certificates that the cluster directory's CAs have signed.
	Issued map[string]bool
	// Revoked are the revoked peer certificates.
	Revoked []Revoked
	// Lists are the revocation lists of the client CA and the peer CA, by file name.
	Lists map[string]File
	// Unfounded is true if the members' folders in the cluster directory still have the settings for bootstrapping the
	// cluster.
	Unfounded bool
	// Backup is a message if the backup's bucket is not empty or cannot be read, which blocks a bootstrap. Otherwise it is
	// "".
	Backup string
	// WrongKeys is a message if the backup's bucket has rejected the access keys that the members are about to get.
	// Otherwise it is "".
	WrongKeys string
	Record    Record
	Etcd      Origin
}

// Revoked is a revoked peer certificate.
type Revoked struct {
	Serial, Name string
	Addresses    []string
}

// Flags contains what apply's command line asks for.
type Flags struct {
	// Package is the version of the package file in --package.
	Package string
	// Restore describes the restore that --restore asks for. Its File is the snapshot's digest, its Start is the revision
	// at which a plain restore would start the new cluster, and its Token is a new ID that no restore attempt has used
	// yet. Its EnableUsers means only that authentication is off in the snapshot.
	Restore Restore
	// Revision is the revision of the snapshot in --restore.
	Revision         int64
	Again, Overwrite bool
	// ToEtcd asks for moving the cluster back from troupe to etcd. Saved is true once this run has taken the step
	// SaveSnapshot.
	ToEtcd, Saved bool
}

// Cluster contains what the members report about the whole cluster. The member list itself is in each Host's Entry.
type Cluster struct {
	// Quorum is true if the hosts' member entries come from a linearizable read. Otherwise the entries may be outdated or
	// missing.
	Quorum bool
	// Users means that authentication is on.
	Users bool
	// Split describes the members' cluster IDs if they differ, and is "" otherwise.
	Split string
	// Silence is the reason why no member has confirmed a quorum.
	Silence string
	// Size is the size of the largest database of any member, in bytes.
	Size int64
	// Version is the cluster version, such as 3.5. Downgraded is true if a downgrade is enabled, and every member has
	// converted its data to the lower version. Both fields are read only for a move back to etcd.
	Version    string
	Downgraded bool
}

// Host describes one address: what the cluster directory wants there, and what is actually there.
type Host struct {
	Address string
	// Want is the member that the cluster directory wants on this host. Want.Name is empty if there is none.
	Want Member
	// Entry is this host's entry in the cluster's member list. Entry.PeerURL is empty if there is none.
	Entry MemberEntry
	// Responds is true if the member responds on its client port. Ready is true if its /readyz succeeds.
	Responds, Ready bool
	// Revision is the highest revision that the running member or its database file has reported.
	Revision int64

	Access Access
	// Fault is the reason why Access is not Locked, together with the remedy.
	Fault string
	Machine
	Checks Checks
}

// Member is the cluster directory's description of one member.
type Member struct {
	Name, PeerURL string
	Settings      Settings
	// Mistakes are the reasons why the member must not get these Settings, each with its remedy.
	Mistakes []string
	// Files are the files that the member should have in /etc/troupe, except troupe.yaml.
	Files map[string]File
	// Folder is the troupe.yaml in the member's folder of the cluster directory.
	Folder Config
	// EtcdID and EtcdSettings are set for a member that ran etcd when init created the cluster directory. EtcdID is the
	// member's ID, and EtcdSettings are the settings that init has written for the member.
	EtcdID       uint64
	EtcdSettings Settings
	// Needs are the files that Settings refer to, and that only the administrator can provide.
	Needs []string
}

// MemberEntry is an entry in the cluster's member list. A newly added member has no Name until it has started.
type MemberEntry struct {
	ID                       uint64
	Name, PeerURL            string
	Learner, Started, Leader bool
}

// Access is the result of connecting to a host over ssh and taking apply's lock there.
type Access uint8

// Unreachable means that the host could not be read over ssh. Busy means that another run of apply holds the host's
// lock. Duplicate means that this run has already reached the same machine at another address. Locked means that this
// run holds the lock. Host.Machine is filled in only for a Locked host.
const (
	Unreachable Access = iota
	Busy
	Duplicate
	Locked
)

// Machine contains the facts that apply reads from a host over ssh.
type Machine struct {
	// Version is the version of the installed troupe package, or "" if there is none.
	Version string
	// Replaced is normally "". It is the version of the running program if that program is no longer the installed one, or
	// if it was started without troupe.yaml.
	Replaced string
	Unit     Unit
	Enabled  bool
	// Refused is true if the member has last exited with status 78, after which systemd does not restart it.
	Refused bool
	// Retrying means that the member has failed, and systemd is about to start it again.
	Retrying bool
	Config   Config
	Files    map[string]File
	Data     bool
	Timeline Timeline
	// Backup is the state of the wanted backup directory. It is read only if the host has no data yet, or its current
	// settings name another backup directory.
	Backup BackupDir

	// MarksBootstrap is true if the host has the mark of an unfinished bootstrap. apply sets the mark before the host gets
	// its files, and removes it once the cluster has authentication.
	MarksBootstrap bool
	// Changing is true if the host has new settings with which the member has not been ready yet. The mark on the host
	// contains the previous settings.
	Changing bool
	// Restore is the last restore that has touched the member's data. Its mark stays on the host after the restore has
	// finished.
	Restore Restore
	// Staged is the Token of a restore whose data is ready on the host, next to the member's current data.
	Staged string

	// Etcd is true if the member's data currently belongs to etcd. Unit, Data and Timeline then describe etcd instead of
	// troupe.
	Etcd bool
	// Moving is true during a move between etcd and troupe, from before the member is stopped until it is ready with the
	// other program. Halted is true for an etcd 3.4 that apply has stopped, and that a reboot does not start.
	Moving, Halted bool
}

// Unit is the state of the member's systemd service.
type Unit uint8

// A service that waits for systemd's next attempt to start it counts as Stopped. A service is Active once it has been
// ready.
const (
	Stopped Unit = iota
	Starting
	Active
)

// BackupDir is the state of the continuous backup's directory.
type BackupDir uint8

// These are the states of a backup directory. If a member's backup is not in a directory, its state is BackupEmpty.
const (
	BackupEmpty BackupDir = iota
	BackupUsed
	BackupMissing
)

// File describes the content of a file in /etc/troupe.
type File struct {
	Digest string
	// Issuer is set only if the file is a revocation list.
	Issuer string
	// Serials are sorted serial numbers. For a revocation list they are its entries, and otherwise they belong to the
	// certificates in the file.
	Serials []string
	// Hashes identify the certificates in the file. Serial numbers are not enough for that, because two copies of the
	// cluster directory give their renewed certificates the same serial number.
	Hashes []string
}

// same reports whether two files have the same content. Revocation lists are compared by their issuer and entries,
// because signing the same list again gives different bytes.
func (f File) same(other File) bool {
	if f.Issuer != "" {
		return f.Issuer == other.Issuer && slices.Equal(f.Serials, other.Serials)
	}
	return f.Digest == other.Digest
}

// Config is a parsed troupe.yaml. Settings is nil if the file is missing, or is the default file from the package.
type Config struct {
	Settings Settings
	BootstrapSettings
	// Broken is the reason why the file cannot be parsed, or "".
	Broken string
}

func (c Config) exists() bool { return c.Settings != nil || c.Broken != "" }

// BootstrapSettings are the settings in troupe.yaml that matter only when a member starts without data. They can
// therefore be changed without a restart.
type BootstrapSettings struct {
	// Members is the value of initial-cluster.
	Members string
	// New is true for "initial-cluster-state: new", and Learner is true for "learner-role: auto".
	New, Learner bool
}

// lists reports whether initial-cluster has these members, in any order.
func (a BootstrapSettings) lists(members string) bool {
	sorted := func(list string) []string { return slices.Sorted(strings.SplitSeq(list, ",")) }
	return slices.Equal(sorted(a.Members), sorted(members))
}

// Settings maps the keys of troupe.yaml to their values in JSON. It leaves out the settings that BootstrapSettings
// holds.
type Settings map[string]string

// Digest returns a hash of the settings, which does not depend on the file's comments or the order of its keys.
func (s Settings) Digest() string {
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(s)) {
		text = append(text, key+"\x00"+s[key]+"\x00"...)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// changes returns the keys whose values differ.
func (s Settings) changes(other Settings) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(s)), maps.Keys(other))
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return s[key] == other[key] })
}

// Name returns the name by which messages refer to the host's member.
func (h Host) Name() string {
	switch {
	case h.wanted():
		return h.Want.Name
	case h.Entry.Name != "":
		return h.Entry.Name
	}
	return h.Address
}

func (h Host) wanted() bool    { return h.Want.Name != "" }
func (h Host) listed() bool    { return h.Entry.PeerURL != "" }
func (h Host) votes() bool     { return h.listed() && !h.Entry.Learner }
func (h Host) reachable() bool { return h.Access == Locked }
func (h Host) running() bool   { return h.Unit != Stopped }
func (h Host) stopped() bool   { return h.reachable() && h.Unit == Stopped }

// ready reports whether the member is ready. If ssh shows that the service is not active, it ignores h.Ready, which may
// have been read before the member stopped.
func (h Host) ready() bool { return h.Ready && (!h.reachable() || h.Unit == Active) }

func (w World) where(test func(Host) bool) (hosts []Host) {
	for _, h := range w.Hosts {
		if test(h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

func (w World) count(test func(Host) bool) (n int) {
	for _, h := range w.Hosts {
		if test(h) {
			n++
		}
	}
	return n
}

func (w World) some(test func(Host) bool) bool { return slices.ContainsFunc(w.Hosts, test) }

// members returns the initial-cluster that lists all members of the cluster directory.
func (w World) members() string {
	var entries []string
	for _, h := range w.where(Host.wanted) {
		entries = append(entries, h.Want.Name+"="+h.Want.PeerURL)
	}
	return strings.Join(entries, ",")
}

func majority(n int) int { return n/2 + 1 }
