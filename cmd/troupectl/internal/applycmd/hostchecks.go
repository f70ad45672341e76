package applycmd

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/sshhost"
	"troupe/proto/urltext"
)

// checkHost runs the read-only checks of a member's host: its systemd unit, settings, ports and etcd installation. The
// planner decides which steps a failed check blocks.
func (r *run) checkHost(ctx context.Context, h planner.Host) planner.Checks {
	host := r.hosts[h.Address]
	c := planner.Checks{
		Unit: host.unit.fault(h.Address), UnusedDropIns: unusedDropIns(host.dropIns, h.Want.Settings),
		Backup: r.backupFaults[h.Address], BackupPending: r.backupFaults == nil && backupDir(h.Want.Settings) != "",
	}
	c.Etcd = r.etcdFault(ctx, h)
	if r.toEtcd { // a fault in troupe or its settings must not block apply --to-etcd
		return planner.Checks{Etcd: c.Etcd}
	}
	if h.Data && !h.Etcd && host.unit["LoadState"] == "not-found" && r.flags.Package == "" {
		c.Unit = fmt.Sprintf("%s has data, but no unit troupe; add --package FILE.deb", h.Address)
	}
	if c.Unit == "" {
		c.Settings = r.settingsFault(ctx, h)
	}
	if unbound := unboundAddresses(h); len(unbound) > 0 && !h.Etcd {
		out, _ := host.call(ctx, nil, "listeners") // if this fails, a port conflict shows when the member starts
		facts := parseFacts(out)
		c.Ports = portFault(h.Address, unbound, foreignListeners(facts["sockets"], facts["uid"]))
	}
	return c
}

var (
	// packagedCommand matches a command line that runs the Debian package's troupe binary with /etc/troupe/troupe.yaml.
	// The binary may be started through a wrapper such as numactl.
	packagedCommand = regexp.MustCompile(`(^| )(/usr)?/bin/troupe ` + configArgument)
	usesConfig      = regexp.MustCompile(` ` + configArgument)
	startCommand    = regexp.MustCompile(`argv\[\]=(.*?) ;`)
)

const configArgument = `(.* )?--?config-file[ =]/etc/troupe/troupe\.yaml( |$)`

// fault returns the reason why the systemd unit would not run the packaged troupe binary with troupe.yaml, or "". It
// also returns "" for a host that has no unit yet. Such a host is checked again once the package is installed.
func (u unit) fault(address string) string {
	if u["LoadState"] == "masked" {
		return fmt.Sprintf(`the unit troupe is masked on %s; run "systemctl unmask troupe" there`, address)
	}
	command := startCommand.FindStringSubmatch(u["ExecStart"])
	if command == nil || packagedCommand.MatchString(command[1]) {
		return ""
	}
	files := slices.DeleteFunc(strings.Fields(u["FragmentPath"]+" "+u["DropInPaths"]),
		func(file string) bool {
			return strings.Contains(file, "/lib/systemd/") || strings.Contains(file, "/troupe.service.d/backup")
		})
	return fmt.Sprintf(`the unit on %s runs %q, and not the package's program with /etc/troupe/troupe.yaml. Remove what `+
		`sets that ExecStart (%s), run "systemctl daemon-reload" there, and run apply again`, address, command[1],
		cmp.Or(strings.Join(files, ", "), `see "systemctl cat troupe"`))
}

// settingsFault runs `troupe check` on the host, for settings with which the member has not run yet. It returns the
// reason why troupe rejects the settings, or "".
//
// If --package will replace the host's troupe binary, the check is skipped here, because the install step runs it with
// the new binary. The exception is a running member during --restore. A restore installs the package only after it has
// stopped the cluster, so the old binary checks the settings first, while the cluster still serves.
func (r *run) settingsFault(ctx context.Context, h planner.Host) string {
	host := r.hosts[h.Address]
	installed := h.Version != "" || h.Data && !h.Etcd
	judges := cmp.Or(r.flags.Package, h.Version) == h.Version || r.flags.Restore.File != "" && h.Unit != planner.Stopped
	hasRun := h.Data && !h.Etcd && !h.Moving
	proven := hasRun && h.Replaced == "" && !h.Changing && maps.Equal(h.Config.Settings, h.Want.Settings)
	if !installed || !judges || proven || host.settingsAccepted {
		return ""
	}
	if err := r.checkSettings(ctx, h, ""); err != nil {
		return h.Name() + ": " + err.Error()
	}
	return ""
}

// checkSettings validates a member's settings with `troupe check` on the host, and prints that command's warnings. It
// runs the binary usr/bin/troupe under the directory root, or the installed binary if root is "".
func (r *run) checkSettings(ctx context.Context, h planner.Host, root string) error {
	m, _ := r.dir.Member(h.Want.Name)
	host := r.hosts[h.Address]
	out, err := host.call(ctx, r.dir.Render(m, planner.BootstrapSettings{Members: r.dir.InitialCluster()}), "check", root)
	if refused, ok := errors.AsType[*sshhost.ExitError](err); ok {
		return fmt.Errorf("troupe refuses the settings, so nothing was changed there; correct %s:\n%s",
			r.settingsFiles(m.Name), strings.TrimSpace(refused.Stderr))
	}
	for line := range strings.Lines(out) {
		if warning, ok := strings.CutPrefix(strings.TrimSpace(line), "troupe: warning: "); ok {
			r.warnOnce("troupe check: " + warning)
		}
	}
	host.settingsAccepted = err == nil
	return err
}

var (
	listenKeys = []string{
		"listen-client-urls", "listen-client-http-urls", "listen-peer-urls", "listen-metrics-urls", "debug-listen-urls",
	}
	listenURL = regexp.MustCompile(`https?://[^,"\s]+`)
)

// listenAddresses returns the addresses and ports on which a member with these settings listens.
func listenAddresses(s planner.Settings) (all []netip.AddrPort) {
	for _, key := range listenKeys {
		for _, text := range listenURL.FindAllString(s[key], -1) {
			u, err := urltext.Parse(text)
			if err != nil {
				continue // `troupe check` reports an invalid URL
			}
			if address, err := netip.ParseAddrPort(strings.Replace(u.Host, "localhost:", "127.0.0.1:", 1)); err == nil {
				all = append(all, address)
			}
		}
	}
	return all
}

// unboundAddresses returns the listen addresses in the member's desired settings, except those whose port the running
// member already listens on. For a stopped member, it returns all of them.
func unboundAddresses(h planner.Host) []netip.AddrPort {
	held := listenAddresses(h.Config.Settings)
	return slices.DeleteFunc(listenAddresses(h.Want.Settings), func(want netip.AddrPort) bool {
		samePort := func(has netip.AddrPort) bool { return has.Port() == want.Port() }
		return h.Unit != planner.Stopped && slices.ContainsFunc(held, samePort)
	})
}

// foreignListeners parses lines of /proc/net/tcp and /proc/net/tcp6, and returns the addresses of the sockets that do
// not belong to the user troupe.
func foreignListeners(sockets, troupeUID string) (all []netip.AddrPort) {
	const addressField, uidField = 1, 7
	for line := range strings.Lines(sockets) {
		fields := strings.Fields(line)
		if len(fields) <= uidField || fields[uidField] == troupeUID {
			continue
		}
		ipText, portText, _ := strings.Cut(fields[addressField], ":")
		words, _ := hex.DecodeString(ipText)
		var raw []byte
		// The kernel prints each 32-bit word in host byte order, which is little-endian on amd64 and arm64.
		for word := range slices.Chunk(words[:len(words)&^3], 4) {
			raw = binary.BigEndian.AppendUint32(raw, binary.LittleEndian.Uint32(word))
		}
		ip, valid := netip.AddrFromSlice(raw)
		if port, err := strconv.ParseUint(portText, 16, 16); valid && err == nil {
			all = append(all, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
		}
	}
	return all
}

func portFault(address string, wanted, taken []netip.AddrPort) string {
	for _, want := range wanted {
		for _, other := range taken {
			coversWant := other.Addr().IsUnspecified() && (other.Addr().Is6() || want.Addr().Is4())
			overlaps := want.Addr() == other.Addr() || want.Addr().IsUnspecified() || coversWant
			if want.Port() == other.Port() && overlaps {
				return fmt.Sprintf(`another program on %s listens on %s, which the member needs. "ss -ltnp" there names `+
					`it. Stop and disable it, as with "systemctl disable --now etcd", or choose another port`, address, other)
			}
		}
	}
	return ""
}

// unusedDropIns returns the paths of the systemd drop-ins that apply wrote for a backup directory which no setting in s
// uses any more. A drop-in whose text differs from the generated text belongs to the administrator, and is never
// returned.
func unusedDropIns(dropIns map[string]string, s planner.Settings) (unused []string) {
	for _, file := range slices.Sorted(maps.Keys(dropIns)) {
		dir, generated := clusterdir.DropInDir(dropIns[file])
		if !generated || dir == backupDir(s) {
			continue
		}
		inside := regexp.MustCompile(`(^|[",=:]|//)` + regexp.QuoteMeta(strings.TrimSuffix(dir, "/")) + `($|[",/])`)
		uses := func(key string) bool { return inside.MatchString(cmp.Or(s.Text(key), s[key])) }
		if !slices.ContainsFunc(slices.Collect(maps.Keys(s)), uses) {
			unused = append(unused, file)
		}
	}
	return unused
}
