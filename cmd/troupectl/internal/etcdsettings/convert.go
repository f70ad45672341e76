package etcdsettings

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/clusterdir"
)

// The sections of a configuration file that have the TLS settings.
const (
	ClientSection = clusterdir.ClientSection
	PeerSection   = clusterdir.PeerSection
)

// tlsFlag maps a TLS flag to its section and key in a configuration file. If the flag's value is a path, copy is the
// file name under which the troupe member gets a copy of that file.
type tlsFlag struct{ flag, section, key, copy string }

var tlsFlags = []tlsFlag{
	{"cert-file", ClientSection, "cert-file", clusterdir.EtcdServerCert},
	{"key-file", ClientSection, "key-file", clusterdir.EtcdServerKey},
	{"trusted-ca-file", ClientSection, "trusted-ca-file", clusterdir.EtcdCA},
	{"client-cert-file", ClientSection, "client-cert-file", "etcd-client.crt"},
	{"client-key-file", ClientSection, "client-key-file", "etcd-client.key"},
	{"client-crl-file", ClientSection, "client-crl-file", "etcd-client-crl"},
	{"client-cert-auth", ClientSection, "client-cert-auth", ""},
	{"auto-tls", ClientSection, "auto-tls", ""},
	{"client-cert-allowed-cn", ClientSection, "allowed-cn", ""},
	{"client-cert-allowed-hostname", ClientSection, "allowed-hostname", ""},
	{"client-skip-client-san-verification", ClientSection, "skip-client-san-verification", ""},
	{"peer-cert-file", PeerSection, "cert-file", clusterdir.EtcdPeerCert},
	{"peer-key-file", PeerSection, "key-file", clusterdir.EtcdPeerKey},
	{"peer-trusted-ca-file", PeerSection, "trusted-ca-file", clusterdir.EtcdPeerCA},
	{"peer-client-cert-file", PeerSection, "client-cert-file", "etcd-peer-client.crt"},
	{"peer-client-key-file", PeerSection, "client-key-file", "etcd-peer-client.key"},
	{"peer-crl-file", PeerSection, "peer-crl-file", "etcd-peer-crl"},
	{"peer-client-cert-auth", PeerSection, "client-cert-auth", ""},
	{"peer-auto-tls", PeerSection, "auto-tls", ""},
	{"peer-cert-allowed-cn", PeerSection, "allowed-cn", ""},
	{"peer-cert-allowed-hostname", PeerSection, "allowed-hostname", ""},
	{"peer-skip-client-san-verification", PeerSection, "skip-client-san-verification", ""},
}

func placeOf(flag string) (section, key string, isTLS bool) {
	if i := slices.IndexFunc(tlsFlags, func(t tlsFlag) bool { return t.flag == flag }); i >= 0 {
		return tlsFlags[i].section, tlsFlags[i].key, true
	}
	return "", "", false
}

// Converted is what a troupe member needs in order to behave like the etcd that it replaces.
type Converted struct {
	// Settings are the keys of troupe.yaml. A setting that names one of etcd's files refers to the copy of that file in
	// /etc/troupe.
	Settings clusterdir.Settings
	// Files maps the name of each copy in /etc/troupe to the path of the original file on the host.
	Files map[string]string
	// DataDir is where etcd has its data.
	DataDir string
}

var (
	// unneeded matches the etcd settings that are not carried over. Those are the settings that troupectl generates itself
	// for each member, the settings that matter only at a first start, and config-file, v2-deprecation, logger and the
	// settings of etcd's v2 proxy.
	unneeded = regexp.MustCompile(`^(name|data-dir|config-file|initial-advertise-peer-urls|` +
		`initial-cluster(-token|-state)?|discovery(-.*)?|proxy(-.*)?|v2-deprecation|logger)$`)
	// logStream matches the values of log-outputs that name only streams or the journal, and no file.
	logStream = regexp.MustCompile(`^((default|stderr|stdout|systemd/journal)(,|$))+$`)
	// unixSocket matches a list of URLs that includes a Unix socket. troupe's systemd unit may create a socket only in its
	// private directory, where clients cannot reach it.
	unixSocket = regexp.MustCompile(`(^|,)\s*unixs?:`)
	jwtKey     = regexp.MustCompile(`,(pub|priv)-key=([^,]*)`)
)

const (
	byHand = `Move this cluster by hand, as "Swap the binary" in docs/migrating.md shows`
	noV2   = "troupe has no v2 API. Move its clients to v3, delete the v2 keys, and restart etcd without that setting"
)

// refused lists the etcd settings that prevent an automatic move to troupe if they are turned on. The values explain
// what the operator can do.
var refused = map[string]string{
	"wal-dir":                  "apply moves a member's data with one rename. " + byHand,
	"auto-tls":                 "its certificates lie in the data directory. " + byHand,
	"peer-auto-tls":            "its certificates lie in the data directory. " + byHand,
	"enable-v2":                noV2,
	"experimental-enable-v2v3": noV2,
	"force-new-cluster":        "restart etcd without that setting",
}

// replaceable lists the etcd settings that troupe lacks, but that the operator can drop or replace. The values are the
// --set flags that do so.
var replaceable = map[string]string{
	"debug":              "--set debug= --set log-level=debug",
	"log-package-levels": "--set log-package-levels=",
	"log-output":         "--set log-output=",
}

// Convert translates etcd's settings into troupe's. Relative paths are resolved against workDir, which is etcd's
// working directory. An entry in overrides replaces etcd's value of that setting, and an entry with the value null
// drops the setting. Convert returns an error for each setting that cannot be carried over, such as wal-dir.
func (v Values) Convert(workDir string, overrides clusterdir.Settings) (Converted, error) {
	absolute := func(file string) string {
		if path.IsAbs(file) {
			return file
		}
		return path.Join(workDir, file)
	}
	c := Converted{Settings: clusterdir.Settings{}, Files: map[string]string{},
		DataDir: absolute(cmp.Or(v.Text("data-dir"), cmp.Or(v.Text("name"), "default")+".etcd"))}
	copyOf := func(name, file string) string {
		c.Files[name] = absolute(file)
		return clusterdir.ConfigDir + "/" + name
	}
	var errs []error
	sections := map[string]Values{ClientSection: {}, PeerSection: {}}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		text := v.Text(name)
		i := slices.IndexFunc(tlsFlags, func(t tlsFlag) bool { return t.flag == name })
		switch {
		case text == "false" && refused[name]+replaceable[name] != "":
		case refused[name] != "":
			errs = append(errs, fmt.Errorf("%s cannot be carried over: %s", name, refused[name]))
		case unneeded.MatchString(name), overrides[name] != nil:
		case name == "log-outputs" && !logStream.MatchString(text):
			errs = append(errs, fmt.Errorf("log-outputs=%s cannot be carried over, because troupe's service cannot write "+
				"there. Add --set log-outputs= for the journal, or --set log-outputs=/var/log/troupe/troupe.log", text))
		case strings.HasPrefix(name, "listen-") && unixSocket.MatchString(text):
			errs = append(errs, fmt.Errorf("%s=%s cannot be carried over, because the clients could not reach a socket of "+
				"troupe's service. Restart etcd without that URL. Otherwise: %s", name, text, byHand))
		case replaceable[name] != "":
			errs = append(errs, fmt.Errorf("%s cannot be carried over, because troupe lacks it. To go on without it, add %s",
				name, replaceable[name]))
		case i >= 0 && tlsFlags[i].copy != "":
			sections[tlsFlags[i].section][tlsFlags[i].key] = quote(copyOf(tlsFlags[i].copy, text))
		case i >= 0 && text == "false":
		case i >= 0:
			sections[tlsFlags[i].section][tlsFlags[i].key] = v[name]
		case name == "auth-token":
			c.Settings[name] = quote(jwtKey.ReplaceAllStringFunc(text, func(option string) string {
				parts := jwtKey.FindStringSubmatch(option)
				return "," + parts[1] + "-key=" + copyOf("etcd-jwt-"+parts[1], parts[2])
			}))
		default:
			c.Settings[name] = v[name]
		}
	}
	for name, section := range sections {
		if len(section) > 0 {
			c.Settings[name], _ = json.Marshal(section) // cannot fail, because the values are valid JSON
		}
	}
	for name, value := range overrides {
		if string(value) != "null" {
			c.Settings[name] = value
		}
	}
	return c, errors.Join(errs...)
}
