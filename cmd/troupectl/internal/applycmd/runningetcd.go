package applycmd

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/etcdsettings"
	"troupe/cmd/troupectl/internal/planner"
)

// runningEtcd holds what `troupectl init --from-etcd` has read about the etcd on one host. The fields Member and
// version are empty until identify sets them.
type runningEtcd struct {
	clusterdir.EtcdMember
	values   etcdsettings.Values
	timeline planner.Timeline
	version  string
	warnings []string
}

// plainPath matches the paths that need no quoting in a systemd unit file.
var plainPath = regexp.MustCompile(`^[\w./@+-]+$`)

// readRunningEtcd reads the settings and the data layout of the etcd on this host. It takes the arguments and the
// environment from the running process, because the systemd unit may compute them in any way.
func (h *host) readRunningEtcd(ctx context.Context, address string, overrides clusterdir.Settings,
) (runningEtcd, error) {
	var etcd runningEtcd
	process, err := h.gatherFacts(ctx, "etcd's process", "etcd_process")
	if err != nil && h.fault == nil {
		return etcd, fmt.Errorf("%s has no systemd or no dpkg, or etcd cannot be read there (%w). %s", address, err, byHand)
	} else if err != nil {
		return etcd, err
	}
	err = etcd.checkProcess(process)
	if err == nil {
		err = h.readEtcdSettings(ctx, &etcd, process, overrides)
	}
	if err == nil {
		err = h.readEtcdData(ctx, &etcd)
	}
	for i, warning := range etcd.warnings {
		etcd.warnings[i] = address + ": " + warning
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", address, err)
	}
	return etcd, err
}

// checkProcess returns an error if etcd runs in a way that apply cannot replace with troupe, such as in a container.
func (e *runningEtcd) checkProcess(process map[string]string) error {
	u := parseUnit(process["unit"])
	bound := strings.TrimSpace(u["BoundBy"] + " " + u["RequisiteOf"])
	e.Installation.Program = process["program"]
	if u["IPAddressDeny"] != "" {
		e.warnings = append(e.warnings, "etcd.service shuts out addresses, but TROUPE WILL ADMIT THEM. Before the move, "+
			"copy its IPAddressDeny= and IPAddressAllow= into /etc/systemd/system/troupe.service.d/addresses.conf")
	}
	switch {
	case process["unit"] == "":
		return errors.New(`the unit etcd.service does not run here. For a static pod, follow docs/kubeadm.md. For a ` +
			`container or another unit, follow "Swap the binary" in docs/migrating.md`)
	case process["program"] == "":
		return errors.New("etcd.service runs a container, or another program than etcd. " + byHand)
	case strings.HasSuffix(process["program"], " (deleted)"):
		return errors.New("etcd's program has been replaced since its start. Restart etcd, one member at a time")
	case process["second"] != "":
		return fmt.Errorf("%s is a second etcd on this host. %s", process["second"], byHand)
	case bound != "":
		return fmt.Errorf("%s would not run without etcd.service. Change BindsTo= or Requisite= there to Wants=, and run "+
			`"systemctl daemon-reload"`, bound)
	case u["RequiredBy"] != "":
		e.warnings = append(e.warnings, fmt.Sprintf("%s requires etcd.service. It keeps running, but change that to "+
			"troupe.service before you uninstall etcd", u["RequiredBy"]))
	}
	return nil
}

func zeroSeparated(encoded string) []string {
	text, _ := base64.StdEncoding.DecodeString(encoded) // cannot fail: the host's base64 command wrote the text
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
}

func (h *host) readEtcdSettings(ctx context.Context, etcd *runningEtcd, process map[string]string,
	overrides clusterdir.Settings,
) error {
	in := &etcd.Installation
	started := etcdsettings.Process{
		Arguments: zeroSeparated(process["arguments"])[1:], Environment: zeroSeparated(process["environment"]),
	}
	kinds, err := h.flagKinds(ctx, in.Program, started.Names())
	if err != nil {
		return err
	}
	if etcd.values, err = started.Values(kinds); err != nil {
		return fmt.Errorf("%w. %s", err, byHand)
	}
	if in.ConfigFile = etcd.values.Text("config-file"); in.ConfigFile != "" {
		if !path.IsAbs(in.ConfigFile) {
			in.ConfigFile = path.Join(process["workdir"], in.ConfigFile)
		}
		if err := h.readEtcdConfig(ctx, etcd); err != nil {
			return err
		}
	}
	converted, err := etcd.values.Convert(process["workdir"], overrides)
	if err != nil {
		return err
	}
	etcd.Settings, in.Files, in.DataDir = converted.Settings, converted.Files, converted.DataDir
	etcd.Contents = map[string][]byte{}
	for _, name := range slices.Sorted(maps.Keys(in.Files)) {
		content, err := h.call(ctx, nil, "etcd_read", in.Files[name])
		if err != nil {
			return err
		}
		if etcd.Contents[name] = []byte(content); strings.HasSuffix(name, "ca.crt") && HasKey(etcd.Contents[name]) {
			return fmt.Errorf("%s has a private key, and the directory never takes the key of your CA. Move the key into a "+
				"file of its own", in.Files[name])
		}
	}
	return nil
}

// HasKey reports whether a file in PEM contains a private key.
func HasKey(content []byte) bool { return bytes.Contains(content, []byte("PRIVATE KEY-----")) }

func (h *host) readEtcdConfig(ctx context.Context, etcd *runningEtcd) error {
	in := etcd.Installation
	text, err := h.call(ctx, nil, "etcd_read", in.ConfigFile)
	if err != nil {
		return err
	}
	file, err := etcdsettings.ParseFile(in.ConfigFile, []byte(text))
	if err != nil {
		return err
	}
	kinds, err := h.flagKinds(ctx, in.Program, file.Names())
	if err != nil {
		return err
	}
	var ignored []string
	etcd.values, ignored, err = file.Values(kinds)
	etcd.warnings = append(etcd.warnings, ignored...)
	return err
}

func (h *host) flagKinds(ctx context.Context, program string, names []string) (map[string]etcdsettings.Kind, error) {
	out, err := h.call(ctx, nil, append([]string{"etcd_flags", program}, names...)...)
	kinds := map[string]etcdsettings.Kind{}
	for name, kind := range parseFacts(out) {
		kinds[name] = etcdsettings.Kind(kind)
	}
	return kinds, err
}

func (h *host) readEtcdData(ctx context.Context, etcd *runningEtcd) error {
	in := &etcd.Installation
	layout, err := h.gatherFacts(ctx, in.DataDir, "etcd_layout", in.DataDir)
	if err != nil {
		return err
	}
	in.DataDir, in.Owner = layout["dir"], layout["owner"]
	installed, err := h.readInstallation(ctx, *in)
	if err != nil {
		return err
	}
	in.Digests = installed.digests()
	troupe, err := h.readMachine(ctx, nil)
	switch {
	case err != nil:
		return err
	case installed.version() == "":
		return fmt.Errorf("%s is not etcd's program. If it is troupe, this member has been moved by hand", in.Program)
	case troupe.Data || troupe.Config.Settings != nil || troupe.Config.Broken != "":
		return fmt.Errorf("troupe has settings or data here. If this cluster has a directory from init, use that with "+
			"apply. Otherwise move %s and %s aside", clusterdir.ConfigDir, clusterdir.DataDir)
	case !plainPath.MatchString(in.DataDir):
		return fmt.Errorf("the data directory %q has a space or another special character. %s", in.DataDir, byHand)
	case installed.blocker(in.DataDir, true) != "":
		return errors.New(installed.blocker(in.DataDir, true))
	}
	wal, err := h.gatherFacts(ctx, in.DataDir, "volumes", in.DataDir+"/member/wal", in.DataDir)
	etcd.timeline = parseTimeline(wal["wal"], "")
	return err
}
