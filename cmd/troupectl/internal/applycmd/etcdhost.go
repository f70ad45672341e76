package applycmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/proto/etcdversion"
)

// spareKiB is the disk space that must remain free after the move to troupe has made a copy of etcd 3.4's data. It is
// the size of two WAL segments.
const spareKiB = 128 << 10

// readEtcd checks whether the host's member belongs to etcd, and not to troupe. If so, it overwrites the facts in m
// about the systemd unit and the data with those of etcd. If both programs have data, the member belongs to troupe
// unless etcd is running.
func (h *host) readEtcd(ctx context.Context, m *planner.Machine) error {
	dir := h.etcd.DataDir
	facts, err := h.gatherFacts(ctx, dir, "etcd_state", dir)
	state := parseUnit(facts["unit"]).state()
	if err != nil || facts["data"] == "" || m.Data && state == planner.Stopped {
		return err
	}
	m.Etcd, m.Data, m.Unit = true, true, state
	m.Replaced, m.Refused, m.Retrying = "", false, false
	facts, err = h.gatherFacts(ctx, dir, "volumes", dir+"/member/wal", dir)
	m.Timeline = parseTimeline(facts["wal"], "")
	return err
}

// installation describes the etcd that is installed on a host. It is the output of etcd_installation in etcd.bash.
type installation map[string]string

func (h *host) readInstallation(ctx context.Context, etcd clusterdir.EtcdHost) (installation, error) {
	return h.gatherFacts(ctx, "etcd's files", slices.Concat(
		[]string{"etcd_installation", etcd.Program, etcd.DataDir, etcd.ConfigFile},
		slices.Sorted(maps.Values(etcd.Files)))...)
}

var etcdVersion = regexp.MustCompile(`(?m)^etcd Version: (\S+)`)

// version returns the version of the installed etcd. It returns "" if the program is missing, or is really troupe.
func (in installation) version() string {
	match := etcdVersion.FindStringSubmatch(in["version"])
	if match == nil || strings.Contains(in["version"], "troupe Version") {
		return ""
	}
	return match[1]
}

// digests returns the digests of etcd's settings, by the name of the systemd unit or file that contains them.
func (in installation) digests() map[string]string {
	digests := map[string]string{}
	for key, digest := range in {
		if place, isSettings := strings.CutPrefix(key, "settings:"); isSettings {
			digests[place] = digest
		}
	}
	return digests
}

// blocker returns why the layout of the host's volumes prevents moving the data between etcd and troupe with one
// rename, or "". dir is etcd's data directory.
func (in installation) blocker(dir string, toTroupe bool) string {
	switch {
	case in["apart"] != "":
		return fmt.Sprintf(`%s is a link or a mount point, so one rename cannot move the data. Make it a plain `+
			`directory, or follow "Swap the binary" in docs/migrating.md`, in["apart"])
	case in["distant"] != "":
		return fmt.Sprintf("%s and %s are no longer on one volume, so one rename cannot move the data. Put the volumes "+
			"back as they were at the move", dir, clusterdir.DataDir)
	case in["purged"] != "" && toTroupe:
		return fmt.Sprintf("%s is on another volume than %s, so the data would stay there, and a purge of etcd-server "+
			"deletes everything under /var/lib/etcd. Put both on one volume, or give etcd a data-dir outside "+
			"/var/lib/etcd, one member at a time", dir, clusterdir.DataDir)
	}
	return ""
}

// etcdFault returns why the member on h cannot be moved from etcd to troupe, or with --to-etcd from troupe back to
// etcd. It returns "" if the member can be moved, or need not be.
func (r *run) etcdFault(ctx context.Context, h planner.Host) string {
	host := r.hosts[h.Address]
	if h.Want.EtcdID == 0 || h.Etcd == r.toEtcd {
		return ""
	}
	in, err := host.readInstallation(ctx, *host.etcd)
	if err != nil {
		return err.Error()
	}
	return in.fault(h, *host.etcd, r.dir.FromEtcd.Release)
}

// fault compares the installed etcd with the one that `troupectl init --from-etcd` has recorded. It returns why the
// member cannot be moved from its present program, etcd or troupe, to the other one, or "".
func (in installation) fault(h planner.Host, etcd clusterdir.EtcdHost, release string) string {
	again := ""
	if h.Etcd {
		again = ". If no member has moved yet, you can instead run init --from-etcd again, with a new directory"
	}
	size, _ := strconv.Atoi(strings.TrimSpace(in["size"])) // if the sizes are unknown, the copy itself reports a full disk
	free, unknown := strconv.Atoi(strings.TrimSpace(in["free"]))
	switch version := in.version(); {
	case in["state"] != "loaded" || version == "":
		return fmt.Sprintf("etcd is no longer installed on %s, or its unit is masked. Install etcd %s as %s, with its "+
			"former settings", h.Address, release, etcd.Program)
	case etcdversion.Short(version) != release:
		return fmt.Sprintf("%s on %s is etcd %s, but init has read etcd %s. Install that release%s", etcd.Program,
			h.Address, version, release, again)
	case in["both"] != "":
		return fmt.Sprintf("both %s and %s on %s have a folder member. Move the one aside that is not in use",
			etcd.DataDir, clusterdir.DataDir, h.Address)
	case in.blocker(etcd.DataDir, h.Etcd) != "":
		return "on " + h.Address + ", " + in.blocker(etcd.DataDir, h.Etcd)
	case h.Etcd && (dataDir(h.Want.Settings) != clusterdir.DataDir || h.Want.Settings["wal-dir"] != ""):
		return "the move puts the data into " + clusterdir.DataDir + ", so remove data-dir and wal-dir from the settings"
	case h.Etcd && (planner.Origin{Release: release}).NeedsOutage() && unknown == nil && free < size+spareKiB:
		return fmt.Sprintf("%s on %s needs %d MiB of free space for a copy of the data, and has %d", etcd.DataDir,
			h.Address, (size+spareKiB)>>10, free>>10)
	}
	digests := in.digests()
	for _, place := range slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(digests)),
		maps.Keys(etcd.Digests)))) {
		if digests[place] != etcd.Digests[place] {
			return fmt.Sprintf("etcd's settings in %s on %s have changed since init has read them. Undo that change%s",
				place, h.Address, again)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(etcd.Files)) {
		if file := etcd.Files[name]; in["file:"+file] != cmp.Or(h.Want.Files[name].Digest, h.Files[name].Digest) {
			return fmt.Sprintf("etcd's %s on %s differs from %s/%s in the directory. Copy the newer one over the other",
				file, h.Address, planner.FolderPlace(h.Want.Name), name)
		}
	}
	return ""
}
