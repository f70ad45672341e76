// Package planner decides what brings a cluster's hosts to the state in init's directory. It does no I/O.
//
// Next looks only at the facts, and never at what was done before. So a run that follows an interrupted one needs no
// journal. apply reads the facts from the hosts, and init and cert assume them, to print the steps for a person.
package planner

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
)

// The files that the rules name.
const (
	PeerCertificate = "peer.crt"
	PeerKey         = "peer.key"
	ServerKey       = "server.key"
	BucketKeys      = "backup-s3"
)

// World is everything that a decision depends on.
type World struct {
	Directory Directory
	Flags     Flags
	Cluster   Cluster
	// Hosts are those of the directory's members, and then those of the cluster's other members.
	Hosts []Host

	// off has the guards that a test has switched off.
	off guard
}

// Directory is what init's directory says about the whole cluster.
type Directory struct {
	Token string
	// Issued has the serial numbers and the hashes of all certificates that the CAs have signed.
	Issued map[string]bool
	// Revoked are the revoked peer certificates.
	Revoked []Revoked
	// Lists are the files of both CAs' revocation lists.
	Lists map[string]File
	// Unfounded means that the members' folders are as before the cluster's first start.
	Unfounded bool
	// Backup says why the backup's bucket is not known to be empty, or is "".
	Backup string
	// WrongKeys says that the bucket has refused keys which the members do not have yet, or is "".
	WrongKeys string
	Record    Record
	Etcd      Origin
}

// Revoked is a revoked peer certificate.
type Revoked struct {
	Serial, Name string
	Addresses    []string
}

// Flags are what the command line asks for.
type Flags struct {
	// Package is the version of --package.
	Package string
	// Restore has the File of --restore, the Start that a plain restore would choose, and an unused Token. Its
	// EnableUsers means only that the file has authentication off.
	Restore Restore
	// Revision is that of the file.
	Revision         int64
	Again, Overwrite bool
	// ToEtcd asks for the way back to etcd. Saved means that this run has taken the step SaveSnapshot.
	ToEtcd, Saved bool
}

// Cluster is what the members say, beside each MemberEntry.
type Cluster struct {
	// Quorum means that the seats come from a linearizable read. Otherwise they may be outdated, or missing.
	Quorum bool
	// Users means that authentication is on.
	Users bool
	// Split describes the members' cluster IDs if they differ.
	Split string
	// Silence says why no member has confirmed a quorum.
	Silence string
	// Size is that of the largest database, in bytes.
	Size int64
	// Version is the cluster version, such as 3.5. Downgraded means that a downgrade is enabled, and that every member's
	// data has followed it. Both are read only for the way back to etcd.
	Version    string
	Downgraded bool
}

// Host is one address, with what should be there and what is.
type Host struct {
	Address string
	// Want has no Name if the directory has no member here.
	Want Member
	// Entry has no PeerURL if the cluster lists no member here.
	Entry MemberEntry
	// Responds means that the member answers on its client port, and Ready that /readyz succeeds.
	Responds, Ready bool
	// Revision is the highest one that the member or its database has shown.
	Revision int64

	Access Access
	// Fault says why the host is not Locked, with the remedy.
	Fault string
	Machine
	Checks Checks
}

// Member is what the directory says about one member.
type Member struct {
	Name, PeerURL string
	Settings      Settings
	// Mistakes are the reasons why the member must not get these Settings, each with its remedy.
	Mistakes []string
	// Files are those of /etc/troupe, except troupe.yaml.
	Files map[string]File
	// Folder is the troupe.yaml in its folder.
	Folder Config
	// EtcdID is the ID of a member that ran etcd at init, and EtcdSettings are the Settings that init has written for it.
	EtcdID       uint64
	EtcdSettings Settings
	// Needs are the files that the Settings name, and that only the administrator can provide.
	Needs []string
}

// MemberEntry is an entry in the cluster's list of members. One that was added has no Name until it has Started.
type MemberEntry struct {
	ID                       uint64
	Name, PeerURL            string
	Learner, Started, Leader bool
}

// Access is how far ssh has got.
type Access uint8

// Only a Locked host has a Machine. A Duplicate is the machine of another address in the same run.
const (
	Unreachable Access = iota
	Busy
	Duplicate
	Locked
)

// Machine is what a host shows over ssh.
type Machine struct {
	// Version is that of the installed package, or "".
	Version string
	// Replaced is the version of the running program, unless that is the installed one and has started with troupe.yaml.
	Replaced string
	Unit     Unit
	Enabled  bool
	// Refused means that the last exit status was 78, after which systemd does not try again.
	Refused bool
	// Retrying means that the member has failed, and systemd is about to start it again.
	Retrying bool
	Config   Config
	Files    map[string]File
	Data     bool
	Timeline Timeline
	// Backup is read only if the backup's directory is new to the host.
	Backup BackupDir

	// MarksBootstrap marks a founding, from before the host gets its files until the cluster has users.
	MarksBootstrap bool
	// Changing marks settings with which the member has not been ready yet. The mark holds the previous ones.
	Changing bool
	// Restore is the last one that has touched the data. This mark stays.
	Restore Restore
	// Staged is the Token of a restore whose data lies ready beside the member's.
	Staged string

	// Etcd means that etcd has the member's data. Unit, Data and Timeline are then those of etcd.
	Etcd bool
	// Moving marks a member from before its stop until it is ready with the other program. Halted marks an etcd 3.4 that
	// is stopped, and that a reboot does not start.
	Moving, Halted bool
}

// Unit is the state of the service.
type Unit uint8

// A unit that waits for its next attempt is Stopped. An Active one has been ready.
const (
	Stopped Unit = iota
	Starting
	Active
)

// BackupDir is the state of the continuous backup's directory.
type BackupDir uint8

// A member whose backup is not in a directory has an empty one.
const (
	BackupEmpty BackupDir = iota
	BackupUsed
	BackupMissing
)

// File is the content of a file.
type File struct {
	Digest string
	// Issuer is set for a revocation list.
	Issuer string
	// Serials are sorted. They are the entries of a revocation list, or the certificates in a file.
	Serials []string
	// Hashes identify the certificates in a file. Two copies of the directory give their renewals the same serial number.
	Hashes []string
}

// same compares revocation lists by their entries, because each signature has other bytes.
func (f File) same(other File) bool {
	if f.Issuer != "" {
		return f.Issuer == other.Issuer && slices.Equal(f.Serials, other.Serials)
	}
	return f.Digest == other.Digest
}

// Config is a troupe.yaml. It has no Settings if it is missing, or the package's own.
type Config struct {
	Settings Settings
	BootstrapSettings
	// Broken says why the file cannot be parsed.
	Broken string
}

func (c Config) exists() bool { return c.Settings != nil || c.Broken != "" }

// BootstrapSettings is the part of troupe.yaml that counts only at a start without data, and so changes without a
// restart.
type BootstrapSettings struct {
	// Members is initial-cluster.
	Members string
	// New is initial-cluster-state: new, and Learner is learner-role: auto.
	New, Learner bool
}

// lists reports whether initial-cluster has these members, in any order.
func (a BootstrapSettings) lists(members string) bool {
	sorted := func(list string) []string { return slices.Sorted(strings.SplitSeq(list, ",")) }
	return slices.Equal(sorted(a.Members), sorted(members))
}

// Settings has the values of troupe.yaml as JSON, except for those of BootstrapSettings.
type Settings map[string]string

// Digest identifies the settings, whatever the file's comments and order.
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

// Name returns what messages call the host's member.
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

// ready distrusts an answer from before a stop.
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

// members returns the directory's initial-cluster.
func (w World) members() string {
	var entries []string
	for _, h := range w.where(Host.wanted) {
		entries = append(entries, h.Want.Name+"="+h.Want.PeerURL)
	}
	return strings.Join(entries, ",")
}

func majority(n int) int { return n/2 + 1 }
