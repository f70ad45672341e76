package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/internal/configfile"
	"troupe/cmd/node"
)

// An operator can write a setting in a place where it has no effect:
//
//   - A configuration file replaces all flags and variables.
//   - Only the file's first YAML document is read.
//   - A repeated key or section replaces the earlier one.
//   - An unknown key is ignored.
//
// As in etcd, such a lost setting usually causes only a warning. But some losses are dangerous, while everything seems
// to work. Without its backup's URL a member uploads nothing, and without its backup's key it uploads plaintext. A TLS
// port that has lost a check admits unauthorized callers. The checks in this file stop the start in these cases.

const (
	flagBackupURL = "backup-url"
	flagEncryptTo = "backup-encrypt-to"
	flagRetention = "backup-retention"
	flagClientCA  = "trusted-ca-file"
	flagPeerCA    = "peer-trusted-ca-file"
	flagClientCRL = "client-crl-file"
	flagPeerCRL   = "peer-crl-file"

	flagPeerCN         = "peer-cert-allowed-cn"
	flagPeerHostname   = "peer-cert-allowed-hostname"
	flagClientHostname = "client-cert-allowed-hostname"

	flagDataDir      = "data-dir"
	flagClusterState = "initial-cluster-state"
)

// evidence is the kind of sign that the operator has meant to set a flag.
type evidence uint8

const (
	// written is a value that is certainly meant for the flag, whether or not it is in a place that takes effect.
	written evidence = 1 << iota
	// misspelled is an unknown key or variable that resembles the flag, in a place that would take effect.
	misspelled
)

// loss describes the harm that follows if a flag that the operator has meant to set does not take effect.
type loss struct {
	flag    string
	shownBy evidence
	// happens reports whether the options lack the flag's protection although they need it.
	happens func(*options) bool
	effect  string
}

const (
	admitsStrangers = " port would admit callers without a certificate from that CA"
	admitsRevoked   = " port would admit revoked certificates"
	admitsAllNames  = " port would admit every name that its CA has signed"
)

// losses lists the protective flags that an operator may have written without effect, for example misspelled or in a
// place that is ignored. checkLosses looks for these cases. Each stops the start, even of a member with data, except
// the loss of backup-retention. A lost data-dir or initial-cluster-state matters only to a member without data, so
// checkBootstrap handles those two.
var losses = []loss{
	{flagBackupURL, written, func(o *options) bool { return !o.backsUp() }, "there would be no backup"},
	{flagEncryptTo, written | misspelled, (*options).backsUpPlaintext, "the backup would not be encrypted"},
	{flagRetention, misspelled, (*options).backsUp, "nothing is pruned"},
	{"backup-interval", misspelled, (*options).savesBackups, "the default could delete backups early"},
	{"backup-keep", misspelled, (*options).savesBackups, "the default could delete backups early"},
	{flagClientCA, written, onPort(sectionClientTLS, lacksCA), "the client" + admitsStrangers},
	{flagPeerCA, written, onPort(sectionPeerTLS, lacksCA), "the peer" + admitsStrangers},
	{flagClientCRL, written, onPort(sectionClientTLS, lacksCRL), "the client" + admitsRevoked},
	{flagPeerCRL, written, onPort(sectionPeerTLS, lacksCRL), "the peer" + admitsRevoked},
	{flagPeerCN, written, onPort(sectionPeerTLS, lacksNames), "the peer" + admitsAllNames},
	{flagPeerHostname, written, onPort(sectionPeerTLS, lacksNames), "the peer" + admitsAllNames},
	{flagClientHostname, written, onPort(sectionClientTLS, lacksNames), "the client" + admitsAllNames},
}

func (o *options) savesBackups() bool { return o.node.Backup.Dir != "" }
func (o *options) backsUp() bool      { return o.node.Archive.URL != "" }

func (o *options) backsUpPlaintext() bool {
	return o.backsUp() && strings.Trim(o.node.Archive.EncryptTo, ", ") == ""
}

func onPort(section string, lacks func(*node.TLSConfig) bool) func(*options) bool {
	return func(o *options) bool {
		c, listens := o.tlsSide(section)
		return listens && lacks(c)
	}
}

func asksForCertificate(c *node.TLSConfig) bool { return c.TrustedCAFile != "" || c.ClientCertAuth }
func lacksCA(c *node.TLSConfig) bool            { return c.TrustedCAFile == "" }
func lacksCRL(c *node.TLSConfig) bool           { return asksForCertificate(c) && c.CRLFile == "" }

func lacksNames(c *node.TLSConfig) bool {
	return asksForCertificate(c) && len(c.AllowedCNs)+len(c.AllowedHostnames) == 0
}

var errLostProtection = errors.New("correct or remove it")

// mention is a flag, variable or key which shows that the operator has meant to set a flag, even if it has no effect.
type mention struct {
	flag, origin, value string
	kind                evidence
}

// checkLosses returns an error if the operator has written a protective setting that does not take effect.
//
// A misspelled backup-retention causes only a warning, because that flag has a safe value. With "backup-retension:
// 30d", the default of 7 days would delete 23 days of the backup within a minute. So the retention is set to 0, which
// keeps everything.
func (o *options) checkLosses() (err error) {
	for _, l := range losses {
		i := slices.IndexFunc(o.mentions, func(m mention) bool {
			return m.flag == l.flag && m.kind&l.shownBy != 0 && (m.kind == written || !o.set[l.flag])
		})
		if i < 0 || !l.happens(o) {
			continue
		}
		switch m := o.mentions[i]; {
		case l.flag == flagRetention:
			o.node.Archive.Retention = 0
			o.warn("%s may be meant for --%s, so %s until you set that flag", m.origin, l.flag, l.effect)
		case m.kind == misspelled:
			err = errors.Join(err, fmt.Errorf("%s is unknown, and seems meant for --%s, so %s: %w", m.origin, l.flag,
				l.effect, errLostProtection))
		default:
			err = errors.Join(err, fmt.Errorf("%s does not apply, so %s: %w; %s", m.origin, l.effect, errLostProtection,
				o.placeOf(l.flag)))
		}
	}
	return err
}

var (
	agePublicKey = regexp.MustCompile(`\bage1[a-z0-9]{50,}`)
	// tlsFileKey matches the names under which older releases of etcd, and other programs, take a CA or a CRL.
	tlsFileKey = regexp.MustCompile(`^(peer|client)?(trusted)?(ca|crl)(cert)?(file)?$`)
	allowedKey = regexp.MustCompile(`^(peer|client)?(cert)?allowed(cn|hostname)s?$`)
	tlsSection = regexp.MustCompile(`transport|security`)
	// dataDirWords matches keys that are meant for data-dir, but differ from it by more than a typo, such as
	// etcd_data_directory.
	dataDirWords = regexp.MustCompile(`data[-. ]?(dir|path|folder)`)
)

// meantFlag returns the flag that a key or a variable seems to be meant for, or "". section is empty for a top-level
// key or a variable. sure is true if there is no doubt, which can be so only for backup-url, backup-encrypt-to, the TLS
// flags for CAs, revocation lists and allowed names, data-dir and initial-cluster-state.
func meantFlag(fs *flag.FlagSet, section, key, value string) (name string, sure bool) {
	key = strings.ReplaceAll(strings.ToLower(key), "_", "-")
	section = strings.ToLower(section)
	near := nearest(strings.TrimPrefix(section+"-"+key, "-"), flagNames(fs))
	tlsFlag := cmp.Or(meantTLSFlag(section, key), meantTLSFlag(section, nearest(key, flagNames(fs))))
	switch {
	case key == flagEncryptTo, agePublicKey.MatchString(value):
		return flagEncryptTo, true
	case near == flagBackupURL && strings.HasSuffix(key, "url"), near == flagDataDir, near == flagClusterState:
		return near, true
	case tlsFlag != "":
		return tlsFlag, true
	case strings.Contains(key, "retention") && !strings.Contains(key, "compact"):
		return flagRetention, false
	case dataDirWords.MatchString(key):
		return flagDataDir, false
	}
	return near, false
}

func meantTLSFlag(section, key string) string {
	side := ""
	switch {
	case section != "" && !tlsSection.MatchString(section):
		return ""
	case strings.Contains(section, "peer"):
		side = "peer"
	case strings.Contains(section, "client"):
		side = "client"
	}
	key = strings.ReplaceAll(key, "-", "")
	if match := allowedKey.FindStringSubmatch(key); match != nil {
		switch client := cmp.Or(match[1], side) == "client"; {
		case client && match[3] == "cn":
			return "" // etcd has no flag for the allowed common names of clients
		case client:
			return flagClientHostname
		case match[3] == "cn":
			return flagPeerCN
		}
		return flagPeerHostname
	}
	match := tlsFileKey.FindStringSubmatch(key)
	if match == nil {
		return ""
	}
	switch peer, crl := match[1] == "peer" || side == "peer", match[3] == "crl"; {
	case peer && crl:
		return flagPeerCRL
	case peer:
		return flagPeerCA
	case crl:
		return flagClientCRL
	}
	return flagClientCA
}

// noteUnknown records an unknown key or variable as a possible misspelling, and returns the flag that it seems to be
// meant for. An ETCD_* variable may belong to another program, so it must never stop a member that has data. It is
// therefore recorded only if it resembles backup-retention or data-dir.
func (o *options) noteUnknown(fs *flag.FlagSet, origin, name string) string {
	meant, _ := meantFlag(fs, "", name, "")
	if !strings.HasPrefix(origin, "ETCD_") || meant == flagRetention || meant == flagDataDir {
		o.mentions = append(o.mentions, mention{flag: meant, origin: origin, kind: misspelled})
	}
	return meant
}

// mentionsBeside returns the flags and environment variables which show that the operator has meant to set data-dir,
// initial-cluster-state or a protective flag (see losses). They count even if a configuration file overrides them. fs
// has parsed the command line. mentionsBeside skips variables that may be meant for another program:
//
//   - an ETCD_* variable, unless it has exactly its flag's name;
//   - a variable for the backup's URL, which troupectl reads too;
//   - TROUPE_CACERT, which is the CA of a client.
func mentionsBeside(fs *flag.FlagSet, environ []string) (found []mention) {
	exact := []string{flagDataDir, flagClusterState}
	for _, l := range losses {
		if l.shownBy&written != 0 {
			exact = append(exact, l.flag)
		}
	}
	fs.Visit(func(f *flag.Flag) {
		if value := f.Value.String(); slices.Contains(exact, f.Name) && value != "" {
			found = append(found, mention{f.Name, "the flag --" + f.Name, value, written})
		}
	})
	for _, entry := range environ {
		key, value, _ := strings.Cut(entry, "=")
		prefix, name, _ := strings.Cut(strings.ReplaceAll(key, "_", "-"), "-")
		name = strings.ToLower(name)
		ours := prefix == "TROUPE" || prefix == "ETCD" && slices.Contains(exact, name)
		if !ours || name == "cacert" || strings.TrimSpace(value) == "" {
			continue
		}
		if meant, sure := meantFlag(fs, "", name, value); sure && meant != flagBackupURL {
			found = append(found, mention{meant, "the variable " + key, value, written})
		}
	}
	return found
}

func mentionsIn(fs *flag.FlagSet, file *configfile.File) (found []mention) {
	for _, entry := range file.Strings() {
		if meant, sure := meantFlag(fs, entry.Section, entry.Key, entry.Value); sure {
			key := strings.TrimPrefix(entry.Section+"."+entry.Key, ".")
			found = append(found, mention{meant, "the key " + key + " in " + file.Path, entry.Value, written})
		}
	}
	return found
}

func (o *options) placeOf(name string) string {
	section := tlsSectionOf(name)
	switch {
	case o.configFile == "":
		return "the setting is --" + name
	case section == "":
		return "the file must have " + name + " once, at the top level of its first document"
	}
	keys := sortedKeys(sections[section])
	key := keys[slices.IndexFunc(keys, func(key string) bool { return sections[section][key] == name })]
	return fmt.Sprintf("the file's first document must have one section %s, with %s in it", section, key)
}
