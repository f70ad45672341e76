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

// checkHost makes the checks that change nothing on a member's host. The planner decides what a failure holds back.
func (r *run) checkHost(ctx context.Context, h planner.Host) planner.Checks {
	host := r.hosts[h.Address]
	c := planner.Checks{
		Unit: host.unit.fault(h.Address), UnusedDropIns: unusedDropIns(host.dropIns, h.Want.Settings),
		Backup: r.backupFaults[h.Address], BackupPending: r.backupFaults == nil && backupDir(h.Want.Settings) != "",
	}
	c.Etcd = r.etcdFault(ctx, h)
	if r.toEtcd { // the way back must stay open if troupe or its settings are at fault
		return planner.Checks{Etcd: c.Etcd}
	}
	if h.Data && !h.Etcd && host.unit["LoadState"] == "not-found" && r.flags.Package == "" {
		c.Unit = fmt.Sprintf("%s has data, but no unit troupe; add --package FILE.deb", h.Address)
	}
	if c.Unit == "" {
		c.Settings = r.settingsFault(ctx, h)
	}
	if unbound := unboundAddresses(h); len(unbound) > 0 && !h.Etcd {
		out, _ := host.call(ctx, nil, "listeners") // without the list, a taken port shows at the start
		facts := parseFacts(out)
		c.Ports = portFault(h.Address, unbound, foreignListeners(facts["sockets"], facts["uid"]))
	}
	return c
}

var (
	// packagedCommand matches a command line that runs the package's program with troupe.yaml, also behind a wrapper
	// such as numactl.
	packagedCommand = regexp.MustCompile(`(^| )(/usr)?/bin/troupe ` + configArgument)
	usesConfig      = regexp.MustCompile(` ` + configArgument)
	startCommand    = regexp.MustCompile(`argv\[\]=(.*?) ;`)
)

const configArgument = `(.* )?--?config-file[ =]/etc/troupe/troupe\.yaml( |$)`

// fault says why the unit would not run the package's program with troupe.yaml. A host without a unit has no fault yet,
// and is checked again once the package is installed.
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

// settingsFault lets the host's program judge settings with which it has not run yet. If --package replaces that
// program, the installation makes this check with the new one. A restore installs only after it has stopped the
// cluster, so there a running member's old program judges too.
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

// checkSettings lets the program under a root directory judge a member's settings, and passes its warnings on.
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

// listenAddresses returns where a member with these settings listens.
func listenAddresses(s planner.Settings) (all []netip.AddrPort) {
	for _, key := range listenKeys {
		for _, text := range listenURL.FindAllString(s[key], -1) {
			u, err := urltext.Parse(text)
			if err != nil {
				continue // troupe check refuses it
			}
			if address, err := netip.ParseAddrPort(strings.Replace(u.Host, "localhost:", "127.0.0.1:", 1)); err == nil {
				all = append(all, address)
			}
		}
	}
	return all
}

// unboundAddresses returns the addresses of the directory's settings whose ports the host's member does not hold yet.
func unboundAddresses(h planner.Host) []netip.AddrPort {
	held := listenAddresses(h.Config.Settings)
	return slices.DeleteFunc(listenAddresses(h.Want.Settings), func(want netip.AddrPort) bool {
		samePort := func(has netip.AddrPort) bool { return has.Port() == want.Port() }
		return h.Unit != planner.Stopped && slices.ContainsFunc(held, samePort)
	})
}

// foreignListeners reads lines of /proc/net/tcp and tcp6, and leaves out the sockets of the user troupe.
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
		for word := range slices.Chunk(words[:len(words)&^3], 4) { // each word is in the byte order of amd64 and arm64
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

// unusedDropIns returns those of a host's drop-ins that apply has written for a directory that no setting uses. A
// drop-in with any other text is the administrator's.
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
