package planner

import (
	"maps"
	"slices"
)

// Record is stored in the cluster directory, and holds what apply has done or begun in earlier runs.
type Record struct {
	// Bootstrapped means that the cluster has been seen running, so apply must never bootstrap it again.
	Bootstrapped bool `json:"founded"`
	// Known maps a place to the digests of the files and settings that apply has written there, or has found there with
	// the wanted content. A place is a host's address, or the result of FolderPlace.
	Known    map[string][]string `json:"known,omitempty"`
	Restores []Restore           `json:"restores,omitempty"`
	// BackupURLs are all values of backup-url that the members have had. They are kept because admin.env may still contain
	// any of them.
	BackupURLs []string `json:"backup_urls,omitempty"`
}

// FolderPlace returns the key of a member's folder in Record.Known.
func FolderPlace(name string) string { return "members/" + name }

// Know returns a copy of the record in which digests are added to Known[place].
func (r Record) Know(place string, digests ...string) Record {
	return r.knowOnly(place, slices.Concat(r.Known[place], digests))
}

func (r Record) knowOnly(place string, digests []string) Record {
	digests = slices.DeleteFunc(digests, func(digest string) bool { return digest == "" })
	slices.Sort(digests)
	if digests = slices.Compact(digests); !slices.Equal(digests, r.Known[place]) {
		known := map[string][]string{}
		maps.Copy(known, r.Known)
		known[place] = digests
		r.Known = known
	}
	return r
}

// Remember returns the updated Record, which the caller must store before it carries out the decision d.
func (w World) Remember(d Decision) Record {
	r := w.Directory.Record
	r.Bootstrapped = w.bootstrapped()
	r.Restores = slices.Clone(r.Restores)
	for _, h := range w.where(Host.wanted) {
		if maps.Equal(h.Want.Folder.Settings, h.Want.Settings) {
			r = r.knowOnly(FolderPlace(h.Want.Name), []string{h.Want.Settings.Digest()})
		}
		r = r.rememberBackup(h.Want.Folder.Settings)
		if w.own(h) {
			r = r.rememberEqual(h).rememberBackup(h.Config.Settings)
		}
	}
	for _, s := range d.Steps {
		r = r.rememberStep(s, w.Host(s.Address))
	}
	for i, restore := range r.Restores {
		serves := w.Cluster.Quorum && (w.Cluster.Users || !restore.EnableUsers)
		if w.released(restore.Token) && serves && len(d.Steps) == 0 && d.Waiting == "" {
			r.Restores[i].Phase = Finished
		}
	}
	return r
}

func (r Record) rememberBackup(s Settings) Record {
	if url := s.Text(backupURL); url != "" && !slices.Contains(r.BackupURLs, url) {
		r.BackupURLs = append(slices.Clone(r.BackupURLs), url)
	}
	return r
}

// BackupApplied reports whether the backup-url in the cluster directory has taken effect: every reachable member has
// that setting, and has become ready with it.
func (w World) BackupApplied() bool {
	return w.some(w.configured) && !w.some(func(h Host) bool { return w.movesBackup(h) || w.own(h) && h.Changing })
}

// movesBackup reports whether h has a member with data whose backup-url differs from the wanted one.
func (w World) movesBackup(h Host) bool {
	return w.configured(h) && h.Config.Settings[backupURL] != h.Want.Settings[backupURL]
}

// rememberEqual adds to Known, the list of contents that apply may overwrite, the digests of the files and settings on
// h that match the cluster directory. Once all of them match and no change of settings is unfinished, it also drops the
// host's older digests. If an old content appears on the host after that, someone else has put it there, and apply must
// not treat it as its own.
func (r Record) rememberEqual(h Host) Record {
	var equal []string
	for name, file := range h.Want.Files {
		if file.same(h.Files[name]) {
			equal = append(equal, h.Files[name].Digest)
		}
	}
	if maps.Equal(h.Config.Settings, h.Want.Settings) {
		equal = append(equal, h.Want.Settings.Digest())
	}
	if len(equal) > len(h.Want.Files) && !h.Changing {
		return r.knowOnly(h.Address, equal)
	}
	return r.Know(h.Address, equal...)
}

func (r Record) rememberStep(s Step, h Host) Record {
	switch s.Kind {
	case Deliver, Prepare, Restart, Reconfigure, Reload:
		for _, file := range s.Files {
			r = r.Know(s.Address, file.Digest)
		}
		if s.Kind != Deliver {
			r = r.Know(s.Address, h.Want.Settings.Digest())
		}
	case Begin, Stage, Release:
		restore := s.Restore
		restore.Phase = Begun
		if s.Kind == Release {
			restore.Phase = Released
			r.Bootstrapped = true
		}
		r.Restores = slices.DeleteFunc(r.Restores, func(other Restore) bool { return other.Token == restore.Token })
		r.Restores = append(r.Restores, restore)
	default:
	}
	return r
}

// Host returns the host with the given address, or the zero Host if there is none.
func (w World) Host(address string) Host {
	if i := slices.IndexFunc(w.Hosts, func(h Host) bool { return h.Address == address }); i >= 0 {
		return w.Hosts[i]
	}
	return Host{}
}
