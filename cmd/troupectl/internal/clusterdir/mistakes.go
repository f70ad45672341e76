package clusterdir

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/configfile"
	"troupe/cmd/troupectl/internal/planner"
)

// topLevelTLSKey matches the TLS keys that belong inside client-transport-security or peer-transport-security, and are
// a mistake at the top level of troupe.yaml.
var topLevelTLSKey = regexp.MustCompile(
	`^((peer-)?(cert|key|trusted-ca)-file|(client|peer)-crl-file|(peer-)?client-cert-auth|allowed-(cn|hostname))$`)

// revocationLists describes the two revocation lists that a member loads.
var revocationLists = []RevocationList{
	{Section: "client-transport-security", Flag: "client-crl-file", File: ClientCRLFile},
	{Section: "peer-transport-security", Flag: "peer-crl-file", File: PeerCRLFile},
}

// RevocationList describes how a member's settings refer to a revocation list. Flag is the name of the daemon's flag,
// and also the key inside the troupe.yaml section Section. File is the file in /etc/troupe that the key should name.
type RevocationList struct{ Section, Flag, File string }

// RevocationLists returns the descriptions of the client and the peer revocation list.
func RevocationLists() []RevocationList { return slices.Clone(revocationLists) }

// In reports whether a member with the settings s loads the revocation list that apply delivers.
func (l RevocationList) In(s planner.Settings) bool {
	return cmp.Or(l.section(s).text(l.Flag), s.Text(l.Flag)) == ConfigDir+"/"+l.File
}

// isAtTopLevel reports whether the key l.Flag is set at the top level of troupe.yaml and takes effect there. It takes
// effect only if l.Section does not have the key.
func (l RevocationList) isAtTopLevel(s planner.Settings) bool {
	return s.Text(l.Flag) != "" && l.section(s)[l.Flag] == nil
}

// section returns the content of l.Section, or nil if the settings have no such section.
func (l RevocationList) section(s planner.Settings) (section Settings) {
	_ = json.Unmarshal([]byte(s[l.Section]), &section) // `troupe check` reports a section that is not a map
	return section
}

// mistakes returns a message, with the fix, for each operator error in a member's settings. `troupectl apply` does not
// deliver settings with such an error. The daemon would start with most of them, but would not do what the operator
// meant.
func (d *Dir) mistakes(m Member, s planner.Settings) []string {
	own := d.OwnSettingsFile(m.Name)
	found := slices.Concat(d.misread[d.SettingsFile()], d.misread[own], valueMistakes(s), d.joinerMistakes(m, s))
	for _, key := range slices.Sorted(maps.Keys(s)) {
		applies := func(l RevocationList) bool { return l.Flag == key && l.isAtTopLevel(s) }
		if topLevelTLSKey.MatchString(key) && !slices.ContainsFunc(revocationLists, applies) {
			found = append(found, misplacedTLSKey(key, own))
		}
	}
	for _, list := range revocationLists {
		section := list.section(s)
		named := section.text(list.Flag) != "" || list.isAtTopLevel(s)
		if section != nil && !named && d.FromEtcd == nil && string(section[list.Flag]) != "null" {
			found = append(found, fmt.Sprintf(`%s in %s replaces the whole generated section, and lacks %s, so %s would `+
				`admit revoked certificates. Add "%[3]s: %[5]s/%[6]s" to that section, or "%[3]s: null" for no list`,
				list.Section, own, list.Flag, m.Name, ConfigDir, list.File))
		}
	}
	return found
}

func misplacedTLSKey(key, file string) string {
	return fmt.Sprintf("%s has no effect at the top level, or only where its section omits it. Copy the whole client- "+
		"or peer-transport-security section from the member's troupe.yaml to %s, and make the change there", key, file)
}

func valueMistakes(s planner.Settings) (found []string) {
	retention := s.Text("auto-compaction-retention")
	period, _ := time.ParseDuration(strings.TrimSpace(retention)) // a plain number yields 0
	if s.Text("auto-compaction-mode") == "revision" && period > 0 {
		found = append(found, fmt.Sprintf("auto-compaction-mode is revision, but auto-compaction-retention is the "+
			"duration %s, so nothing would ever be compacted. Set auto-compaction-retention to a number of revisions, "+
			"or remove auto-compaction-mode", retention))
	}
	if _, valid := s.Quota(); !valid {
		found = append(found, fmt.Sprintf("quota-backend-bytes is %s. Write a whole number of bytes, such as 8000000000",
			s["quota-backend-bytes"]))
	}
	return found
}

// misreadIn returns a message for each part of a settings file that YAML parsing drops or changes: a second document,
// or a number that is not read as written. The daemon cannot detect these, because a member's troupe.yaml contains only
// the parsed values.
func misreadIn(file *configfile.File) (found []string) {
	if file.HasLaterDocument() {
		found = append(found, file.Path+" has settings after a line with --- or ..., which would be dropped. Remove "+
			"that line")
	}
	numbers := file.Misread()
	for _, key := range slices.Sorted(maps.Keys(numbers)) {
		found = append(found, numbers[key].Error())
	}
	return found
}

// checkNewSettings returns an error if the settings that init is about to give to the members contain an operator
// error.
func (d *Dir) checkNewSettings() error {
	for _, m := range d.Members {
		if found := d.mistakes(m, ParseConfig(d.Render(m, planner.BootstrapSettings{})).Settings); len(found) > 0 {
			if d.FromEtcd != nil {
				return fmt.Errorf("etcd's settings cannot be carried over: %s, with --set KEY=VALUE", found[0])
			}
			return fmt.Errorf("--set: %s", found[0])
		}
	}
	return nil
}
