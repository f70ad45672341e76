package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Kind is the type of a step. Step.Text describes a step in words.
type Kind string

// The kinds of steps.
const (
	Install              Kind = "install"
	Prepare              Kind = "prepare"
	Deliver              Kind = "deliver"
	Start                Kind = "start"
	EnableUsers          Kind = "enable-users"
	UpdateInitialCluster Kind = "relist"
	Unmark               Kind = "unmark"
	UpdateFolder         Kind = "update-folder"
	Restart              Kind = "restart"
	Reconfigure          Kind = "reconfigure"
	Reload               Kind = "reload"
	Add                  Kind = "add"
	Stop                 Kind = "stop"
	Remove               Kind = "remove"
	Clear                Kind = "clear"
	Begin                Kind = "begin-restore"
	Stage                Kind = "stage"
	Swap                 Kind = "swap"
	Release              Kind = "release"
	TestBackup           Kind = "test-backup"
	RemoveDropIn         Kind = "remove-drop-in"
	SaveSnapshot         Kind = "save-snapshot"
	Halt                 Kind = "halt-etcd"
	Move                 Kind = "move"
	MoveBack             Kind = "move-back"
	Downgrade            Kind = "downgrade"
)

// Step is one change that apply makes. A step is not atomic: if a run is interrupted, any part of it may have happened.
type Step struct {
	Kind Kind
	// Address is the host's address, and Name is the name of its member. Both are empty in a step for the whole cluster.
	Address, Name string
	// Files are the files to write, or for Clear the files to rename and keep. A revocation list without a Digest must be
	// signed before it is written.
	Files map[string]File
	// BootstrapSettings is written to troupe.yaml. Changes lists the changes to the other settings in that file.
	BootstrapSettings BootstrapSettings
	Changes           []Change
	// Keep means that a copy of the old troupe.yaml is kept when the file is replaced.
	Keep bool
	// Version is the package version to install, and From is the version that it replaces.
	Version, From string
	// Outage means that the cluster stops serving during this step.
	Outage bool
	// Transferee is set when one of only two voters is removed. It is the address of the other voter, which first becomes
	// the leader. Stops means that the removed member's host is reachable, and its service is stopped after the removal.
	Transferee string
	Stops      bool
	Restore    Restore
	// Lost holds the names of the revoked members that a restore cannot stop.
	Lost []string
	// DropIns are the files that RemoveDropIn removes.
	DropIns []string
}

func (k Kind) on(h Host) Step { return Step{Kind: k, Address: h.Address, Name: h.Name()} }

var texts = map[Kind]string{
	Start:                "start the service, and enable it",
	EnableUsers:          "turn users on, with root's certificate in place of a password",
	UpdateInitialCluster: "list the present members in initial-cluster, with the state existing; this needs no restart",
	Unmark:               "note that the founding has ended",
	UpdateFolder:         "update troupe.yaml in the folder on this machine",
	Add:                  "add to the cluster as a learner, which becomes a voter once it has caught up",
	Stop:                 "stop the service, and disable it",
	Remove:               "remove from the cluster",
	Clear:                "move the revoked member's data and files aside",
	Stage:                "restore the snapshot beside the present data",
	Swap:                 "move the present data aside, and put the restored data in its place; ALL LATER WRITES ARE LOST",
	TestBackup:           "test that the user troupe can write the backup's directory, and that the hosts share it",
	Release:              "note that all members are restored",
	SaveSnapshot:         "check that etcd has no alarm and equal hashes, and save a snapshot in the directory",
	Halt:                 "stop etcd 3.4, which cannot run beside troupe",
	Move:                 "give etcd's data to troupe, start troupe in place of etcd, and compare the hashes",
	MoveBack:             "give the data back to etcd, start etcd in place of troupe, and compare the hashes",
	Downgrade:            "lower the cluster version to 3.6, which etcd needs",
}

// Text describes what the step does, including every consequence that the administrator must know beforehand.
func (s Step) Text() string {
	text := texts[s.Kind]
	switch s.Kind {
	case Install:
		text = "install troupe " + s.Version
	case Deliver:
		text = "deliver " + strings.Join(slices.Sorted(maps.Keys(s.Files)), ", ")
	case Prepare:
		text = "deliver the settings and certificates"
		if s.BootstrapSettings.New {
			text += " of a NEW, EMPTY cluster"
		}
	case Restart, Reconfigure:
		text = s.restartText()
	case RemoveDropIn:
		text = "remove " + strings.Join(s.DropIns, ", ") + ", which ties the service to a former backup's mount"
	case Reload:
		text = s.Changes[0].String() + "; this needs no restart"
	case Begin:
		return s.beginText()
	default:
	}
	if s.Keep {
		text += "; the edited troupe.yaml is replaced, and a copy kept"
	}
	if s.Transferee != "" {
		text += "; ONLY ONE VOTER IS LEFT"
	}
	if s.Outage {
		text += "; THE CLUSTER DOES NOT SERVE MEANWHILE"
	}
	return text
}

func (s Step) restartText() (text string) {
	if s.Version != "" {
		text = "install troupe " + s.Version + " in place of " + s.From + ", "
	}
	for _, change := range s.Changes {
		text += change.String() + ", "
	}
	if s.Kind == Reconfigure {
		return text + "and start"
	}
	return text + "restart, and wait until it is ready"
}

func (s Step) beginText() string {
	text := fmt.Sprintf("begin a new cluster from the snapshot, at revision %d; ALL LATER WRITES ARE LOST",
		s.Restore.Start)
	if s.Outage {
		text += ", AND THE PRESENT CLUSTER STILL SERVES"
	}
	if s.Restore.UsersDigest != "" {
		text += "; the users and roles stay those of the present cluster"
	}
	if len(s.Lost) > 0 {
		text += "; make sure that the revoked " + strings.Join(s.Lost, ", ") + " cannot run again"
	}
	return text
}
