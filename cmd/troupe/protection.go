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

// A setting can be written down and yet not count: the file replaces all flags and variables, only its first document
// is read, a repeated key or section replaces the earlier one, and an unknown key is ignored. As with etcd, that is
// mostly a warning. But a member that has lost its backup's URL or key uploads nothing or plaintext, and a TLS port
// that has lost a check admits strangers, while everything seems to work. So these stop the start.

const (
	flagBackupURL = "backup-url"
	flagEncryptTo = "backup-encrypt-to"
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

var protectingFlags = []string{flagBackupURL, flagEncryptTo, flagClientCA, flagPeerCA, flagClientCRL, flagPeerCRL,
	flagPeerCN, flagPeerHostname, flagClientHostname}

// mentionedFlags adds those whose loss matters only to a member without data. See checkFounding.
var mentionedFlags = append([]string{flagDataDir, flagClusterState}, protectingFlags...)

var errLostProtection = errors.New("correct or remove it")

// mention is a place that gives a value for one of mentionedFlags, whether or not that place counts.
type mention struct{ flag, origin, value string }

var (
	agePublicKey = regexp.MustCompile(`\bage1[a-z0-9]{50,}`)
	// tlsFileKey matches the names under which older releases of etcd, and other programs, take a CA or a CRL.
	tlsFileKey = regexp.MustCompile(`^(peer|client)?(trusted)?(ca|crl)(cert)?(file)?$`)
	allowedKey = regexp.MustCompile(`^(peer|client)?(cert)?allowed(cn|hostname)s?$`)
	tlsSection = regexp.MustCompile(`transport|security`)
)

// meantFlag returns the one of mentionedFlags that a value seems meant for, or "". section is empty at the top level.
func meantFlag(fs *flag.FlagSet, section, key, value string) string {
	key = strings.ReplaceAll(strings.ToLower(key), "_", "-")
	section = strings.ToLower(section)
	if key == flagEncryptTo || agePublicKey.MatchString(value) {
		return flagEncryptTo
	}
	switch meant := nearest(strings.TrimPrefix(section+"-"+key, "-"), flagNames(fs)); {
	case meant == flagBackupURL && strings.HasSuffix(key, "url"), meant == flagDataDir, meant == flagClusterState:
		return meant
	case section != "" && !tlsSection.MatchString(section):
		return ""
	}
	side := ""
	if strings.Contains(section, "peer") {
		side = "peer"
	} else if strings.Contains(section, "client") {
		side = "client"
	}
	return cmp.Or(meantTLSFlag(side, key), meantTLSFlag(side, nearest(key, flagNames(fs))))
}

// meantTLSFlag takes the side that the key's section names, if any.
func meantTLSFlag(side, key string) string {
	key = strings.ReplaceAll(key, "-", "")
	if match := allowedKey.FindStringSubmatch(key); match != nil {
		switch client := cmp.Or(match[1], side) == "client"; {
		case client && match[3] == "cn":
			return "" // which is no flag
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

// mentionsBeside searches the command line, which fs has read, and the environment. An ETCD_* variable counts only
// under its flag's exact name, because any other may belong to another program. So may the backup's URL, which
// troupectl reads too, and TROUPE_CACERT, which is what clients call their CA.
func mentionsBeside(fs *flag.FlagSet, environ []string) (found []mention) {
	given := givenFlags(fs)
	for _, name := range mentionedFlags {
		if value := fs.Lookup(name).Value.String(); given[name] && value != "" {
			found = append(found, mention{name, "the flag --" + name, value})
		}
	}
	for _, entry := range environ {
		key, value, _ := strings.Cut(entry, "=")
		prefix, name, _ := strings.Cut(strings.ReplaceAll(key, "_", "-"), "-")
		name = strings.ToLower(name)
		ours := prefix == "TROUPE" || prefix == "ETCD" && slices.Contains(mentionedFlags, name)
		if !ours || name == "cacert" || strings.TrimSpace(value) == "" {
			continue
		}
		if meant := meantFlag(fs, "", name, value); meant != "" && meant != flagBackupURL {
			found = append(found, mention{meant, "the variable " + key, value})
		}
	}
	return found
}

func mentionsIn(fs *flag.FlagSet, file *configfile.File) (found []mention) {
	for _, entry := range file.Strings() {
		if meant := meantFlag(fs, entry.Section, entry.Key, entry.Value); meant != "" {
			key := strings.TrimPrefix(entry.Section+"."+entry.Key, ".")
			found = append(found, mention{meant, "the key " + key + " in " + file.Path, entry.Value})
		}
	}
	return found
}

// exposure says what the member would do for lack of a flag. It is empty if the flag is set, or has nothing to protect.
func (o *options) exposure(name string) string {
	switch archive := o.node.Archive; {
	case name == flagBackupURL && archive.URL == "":
		return "there would be no backup"
	case name == flagEncryptTo && archive.URL != "" && strings.Trim(archive.EncryptTo, ", ") == "":
		return "the backup would not be encrypted"
	}
	section := tlsSectionOf(name)
	port, _, _ := strings.Cut(section, "-")
	c, listens := o.tlsSide(section)
	isCA, isCRL := name == flagClientCA || name == flagPeerCA, name == flagClientCRL || name == flagPeerCRL
	switch {
	case section == "" || !listens:
	case isCA && c.TrustedCAFile == "":
		return "the " + port + " port would admit callers without a certificate from that CA"
	case isCA || !asksForCertificate(c):
	case isCRL && c.CRLFile == "":
		return "the " + port + " port would admit revoked certificates"
	case !isCRL && len(c.AllowedCNs)+len(c.AllowedHostnames) == 0:
		return "the " + port + " port would admit every name that its CA has signed"
	}
	return ""
}

// checkProtection refuses the options if a protection is written down and does not apply.
func (o *options) checkProtection() (err error) {
	for _, name := range protectingFlags {
		i := slices.IndexFunc(o.mentions, func(m mention) bool { return m.flag == name })
		if exposure := o.exposure(name); i >= 0 && exposure != "" {
			err = errors.Join(err, fmt.Errorf("%s does not apply, so %s: %w; %s", o.mentions[i].origin, exposure,
				errLostProtection, o.placeOf(name)))
		}
	}
	return err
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

func asksForCertificate(c *node.TLSConfig) bool { return c.TrustedCAFile != "" || c.ClientCertAuth }
