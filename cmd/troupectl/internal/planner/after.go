package planner

import (
	"maps"
	"slices"
)

// After returns the World as it will be if the step succeeds.
func (s Step) After(w World) World {
	w.Hosts = slices.Clone(w.Hosts)
	i := slices.IndexFunc(w.Hosts, func(h Host) bool { return h.Address == s.Address })
	if i < 0 {
		w.Cluster.Users = w.Cluster.Users || s.Kind == EnableUsers
		w.Cluster.Downgraded = w.Cluster.Downgraded || s.Kind == Downgrade
		w.Flags.Saved = w.Flags.Saved || s.Kind == SaveSnapshot
		for i, h := range w.Hosts {
			w.Hosts[i].Checks.BackupPending = h.Checks.BackupPending && s.Kind != TestBackup
		}
		return w
	}
	w.Hosts[i] = s.afterOn(w.Hosts[i])
	if s.Kind == Stop && s.Outage || s.Kind == Swap { // a restore has ended the old cluster
		w.Cluster = Cluster{Users: w.Cluster.Users}
		for i := range w.Hosts {
			w.Hosts[i].Entry = MemberEntry{}
		}
	}
	if s.Kind == Release {
		w.Flags.Restore = Restore{}
	}
	if s.Kind == Remove || s.Kind == Swap {
		w.Hosts = w.where(func(h Host) bool { return h.wanted() || h.listed() })
	}
	return w
}

func (s Step) afterOn(h Host) Host {
	if s.Version != "" {
		h.Version = s.Version
	}
	if s.Kind == Prepare || s.Kind != UpdateFolder && len(s.Changes) > 0 {
		h.Config = Config{Settings: h.Want.Settings, BootstrapSettings: s.BootstrapSettings}
	}
	switch s.Kind {
	case Deliver, Prepare:
		files := map[string]File{}
		maps.Copy(files, h.Files)
		maps.Copy(files, s.Files)
		h.Files = files
		h.MarksBootstrap = h.MarksBootstrap || s.BootstrapSettings.New
	case Start, Reconfigure:
		h = h.started(Starting)
		h.Changing = h.Changing || s.Kind == Reconfigure
	case Restart:
		h = h.started(Active)
		h.Changing = false
	case Halt, Move, MoveBack:
		h = h.afterMove(s.Kind)
	case UpdateInitialCluster:
		h.Config.BootstrapSettings = s.BootstrapSettings
	case RemoveDropIn:
		h.Checks.UnusedDropIns = nil
	case Unmark:
		h.MarksBootstrap = false
	case UpdateFolder:
		h.Want.Folder = Config{Settings: h.Want.Settings, BootstrapSettings: s.BootstrapSettings}
	case Add:
		h.Entry = MemberEntry{PeerURL: h.Want.PeerURL, Learner: true}
	case Stop, Remove:
		h.Unit = Stopped
		h.Enabled, h.Responds, h.Ready = false, false, false
		h.Replaced = ""
		if s.Kind == Remove {
			h.Entry = MemberEntry{}
		}
	case Clear:
		h.Machine = Machine{Version: h.Version, Backup: h.Backup, Staged: h.Staged}
	case Stage:
		h.Staged = s.Restore.Token
	case Swap:
		h.Machine = Machine{Version: h.Version, Backup: h.Backup, Config: h.Config, Files: h.Files, Data: true,
			Restore: s.Restore}
		h.Restore.Phase = Restored
	case Release:
		h.Restore.Phase = Released
	default:
	}
	return h
}

func (h Host) started(unit Unit) Host {
	h.Unit = unit
	h.Ready = unit == Active
	h.Enabled, h.Data = true, true
	h.Refused = false
	h.Replaced = ""
	return h
}

// settled returns the World as it will be once everything that apply waits for has happened: there is a quorum, and the
// running members are ready. If the member list is empty, settled assumes that the cluster consists of those members in
// the cluster directory that have data, are running, or cannot be reached.
func (w World) settled() World {
	w.Hosts = slices.Clone(w.Hosts)
	unlisted := !w.some(Host.listed)
	for i, h := range w.Hosts {
		if unlisted && h.wanted() && (h.Data || h.running() || !h.reachable()) {
			h.Entry = MemberEntry{Name: h.Want.Name, PeerURL: h.Want.PeerURL, Started: true}
		}
		if h.running() && w.hasEntry(h) {
			h.Entry = MemberEntry{ID: h.Entry.ID, Name: h.Want.Name, PeerURL: h.Want.PeerURL, Started: true,
				Leader: h.Entry.Leader}
		}
		if h.running() && h.listed() {
			h.Unit = Active
			h.Ready, h.Data = true, true
		}
		w.Hosts[i] = h
	}
	w.Cluster.Quorum = true
	return w
}

// AnyVersion is the package version of the hosts that Assumed returns.
const AnyVersion = "any"

// Assumed returns the World of a healthy cluster that matches the cluster directory exactly.
func (w World) Assumed() World {
	w.Cluster = Cluster{Quorum: true, Users: true}
	w.Hosts = slices.Clone(w.Hosts)
	for i, h := range w.Hosts {
		h.Access = Locked
		h.Entry = MemberEntry{Name: h.Want.Name, PeerURL: h.Want.PeerURL, Started: true}
		h.Machine = Machine{Version: AnyVersion, Files: h.Want.Files,
			Config: Config{Settings: h.Want.Settings, BootstrapSettings: BootstrapSettings{Members: w.members()}}}
		w.Hosts[i] = h.started(Active)
	}
	return w
}
